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
  "it is a part of Supvisors; use supervisorctl on its host";

const STAYS_STOPPED = "It stays stopped until an operator starts it.";

export function processActs(namespec: string, isRequired: boolean): Act[] {
  const params = { namespec };
  const where = listed(processes.get(namespec)?.body.addresses ?? []);
  const wanted = intents.value.get(`process ${namespec}`)?.wanted;
  const disabled = wanted === "disabled" && "it is disabled";
  const stops = where ? `It stops on ${where}.` : "It runs nowhere now.";
  const failure = isRequired
    ? ` It is required: ${namespec.split(":")[0]} gets a major failure.`
    : "";
  return about(namespec, [
    { label: "Start", command: "start_process", params, off: disabled },
    {
      label: "Restart",
      command: "restart_process",
      params,
      off: disabled,
      follows: `${stops} Then it starts where its rule says.`,
    },
    {
      label: "Stop",
      command: "stop_process",
      params,
      follows: `${stops} ${STAYS_STOPPED}${failure}`,
    },
    { label: "Enable", command: "enable", params, off: !disabled && "it is not disabled" },
    {
      label: "Disable",
      command: "disable",
      params,
      off: disabled,
      follows: "Nobody can start it until it is enabled. A running copy goes on.",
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
    { label: "Start", ...act("start"), follows: "Processes that run already are left alone." },
    {
      label: "Rolling restart",
      command: "rolling_restart",
      params: rolling,
      dryRun: ["plan_rolling_restart", rolling],
      follows: "The restart goes no further after a failure.",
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
  const own = name === seenBy.value && "no host fences itself; use the page of another host";
  return about(name, [
    {
      label: "Drain",
      command: "drain",
      params,
      off: isDrained && "it is drained already",
      dryRun: ["plan_drain", params],
      follows: "Its managed programs move away, and none starts there until it is undrained.",
    },
    { label: "Undrain", command: "undrain", params, off: !isDrained && "it is not drained" },
    {
      label: "Fence",
      command: "fence",
      params,
      off: own || (isFenced && "it is fenced already"),
      phrase: name,
      follows:
        "All other hosts stop talking to it. Its programs run on there, and rules may start them elsewhere too.",
    },
    {
      label: "Unfence",
      command: "unfence",
      params,
      off: !isFenced && "it is not fenced",
      follows: "It joins the site again. Programs that run there too become conflicts.",
    },
  ]);
}

export function siteActs(): Act[] {
  const stops = "Every program on every host stops, in the order of the rules.";
  return [
    {
      label: "Reload rules",
      command: "reload_rules",
      follows: "The rules files come into force as they are now, on all hosts or on none.",
    },
    {
      label: "Restart site",
      command: "restart",
      phrase: `restart site of ${seenBy.value}`,
      follows: `${stops} Then every supervisord restarts.`,
    },
    {
      label: "Shut down site",
      command: "shutdown",
      phrase: `shut down site of ${seenBy.value}`,
      follows: `${stops} Then every supervisord ends, and this page cannot start them again.`,
    },
  ].map((act) => ({ ...act, title: act.label, params: {} }));
}

/** Label, strategy, and what it does to each conflict. */
export const CONCILIATIONS = [
  ["Keep youngest", "SENICIDE", "The copy that started last stays, and the others stop."],
  ["Keep oldest", "INFANTICIDE", "The copy that started first stays, and the others stop."],
  ["Restart one", "RESTART", "All copies stop, then one starts."],
  [
    "Treat as failed",
    "RUNNING_FAILURE",
    "All copies stop, then its running_failure_strategy decides.",
  ],
  ["Stop all", "STOP", "All copies stop."],
] as const;

export function conflictActs(): Act[] {
  const off = !board.value.conflicts.length && "there is no conflict";
  return CONCILIATIONS.map(([label, strategy, follows]) => ({
    label,
    title: `Conciliate: ${label.toLowerCase()}`,
    command: "conciliate",
    params: { strategy },
    dryRun: ["plan_conciliate", { strategy }],
    follows,
    off,
  }));
}
