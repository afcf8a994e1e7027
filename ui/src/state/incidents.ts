// Groups timeline entries into incidents. docs/internals/web-ui.md explains what a summary may claim.
import type { Entry } from "./entries";
import { applicationOf, formatDuration, formatList, isOwn } from "./format";

/** Hosts report independently, so an effect can be recorded this long before its cause. */
const EARLY_MS = 1000;
/** An election or an outage that begins within this time of a failure belongs to it. */
const SOON_MS = 5000;
/** For this long after a failure or a host's return, automatic starts and stops belong to it. */
const SETTLING_MS = 60_000;
const RETRY_CODES = ["retries_began", "retries_ended", "process_fatal"];

type Kind = "loss" | "shutdown" | "drain" | "return" | "crash";

/** The kind of incident in which a process event or a plan has each cause. */
const KIND_OF_CAUSE: Record<string, Kind> = {
  host_lost: "loss",
  self_fence: "loss",
  shutdown: "shutdown",
  operator: "drain",
  automatic: "return",
  recovery: "crash",
};

/** The entries that begin a host's incident, by code and then by cause or state. */
const OPENINGS: Record<string, [Kind, string]> = {
  "host_state_changed inactive": ["loss", "stopped responding"],
  "host_state_changed died": ["loss", "stopped responding"],
  "host_state_changed orphaned": ["loss", "lost its supervisord"],
  "host_state_changed left": ["shutdown", "was shut down"],
  "supervisord_ending shutdown": ["shutdown", "began to shut down"],
  "intent_received drained": ["drain", "was drained"],
  host_lost: ["loss", "was declared lost"],
  host_shut_down: ["shutdown", "was shut down"],
};

interface Outage {
  /** Its detection, or an earlier last heartbeat of a lost host. NaN if that is unknown. */
  beganMs: number;
  endedMs: number;
  followsLoss: boolean;
}

interface Incident {
  kind: Kind;
  /** The first entry of a host's incident, or the entry that counts the crashes. */
  opening: Entry;
  title: string;
  beganMs: number;
  endedMs: number;
  /** The last heartbeat of a lost host. */
  lastSeenMs?: number;
  /** The processes that ended with the host. */
  ended: Set<string>;
  /** By process, the event with which it was RUNNING again. */
  recovered: Map<string, Entry>;
  /** By application, the completed outages that began with this incident. */
  outages: Map<string, Outage[]>;
  details: Entry[];
}

/** Returns whether an entry is hidden by default. Crashes of Supvisors' own programs are shown. */
export const isInternal = ({ who, kind, state, cause }: Entry) =>
  state === "CHECKING" || (isOwn(who) && kind !== "crash" && cause !== "crash");

function append<T>(lists: Map<string, T[]>, key: string, item: T): void {
  if (!lists.get(key)?.push(item)) lists.set(key, [item]);
}

const isSoonAfter = (causeMs: number, dateMs: number) =>
  dateMs >= causeMs - EARLY_MS && dateMs <= causeMs + SOON_MS;

/** Finds the incidents in a list of entries, and the incident to which each entry belongs. */
class Grouping {
  readonly owners = new Map<Entry, Incident>();
  /** By application, the incident that would explain the status Down. */
  readonly suspects = new Map<string, Incident>();
  /** By host, or for crashes by process and host. */
  private readonly bySubject = new Map<string, Incident[]>();
  /** By application, when an incident ended one of its processes. */
  private readonly failures = new Map<string, { atMs: number; incident: Incident }[]>();
  /** By process and host, the latest event. */
  private readonly lastEvents = new Map<string, Entry>();
  private readonly hostChanges: Entry[] = [];
  private drains: Incident[] = [];

  constructor(
    oldestFirst: Entry[],
    private readonly endsNow: boolean,
  ) {
    for (const find of [this.byOpening, this.byCause, this.byTime])
      for (const entry of oldestFirst) {
        const incident = this.owners.has(entry) ? undefined : find.call(this, entry);
        if (incident) this.owners.set(entry, incident);
      }
    for (const entry of oldestFirst) this.owners.get(entry)?.details.push(entry);
  }

  private open(subject: string, kind: Kind, title: string, opening: Entry): Incident {
    const incident: Incident = {
      kind,
      opening,
      title,
      beganMs: (kind === "crash" && opening.firstMs) || opening.dateMs,
      // Events are live, but the count of crashes is polled, so it may be behind.
      endedMs: kind === "crash" && !this.endsNow ? opening.dateMs : Infinity,
      ended: new Set(),
      recovered: new Map(),
      outages: new Map(),
      details: [],
    };
    append(this.bySubject, subject, incident);
    if (kind === "drain") this.drains.push(incident);
    return incident;
  }

  /** Begins and ends the incidents. */
  private byOpening(entry: Entry): Incident | undefined {
    const { who, code, state, cause, dateMs, firstMs = dateMs } = entry;
    if (!code) return;
    if (entry.kind === "crash")
      return this.open(`${who} ${entry.address}`, "crash", entry.what, entry);
    // The events of a drain cannot be distinguished from those of a later command.
    if (code === "intent_received" && state !== "drained")
      for (const drain of this.drains.splice(0)) drain.endedMs = dateMs - EARLY_MS;
    const isChange = code === "host_state_changed";
    const open = this.bySubject.get(who)?.filter((each) => each.endedMs === Infinity) ?? [];
    if (isChange && state === "RUNNING" && open.some(({ kind }) => kind !== "drain")) {
      for (const each of open) each.endedMs = dateMs;
      const incident = this.open(who, "return", "is back", entry);
      incident.endedMs = dateMs + SETTLING_MS;
      return incident;
    }
    const [kind, title = ""] = OPENINGS[`${code} ${cause || state}`] ?? OPENINGS[code] ?? [];
    if (!kind) return;
    const incident = open.find((each) => each.kind === kind) ?? this.open(who, kind, title, entry);
    if (code !== "host_lost") incident.title = title;
    if (entry === incident.opening && cause !== "orphaned" && firstMs < dateMs)
      incident.lastSeenMs = firstMs;
    if (kind !== "drain") this.hostChanges.push(entry);
    return incident;
  }

  /** Returns the latest incident of a subject that had begun at the time of an entry. */
  private latest(subject = "", { dateMs }: Entry, kind: Kind | undefined): Incident | undefined {
    return this.bySubject
      .get(subject)
      ?.findLast((each) => each.kind === kind && each.beganMs - EARLY_MS <= dateMs);
  }

  private ongoing(subject: string | undefined, entry: Entry, kind: Kind | undefined) {
    const incident = this.latest(subject, entry, kind);
    const graceMs = kind === "drain" ? 0 : EARLY_MS;
    return incident && entry.dateMs <= incident.endedMs + graceMs ? incident : undefined;
  }

  private noteFailure(incident: Incident, { who, dateMs }: Entry): void {
    if (isOwn(who)) return;
    incident.ended.add(who);
    append(this.failures, applicationOf(who), { atMs: dateMs, incident });
    this.suspects.set(applicationOf(who), incident);
  }

  /** Assigns the entries that name their cause and its host. */
  private byCause(entry: Entry): Incident | undefined {
    const { who, kind, host, address, state, cause = "" } = entry;
    const isOtherStop = state === "STOPPING" && cause !== "recovery" && cause !== "host_lost";
    if (entry.code === "outage_ended" || isOtherStop) this.suspects.delete(applicationOf(who));
    if (entry.code === "agent_restarted") return this.ongoing(who, entry, "return");
    if (kind === "plan") return this.ongoing(address, entry, KIND_OF_CAUSE[cause]);
    if (kind !== "event" && kind !== "process") return;
    const crash = kind === "event" ? this.crashOf(entry) : undefined;
    if (state === "STARTING" || state === "RUNNING") return this.recoveryOf(entry) ?? crash;
    if (crash) return crash;
    const incident = this.ongoing(host || address, entry, KIND_OF_CAUSE[cause]);
    if (incident) this.noteFailure(incident, entry);
    return incident;
  }

  /** Returns the incident of a crash, or of the automatic restart that follows a crash. */
  private crashOf(event: Entry): Incident | undefined {
    const { who, host, address, state, cause } = event;
    const copy = `${who} ${host}`;
    const before = this.lastEvents.get(copy);
    this.lastEvents.set(copy, event);
    if (cause === "crash") {
      const incident = this.ongoing(copy, event, "crash");
      if (incident) this.noteFailure(incident, event);
      return incident;
    }
    // Supervisor's retries keep the cause of the first attempt.
    const continues = state === "RUNNING" || (state === "STARTING" && before?.state === "BACKOFF");
    if (!continues && cause !== "recovery") return;
    const previous = address && !continues ? this.lastEvents.get(`${who} ${address}`) : before;
    const incident = previous && this.owners.get(previous);
    return incident?.kind === "crash" ? incident : undefined;
  }

  /** Notes that a process runs again, and returns the host's incident if that caused the start. */
  private recoveryOf(event: Entry): Incident | undefined {
    const { who, host, address, state, cause = "" } = event;
    const kind = KIND_OF_CAUSE[cause];
    const awaiting = this.bySubject
      .get(address || host)
      ?.findLast((each) => each.ended.has(who) && each.beganMs - EARLY_MS <= event.dateMs);
    const isAwaited = awaiting && awaiting.kind !== "drain" && !awaiting.recovered.has(who);
    const incident = isAwaited ? awaiting : this.ongoing(address, event, kind);
    if (!incident || incident.recovered.has(who)) return;
    // After a partition, a process runs again without an event, and may move for another reason.
    if (address && incident.kind !== kind && event.dateMs > incident.endedMs) return;
    if (state === "RUNNING") incident.recovered.set(who, event);
    return incident.kind === kind ? incident : undefined;
  }

  /** Assigns the entries that follow an incident without naming it, such as elections and outages. */
  private byTime(entry: Entry): Incident | undefined {
    const { who, kind, code = "", cause = "", dateMs, firstMs = dateMs } = entry;
    if (kind === "master" || code === "cluster_state_changed") {
      const change = this.hostChanges.findLast((each) => isSoonAfter(each.dateMs, dateMs));
      const incident = change && this.owners.get(change);
      return incident && dateMs < incident.endedMs ? incident : undefined;
    }
    if (kind === "event" && cause === "automatic") return this.ongoing(entry.host, entry, "return");
    const failures = this.failures.get(applicationOf(who)) ?? [];
    if (code === "outage_ended") {
      const found = failures.filter(
        ({ atMs, incident }) =>
          atMs <= dateMs &&
          (isSoonAfter(atMs, firstMs) || (incident.kind === "loss" && firstMs < atMs)),
      );
      const causes = [...new Set(found.map((each) => each.incident))];
      const losses = causes.filter((each) => each.kind === "loss");
      const beganMs = Math.min(firstMs, ...losses.map((each) => each.lastSeenMs ?? Number.NaN));
      const outage = { beganMs, endedMs: dateMs, followsLoss: losses.length > 0 };
      for (const incident of causes) append(incident.outages, who, outage);
      return found[0]?.incident;
    }
    const isRetry = RETRY_CODES.includes(code);
    if (!isRetry && cause !== "recovery" && cause !== "host_lost") return;
    const last = failures.findLast(({ atMs }) => atMs - EARLY_MS <= dateMs);
    if (!last || dateMs > last.atMs + SETTLING_MS) return;
    const { incident } = last;
    const belongs = isRetry ? incident.ended.has(who) : incident.kind === KIND_OF_CAUSE[cause];
    return belongs ? incident : undefined;
  }
}

/** Formats an upper bound, so it rounds up. */
function boundText(durationMs: number): string {
  if (durationMs < 120_000) return `${(Math.ceil(durationMs / 100) / 10).toFixed(1)}\u00a0s`;
  return durationMs < 36_000_000
    ? `${Math.ceil(durationMs / 60_000)} min`
    : `${Math.ceil(durationMs / 3_600_000)} h`;
}

/** Returns how long an application was down, or "" if the beginning or the end is unknown. */
function downtimeText(incident: Incident, name: string): string {
  const outages = incident.outages.get(name) ?? [];
  const [first, last] = [outages[0], outages.at(-1)];
  if (!first || !last) return "";
  // The history omits frequent repeats, so a sum could be too small.
  if (first !== last && !first.followsLoss) return "down several times";
  // The status Down also ends when an operator stops the application.
  const hasRecovered = [...incident.recovered.values(), ...incident.details].some(
    ({ who, state, dateMs }) =>
      state === "RUNNING" && applicationOf(who) === name && dateMs <= last.endedMs + EARLY_MS,
  );
  const durationMs = last.endedMs - first.beganMs;
  if (!hasRecovered || !(durationMs > 0)) return "";
  return `down for ${first.followsLoss ? "up to" : "about"} ${boundText(durationMs)}`;
}

/** Returns what has moved and where to. An application is named if none of it was left behind. */
function movesOf({ opening, ended, recovered }: Incident) {
  const events = [...recovered.values()].filter(({ host }) => host !== opening.who);
  const moved = new Set(events.map(({ who }) => who));
  const left = [...ended].filter((who) => !moved.has(who));
  const partial = new Set(left.map(applicationOf));
  const names = [...moved].map((who) =>
    partial.has(applicationOf(who)) ? who : applicationOf(who),
  );
  return { names: [...new Set(names)], hosts: [...new Set(events.map(({ host }) => host))], left };
}

function crashOutcome({ opening, details }: Incident): string {
  const last = details.findLast(({ kind, who }) => kind === "event" && who === opening.who);
  if (last?.state === "FATAL") return "became FATAL";
  if (last?.state !== "RUNNING") return "";
  if (last.host !== opening.address) return `moved to ${last.host}`;
  return opening.count === 1 ? "restarted" : "";
}

interface Knowledge {
  /** Whether the entries reach to the present. */
  endsNow: boolean;
  /** The health status of each application, or nothing if it is not known to be current. */
  health: Record<string, string>;
}

/** Returns the row of an incident. With `isComplete`, no event since its beginning is missing. */
function summarize(incident: Incident, down: string[], isComplete: boolean): Entry {
  const { kind, opening, title, details, outages, beganMs } = incident;
  const { names, hosts, left } = movesOf(incident);
  const isLoop = (opening.count ?? 1) > 1;
  const clauses = [
    isLoop ? `${title} in ${formatDuration(Math.max(1000, opening.dateMs - beganMs))}` : title,
  ];
  if (kind === "crash") clauses.push(crashOutcome(incident));
  if (names.length) clauses.push(`${formatList(names, 3)} moved to ${formatList(hosts, 3)}`);
  if (down.length)
    clauses.push(`${formatList(down, 3)} ${down.length > 1 ? "are" : "is"} down now`);
  for (const name of isLoop ? [] : outages.keys()) {
    const text = !down.includes(name) && downtimeText(incident, name);
    const isNamed = names.join() === name && !down.length && outages.size === 1;
    if (text) clauses.push(isNamed ? text : `${name} ${text}`);
  }
  const election = details.findLast(({ code }) => code === "master_changed");
  const started = details.filter(
    (each) => each.kind === "event" && each.state === "RUNNING" && !isInternal(each),
  );
  const notes = [
    kind === "return" &&
      started.length &&
      `started: ${formatList(
        started.map(({ who }) => who),
        3,
      )}`,
    (kind === "crash" || kind === "drain") && opening.why,
    kind === "loss" && isComplete && left.length && `not moved: ${formatList(left, 3)}`,
    election && (election.tone === "bad" ? "no master" : `${election.who} became the master`),
  ];
  // A host is also SILENT, and the cluster briefly has no master, after a clean shutdown.
  const results = details.filter(
    (each) => each === election || !["address", "master"].includes(each.kind),
  );
  const hasFailed = kind === "loss" || down.length || results.some(({ tone }) => tone === "bad");
  return {
    key: `incident ${opening.key}`,
    dateMs: opening.dateMs,
    kind: "incident",
    who: opening.who,
    what: clauses.filter(Boolean).join("; "),
    host: "",
    why: notes.filter(Boolean).join("; "),
    tone: hasFailed ? "bad" : kind === "return" ? "good" : "rest",
    details: details.toReversed(),
  };
}

/** Replaces the entries of each incident with one row. `entries` must be unfiltered, newest first. */
export function groupIncidents(entries: Entry[], { endsNow, health }: Knowledge): Entry[] {
  const { owners, suspects } = new Grouping(entries.toReversed(), endsNow);
  const gapMs = entries.find(({ kind }) => kind === "gap")?.dateMs ?? -Infinity;
  const allDown = [...suspects.keys()].filter((name) => endsNow && health[name] === "Down");
  return entries.flatMap((entry) => {
    const incident = owners.get(entry);
    if (!incident) return entry;
    if (entry !== incident.opening) return [];
    const down = allDown.filter((name) => suspects.get(name) === incident);
    return summarize(incident, down, endsNow && gapMs < incident.beganMs);
  });
}
