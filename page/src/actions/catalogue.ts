// All actions of the web UI and the confirmation that each needs. The server defines the roles.
import type { Params } from "../api/types";
import { clusterSummary, processes, seenBy } from "../state/cluster";
import { formatList } from "../state/format";
import { intents } from "../state/summary";

export interface Action {
  label: string;
  /** The action and its target: "Stop shop:web". */
  title: string;
  command: string;
  params: Params;
  /** Describes the effect. An action without this text needs no confirmation. */
  consequence?: string;
  /** The dry run whose steps a dialog shows. */
  dryRun?: [`plan_${string}`, Params];
  /** The text that the user must type to confirm. */
  phrase?: string;
  /** Why the action is currently disabled. */
  off?: string | false;
}

const about = (target: string, actions: Omit<Action, "title">[]): Action[] =>
  actions.map((action) => ({ ...action, title: `${action.label} ${target}` }));

/** Returns why Supvisors' own programs have no actions: they would affect all hosts at once. */
export const builtInReason = (name: string) =>
  /^supvisors(_http)?(:|$)/.test(name) &&
  "this program is part of Supvisors; use supervisorctl on its host";

const STAYS_STOPPED = "It stays stopped until an operator starts it.";

export function processActions(namespec: string, isRequired: boolean): Action[] {
  const params = { namespec };
  const where = formatList(processes.get(namespec)?.body.addresses ?? []);
  const wanted = intents.value.get(`process ${namespec}`)?.wanted;
  const disabled = wanted === "disabled" && "the process is disabled";
  const stops = where ? `The process stops on ${where}.` : "The process is not running.";
  const failure = isRequired
    ? ` Because it is required, ${namespec.split(":")[0]} will report a major failure.`
    : "";
  return about(namespec, [
    { label: "Start", command: "start_process", params, off: disabled },
    {
      label: "Restart",
      command: "restart_process",
      params,
      off: disabled,
      consequence: `${stops} It then starts on a host that its rule allows.`,
    },
    {
      label: "Stop",
      command: "stop_process",
      params,
      consequence: `${stops} ${STAYS_STOPPED}${failure}`,
    },
    {
      label: "Enable",
      command: "enable",
      params,
      off: !disabled && "the process is already enabled",
    },
    {
      label: "Disable",
      command: "disable",
      params,
      off: disabled,
      consequence:
        "The process cannot be started until you enable it. If it is running, it keeps running.",
    },
  ]);
}

/** An application without a rule has no start sequence, so it is addressed as `group:*`. */
export function applicationActions(name: string, isManaged: boolean): Action[] {
  const namespec = `${name}:*`;
  const rolling = { namespec, at_a_time: 1 };
  const action = (verb: string): Pick<Action, "command" | "params" | "dryRun"> => ({
    command: `${verb}_${isManaged ? "application" : "process"}`,
    params: isManaged ? { name } : { namespec },
    dryRun: [`plan_${verb}`, { name: isManaged ? name : namespec }],
  });
  return about(name, [
    {
      label: "Start",
      ...action("start"),
      consequence: "Processes that are already running are not affected.",
    },
    {
      label: "Rolling restart",
      command: "rolling_restart",
      params: rolling,
      dryRun: ["plan_rolling_restart", rolling],
      consequence:
        "The processes restart in batches. If one fails, the remaining batches are not restarted.",
    },
    {
      label: "Restart",
      ...action("restart"),
      consequence: "All processes stop before the first one starts again.",
    },
    { label: "Stop", ...action("stop"), consequence: STAYS_STOPPED },
  ]);
}

export function hostActions(name: string): Action[] {
  const params = { name };
  const isDrained = intents.value.has(`address ${name}`);
  const isFenced = clusterSummary.value.fenced.includes(name);
  const own = name === seenBy.value && "a host cannot fence itself; use the web UI of another host";
  return about(name, [
    {
      label: "Drain",
      command: "drain",
      params,
      off: isDrained && "the host is already drained",
      dryRun: ["plan_drain", params],
      consequence:
        "Managed programs are moved off this host, and none starts on it until you undrain it.",
    },
    { label: "Undrain", command: "undrain", params, off: !isDrained && "the host is not drained" },
    {
      label: "Fence",
      command: "fence",
      params,
      off: own || (isFenced && "the host is already fenced"),
      phrase: name,
      consequence:
        "All other hosts disconnect from this host. Its programs keep running, and the rules may start second copies on other hosts.",
    },
    {
      label: "Unfence",
      command: "unfence",
      params,
      off: !isFenced && "the host is not fenced",
      consequence:
        "The host rejoins the cluster. A program that runs both there and on another host becomes a conflict.",
    },
  ]);
}

export function clusterActions(): Action[] {
  const stops = "Every program on every host stops, in the order that the rules define.";
  const actions: Omit<Action, "title" | "params">[] = [
    {
      label: "Start all applications",
      command: "restart_sequence",
      dryRun: ["plan_start_all", {}],
      consequence:
        "Every application that has a start sequence starts, even if an operator has stopped it.",
    },
    {
      label: "Stop all applications",
      command: "stop_all_applications",
      dryRun: ["plan_stop_all", {}],
      consequence:
        "Every managed application stops, and stays stopped until an operator starts it.",
    },
    {
      label: "Reload rules",
      command: "reload_rules",
      consequence: "The rules file of this host is installed on all hosts.",
    },
    {
      label: "Restart cluster",
      command: "restart",
      phrase: `restart cluster of ${seenBy.value}`,
      consequence: `${stops} Then every supervisord restarts.`,
    },
    {
      label: "Shut down cluster",
      command: "shutdown",
      phrase: `shut down cluster of ${seenBy.value}`,
      consequence: `${stops} Then every supervisord exits. You cannot start them again from the web UI.`,
    },
  ];
  return actions.map((action) => ({ ...action, title: action.label, params: {} }));
}

/** Label, strategy, and what it does to each conflict. */
export const CONCILIATIONS = [
  ["Keep newest", "SENICIDE", "Keeps the copy that started last and stops the others."],
  ["Keep oldest", "INFANTICIDE", "Keeps the copy that started first and stops the others."],
  ["Restart one", "RESTART", "Stops all copies, then starts one."],
  [
    "Treat as failed",
    "RUNNING_FAILURE",
    "Stops all copies, then applies the program's running_failure_strategy.",
  ],
  ["Stop all", "STOP", "Stops all copies."],
] as const;

export function conflictActions(): Action[] {
  const off = !clusterSummary.value.conflicts.length && "there are no conflicts";
  return CONCILIATIONS.map(([label, strategy, consequence]) => ({
    label,
    title: `Resolve conflicts: ${label.toLowerCase()}`,
    command: "conciliate",
    params: { strategy },
    dryRun: ["plan_conciliate", { strategy }],
    consequence,
    off,
  }));
}
