// Every act of the page, with the weight of its confirmation. Roles come from the door.
import type { Params } from "../door/types";
import { board, processes, seenBy } from "../state/site";
import { intents } from "../state/summary";
import { listed } from "../state/words";

export interface Act {
  label: string;
  /** The act with its target: "Stop shop:web". */
  title: string;
  command: string;
  params: Params;
  /** One sentence of what follows. An act without one needs no confirmation. */
  follows?: string;
  /** The dry run whose steps a dialog shows. */
  dryRun?: [`plan_${string}`, Params];
  /** The reader has to type this. */
  phrase?: string;
  /** Why the act makes no sense now. */
  off?: string | false;
}

const about = (target: string, acts: Omit<Act, "title">[]): Act[] =>
  acts.map((act) => ({ ...act, title: `${act.label} ${target}` }));

/** Returns why agents and doors take no order from here: it would hit all hosts at once. */
export const whyOwn = (name: string) =>
  /^supvisors(_http)?(:|$)/.test(name) &&
  "this program is part of Supvisors; use supervisorctl on its host";

const STAYS_STOPPED = "It stays stopped until an operator starts it.";

export function processActs(namespec: string, isRequired: boolean): Act[] {
  const params = { namespec };
  const where = listed(processes.get(namespec)?.body.addresses ?? []);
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
      follows: `${stops} It then starts on a host that its rule allows.`,
    },
    {
      label: "Stop",
      command: "stop_process",
      params,
      follows: `${stops} ${STAYS_STOPPED}${failure}`,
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
      follows:
        "The process cannot be started until you enable it. If it is running, it keeps running.",
    },
  ]);
}

/** An application without a rule has no order: its processes are addressed as `group:*`. */
export function applicationActs(name: string, isManaged: boolean): Act[] {
  const namespec = `${name}:*`;
  const rolling = { namespec, at_a_time: 1 };
  const act = (verb: string): Pick<Act, "command" | "params" | "dryRun"> => ({
    command: `${verb}_${isManaged ? "application" : "process"}`,
    params: isManaged ? { name } : { namespec },
    dryRun: [`plan_${verb}`, { name: isManaged ? name : namespec }],
  });
  return about(name, [
    {
      label: "Start",
      ...act("start"),
      follows: "Processes that are already running are not affected.",
    },
    {
      label: "Rolling restart",
      command: "rolling_restart",
      params: rolling,
      dryRun: ["plan_rolling_restart", rolling],
      follows:
        "The processes restart in batches. If one fails, the remaining batches are not restarted.",
    },
    {
      label: "Restart",
      ...act("restart"),
      follows: "All processes stop before the first one starts again.",
    },
    { label: "Stop", ...act("stop"), follows: STAYS_STOPPED },
  ]);
}

export function hostActs(name: string): Act[] {
  const params = { name };
  const isDrained = intents.value.has(`address ${name}`);
  const isFenced = board.value.fenced.includes(name);
  const own = name === seenBy.value && "a host cannot fence itself; use the web UI of another host";
  return about(name, [
    {
      label: "Drain",
      command: "drain",
      params,
      off: isDrained && "the host is already drained",
      dryRun: ["plan_drain", params],
      follows:
        "Managed programs are moved off this host, and none starts on it until you undrain it.",
    },
    { label: "Undrain", command: "undrain", params, off: !isDrained && "the host is not drained" },
    {
      label: "Fence",
      command: "fence",
      params,
      off: own || (isFenced && "the host is already fenced"),
      phrase: name,
      follows:
        "All other hosts disconnect from this host. Its programs keep running, and the rules may start second copies on other hosts.",
    },
    {
      label: "Unfence",
      command: "unfence",
      params,
      off: !isFenced && "the host is not fenced",
      follows:
        "The host rejoins the cluster. A program that runs both there and on another host becomes a conflict.",
    },
  ]);
}

export function siteActs(): Act[] {
  const stops = "Every program on every host stops, in the order that the rules define.";
  return [
    {
      label: "Reload rules",
      command: "reload_rules",
      follows: "The rules file of this host is installed on all hosts.",
    },
    {
      label: "Restart cluster",
      command: "restart",
      phrase: `restart cluster of ${seenBy.value}`,
      follows: `${stops} Then every supervisord restarts.`,
    },
    {
      label: "Shut down cluster",
      command: "shutdown",
      phrase: `shut down cluster of ${seenBy.value}`,
      follows: `${stops} Then every supervisord exits. You cannot start them again from the web UI.`,
    },
  ].map((act) => ({ ...act, title: act.label, params: {} }));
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

export function conflictActs(): Act[] {
  const off = !board.value.conflicts.length && "there are no conflicts";
  return CONCILIATIONS.map(([label, strategy, follows]) => ({
    label,
    title: `Resolve conflicts: ${label.toLowerCase()}`,
    command: "conciliate",
    params: { strategy },
    dryRun: ["plan_conciliate", { strategy }],
    follows,
    off,
  }));
}
