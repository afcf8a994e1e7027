// All actions of the web UI and the confirmation that each needs. The server defines the roles.
import { computed } from "@preact/signals";
import type { DryRun, Outcome, ParamsOf, Returning, Why } from "../api/types";
import { applications, clusterSummary, hosts, processes, revision, seenBy } from "../state/cluster";
import { copiesOf, hasSeveralCopies, isReachable, managed, members } from "../state/copies";
import { formatList, isOwn } from "../state/format";
import { intents, isPaused } from "../state/summary";

type Call = {
  [C in Returning<Outcome>]: {
    command: C;
    params: ParamsOf<C>;
    /** A parameter that the user must enter or choose. It is passed to the dry run too. */
    field?: {
      param: keyof ParamsOf<C>;
      label: string;
      options?: () => string[];
      parse?: (text: string) => number;
    };
    /** Parameters that the user can add with a checkbox. They are passed to the dry run too. */
    option?: { label: string; params: Partial<ParamsOf<C>> };
  };
}[Returning<Outcome>];

type Untitled = Call & {
  label: string;
  /** The action and its target: "Stop shop:web". */
  title?: string;
  /** Describes the effect. An action without this text needs no confirmation. */
  consequence?: string;
  /** The dry run whose steps a dialog shows. */
  dryRun?: { [C in Returning<DryRun>]: readonly [C, ParamsOf<C>] }[Returning<DryRun>];
  /** The text that the user must type to confirm. */
  phrase?: string;
  /** Returns the one action that replaces this one on each of several rows. */
  forSeveral?: (names: string[]) => Action;
  /** The button is behind "More". */
  isRare?: boolean;
  /** Why the action is currently disabled. */
  off?: string | false;
};

export type Action = Untitled & { title: string };

const VERBS = ["start", "restart", "stop"] as const;
type Verb = (typeof VERBS)[number];

/** Starts, restarts or stops an application or a process. The agent resolves the name. */
const control = <V extends Verb>(verb: V, params: ParamsOf<"stop_programs">) =>
  ({ command: `${verb}_programs`, params, dryRun: [`plan_${verb}`, params] }) as const;

const about = (target: string, actions: Untitled[]): Action[] =>
  actions.map((action) => ({ title: `${action.label} ${target}`, ...action }));

/** Returns why Supvisors' own programs have no actions: they would affect all hosts at once. */
export const builtInReason = (name: string) =>
  isOwn(name) && "this program is part of Supvisors; use supervisorctl on its host";

export const RESUMES =
  "It fails over again. Programs that are down start, and it leaves drained hosts.";
const STAYS_STOPPED = "It stays stopped until an operator starts it.";

const onThisHost = () => ({
  label: `Start on ${seenBy.value}, which serves this page`,
  params: { strategy: "LOCAL" },
});

const NOT_RUNNING = "the process is not running";
const ALREADY_RUNNING = "the process is already running";

const placesOf = (namespec: string) => processes.peek(namespec)?.body.addresses ?? [];

/** The namespecs that a plan in progress still has to start or stop. */
const planned = computed(
  () =>
    new Set(clusterSummary.value.plans.flatMap(({ active, waiting }) => [...active, ...waiting])),
);

/** The namespecs of which an operator has stopped the copy on some host. */
const partlyHeld = computed(
  () =>
    new Set(clusterSummary.value.intents.filter(({ address }) => address).map(({ name }) => name)),
);

/** Returns whether a start could add a copy of a process. */
function lacksCopy(namespec: string): boolean {
  const present = placesOf(namespec).length;
  return present < (copiesOf(namespec).expected || 1) || partlyHeld.value.has(namespec);
}

/** Returns whether a stop has an effect. For a process that is due to start, it prevents that. */
const canStop = (namespec: string) =>
  placesOf(namespec).length > 0 || !!copiesOf(namespec).expected || planned.value.has(namespec);

function disabledProcessReason(namespec: string): string | false {
  return (
    intents.value.get(`process ${namespec}`)?.wanted === "disabled" && "the process is disabled"
  );
}

/** Disables all actions if there is a reason to. */
const unless = (off: string | false, actions: Action[]) =>
  off ? actions.map((action) => ({ ...action, off })) : actions;

const processOff = (namespec: string) =>
  processes.get(namespec) ? builtInReason(namespec) : "no host has this process";

function moveAction(namespec: string): Untitled {
  const places = placesOf(namespec);
  return {
    label: "Move",
    command: "move_process",
    params: { namespec, address: "" },
    dryRun: ["plan_on_host", { namespec, action: "move", address: "" }],
    field: {
      param: "address",
      label: "Target host",
      options: () =>
        hosts.names.value.filter((host) => isReachable(host) && !places.includes(host)),
    },
    consequence: "The process stops, and then starts on the target host. It can still fail over.",
    off:
      disabledProcessReason(namespec) ||
      (!places.length && NOT_RUNNING) ||
      (!managed.value.has(namespec.split(":")[0] ?? "") && "the process is not managed") ||
      (hasSeveralCopies(namespec) && "the process has several copies"),
  };
}

const scaleAction = ({ program, count, numprocs }: NonNullable<Why["scale"]>): Untitled => ({
  label: "Scale",
  isRare: true,
  title: `Scale ${program}`,
  command: "scale",
  params: { name: program, count },
  field: {
    param: "count",
    label: "Number of processes",
    options: () => Array.from({ length: numprocs + 1 }, (_, each) => `${each}`),
    parse: Number,
  },
  consequence: `The count is now ${count} of ${numprocs}. Processes above the new count stop, and none is restarted.`,
});

export function processActions(
  namespec: string,
  isRequired: boolean,
  scale?: Why["scale"],
): Action[] {
  const params = { namespec };
  const where = formatList(placesOf(namespec));
  const disabled = disabledProcessReason(namespec);
  const surplus =
    intents.value.get(`process ${namespec}`)?.wanted === "surplus" &&
    "the process is above the count; use Scale";
  const cannotStart = disabled || surplus || (!lacksCopy(namespec) && ALREADY_RUNNING);
  const stops = where ? `The process stops on ${where}.` : "The process is not running.";
  const failure = isRequired
    ? ` Because it is required, ${namespec.split(":")[0]} will be Down or Degraded.`
    : "";
  const actions = about(namespec, [
    { label: "Start", command: "start_programs", params: { name: namespec }, off: cannotStart },
    {
      label: "Restart",
      command: "restart_programs",
      params: { name: namespec },
      off: disabled || (!where && NOT_RUNNING),
      consequence: `${stops} It then starts on a host that its rule allows.`,
    },
    {
      label: "Stop",
      command: "stop_programs",
      params: { name: namespec },
      off: !canStop(namespec) && NOT_RUNNING,
      consequence: `${stops} ${STAYS_STOPPED}${failure}`,
    },
    { ...moveAction(namespec), isRare: true },
    ...(scale ? [scaleAction(scale)] : []),
    {
      label: `Start on ${seenBy.value}`,
      title: `Start ${namespec} on ${seenBy.value}`,
      isRare: true,
      command: "start_programs",
      params: { name: namespec, here: true },
      off:
        disabled ||
        surplus ||
        (placesOf(namespec).includes(seenBy.value) && `${ALREADY_RUNNING} on ${seenBy.value}`),
      consequence: `The process starts on ${seenBy.value}, which serves this page, regardless of the rules. This works without a master.${
        where && ` It also runs on ${where}, so this may cause a conflict.`
      }`,
    },
    {
      label: "Enable",
      isRare: true,
      command: "enable",
      params,
      off: !disabled && "the process is already enabled",
    },
    {
      label: "Disable",
      isRare: true,
      command: "disable",
      params,
      off: disabled,
      consequence:
        "The process cannot be started until you enable it. If it is running, it keeps running.",
    },
  ]);
  return unless(processOff(namespec), actions);
}

/**
 * The actions of a table row. Each has a preview, as no detail panel explains the process.
 * In the table of one `host`, they leave the copies on other hosts alone.
 */
export function processRowActions(namespec: string, host?: string): Action[] {
  const ofCopy = host && hasSeveralCopies(namespec) ? copyActions(namespec, host) : [];
  return processActions(namespec, false).map((action) => {
    const onHost = ofCopy.find(({ label }) => label === action.label);
    if (onHost) return onHost;
    const verb = VERBS.find((each) => action.command === `${each}_programs`);
    return verb
      ? { ...action, dryRun: [`plan_${verb}`, { ...action.params, name: namespec }] }
      : action;
  });
}

/** The actions on the copy of a process on one host. */
export function copyActions(namespec: string, address: string): Action[] {
  const params = { name: namespec, address };
  const places = placesOf(namespec);
  const isHere = places.includes(address);
  const absent = !isHere && `the process is not running on ${address}`;
  const cannotStart =
    disabledProcessReason(namespec) || (!isReachable(address) && `${address} is unreachable`);
  const { expected = 0 } = copiesOf(namespec);
  const isSingle = expected === 1 && !partlyHeld.value.has(namespec);
  const isHeld = intents.value.has(`process ${namespec} ${address}`);
  const move = moveAction(namespec);
  const actions = about(`${namespec} on ${address}`, [
    {
      label: "Start",
      ...control("start", params),
      off:
        cannotStart ||
        (isHere && `${ALREADY_RUNNING} on ${address}`) ||
        (isSingle && places.length > 0 && `its only copy runs on ${places[0]}; move that copy`),
    },
    {
      label: "Restart",
      ...control("restart", params),
      off: cannotStart || absent,
      consequence: "This copy stops, and then starts on the same host. Other copies keep running.",
    },
    {
      label: "Stop",
      ...control("stop", params),
      off: (expected < 2 || isHeld) && absent,
      consequence: isReachable(address)
        ? "The copy on this host stops. Other copies keep running."
        : `Only the copy on this host stops, when ${address} returns. Other copies keep running.`,
    },
  ]);
  return unless(processOff(namespec), [
    ...actions,
    { ...move, title: `Move ${namespec}`, off: absent || move.off },
  ]);
}

/** Pauses an application, or resumes it if it is paused. */
function pauseAction(name: string): Untitled {
  const params = { applications: name };
  if (isPaused(name)) {
    return {
      label: "Resume",
      command: "resume",
      params,
      consequence: RESUMES,
    };
  }
  return {
    label: "Pause",
    command: "pause",
    params,
    isRare: true,
    off: !managed.value.has(name) && "the application has no rules",
    consequence:
      "It keeps running on its present hosts. Until you resume it, it does not fail over or fence itself, and a failed check restarts nothing.",
  };
}

export function applicationActions(name: string): Action[] {
  const rolling = { name, rolling: 1 };
  void revision.value;
  const names = members.value.get(name) ?? [];
  const idle = !names.some((each) => placesOf(each).length) && "the application is not running";
  const hasFinished = (each: string) => {
    const body = processes.peek(each)?.body;
    return body?.statename === "EXITED" && body.expected_exit && !copiesOf(each).expected;
  };
  const isComplete = !idle && names.every((each) => !lacksCopy(each) || hasFinished(each));
  const actions = about(name, [
    {
      label: "Start",
      ...control("start", { name }),
      option: onThisHost(),
      off: isComplete && "the application is already running",
      consequence: "Processes that are already running are not affected.",
    },
    {
      label: "Rolling restart",
      command: "restart_programs",
      params: rolling,
      dryRun: ["plan_restart", rolling],
      off: idle,
      consequence:
        "The processes restart in batches. If one fails, the remaining batches are not restarted.",
    },
    {
      label: "Restart",
      ...control("restart", { name }),
      off: idle,
      consequence: "All processes stop before the first one starts again.",
    },
    {
      label: "Stop",
      ...control("stop", { name }),
      off: !names.some(canStop) && idle,
      consequence: STAYS_STOPPED,
    },
    pauseAction(name),
  ]);
  const off = applications.get(name) ? builtInReason(name) : "no host has this application";
  return unless(off, actions);
}

/** Drains hosts together, so that no program moves from one of them to another. */
function drainAction(names: string[]): Action {
  const params = { name: names.join() };
  const [these, them] = names.length > 1 ? ["these hosts", "them"] : ["this host", "it"];
  return {
    label: "Drain",
    title: `Drain ${formatList(names)}`,
    command: "drain",
    params,
    dryRun: ["plan_drain", params],
    forSeveral: drainAction,
    consequence: `Managed programs are moved off ${these}, and none starts on ${them} until you undrain ${them}.`,
  };
}

const undrainAction = (names: string[]): Action => ({
  label: "Undrain",
  title: `Undrain ${formatList(names)}`,
  command: "undrain",
  params: { name: names.join() },
  forSeveral: undrainAction,
});

export function hostActions(name: string): Action[] {
  const params = { name };
  const isDrained = intents.value.has(`address ${name}`);
  const isFenced = clusterSummary.value.fenced.includes(name);
  const own = name === seenBy.value && "a host cannot fence itself; use the web UI of another host";
  return about(name, [
    { ...drainAction([name]), off: isDrained && "the host is already drained" },
    { ...undrainAction([name]), off: !isDrained && "the host is not drained" },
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
        "The host rejoins the cluster. By default, its copies that a failover has replaced are then stopped. Any other duplicate becomes a conflict.",
    },
    {
      label: "Set log level",
      title: `Set the log level of ${name}`,
      command: "change_log_level",
      params: { address: name, level: "" },
      field: {
        param: "level",
        label: "Level",
        options: () => ["critical", "error", "warn", "info", "debug"],
      },
      consequence: "The level applies to the agent's log, until the agent restarts.",
    },
  ]);
}

export function clusterActions(): Action[] {
  const stops = "Every program on every host stops, in the order that the rules define.";
  const actions: Untitled[] = [
    {
      label: "Start all applications",
      command: "restart_sequence",
      params: {},
      dryRun: ["plan_start_all", {}],
      consequence:
        "Every application that has a start sequence starts, even if an operator has stopped it.",
    },
    {
      label: "Stop all applications",
      command: "stop_all_applications",
      params: {},
      dryRun: ["plan_stop_all", {}],
      consequence:
        "Every managed application stops, and stays stopped until an operator starts it.",
    },
    {
      label: "Start any matching process",
      command: "start_any_process",
      params: { pattern: "" },
      dryRun: ["plan_start_any", { pattern: "" }],
      field: { param: "pattern", label: "Pattern" },
      option: onThisHost(),
      consequence:
        "Starts the first process that is down, can start, and whose name matches a regular expression.",
    },
    {
      label: "Apply rules",
      command: "apply_rules",
      params: {},
      consequence: "The configured rules file replaces the rules of all hosts.",
    },
    {
      label: "Restart cluster",
      command: "restart",
      params: {},
      phrase: `restart cluster of ${seenBy.value}`,
      consequence: `${stops} Then every supervisord restarts.`,
    },
    {
      label: "Shut down cluster",
      command: "shutdown",
      params: {},
      phrase: `shut down cluster of ${seenBy.value}`,
      consequence: `${stops} Then every supervisord exits. You cannot start them again from the web UI.`,
    },
  ];
  return actions.map((action) => ({ ...action, title: action.label }));
}

/** Label, strategy, and what it does to each conflict. */
const CONCILIATIONS = [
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
