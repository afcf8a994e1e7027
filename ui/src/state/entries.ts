// Timeline entries, and how to read the newest ones from a journal that is read oldest first.
import type { Gap, HistoryEntry, Incident, ProcessEvent } from "../api/types";
import { exitText, isOwn, PROCESS_STATES, pieces, pluralize, type Tone, toneOf } from "./format";

export const ENTRIES_MAX = 10_000;
/** Limits the server's work for one timeline. Reading a complete window costs 1. */
const COST_MAX = 32;
const FIRST_WINDOW_MS = 2000;

export interface Entry {
  /** Incidents refer to their entries by this key, which `IncidentBody` defines. */
  key: string;
  dateMs: number;
  /** "event", "gap", "incident", or the kind of a history entry. */
  kind: string;
  who: string;
  what: string;
  host: string;
  why: string;
  tone?: Tone;
  /** For an event, POSIX ms on the clock of its host. */
  hostDateMs?: number;
  /** The event number on its host, which orders entries within one millisecond. */
  number?: number;
  /** These are as in a history entry. */
  state?: string;
  cause?: string;
  /** The entries of an incident, the newest first. */
  details?: Entry[];
}

export interface Filter {
  find?: string;
  state?: string;
  host?: string;
  application?: string;
  process?: string;
  wrong?: string;
}

/** With `kind`, only history entries of that kind match. */
export type EntryFilter = Filter & { kind?: string };

export function entryOfEvent({ t, source, body, facts }: ProcessEvent): Entry {
  const what = PROCESS_STATES[body.state] ?? "UNKNOWN";
  const exit = what === "EXITED" || what === "BACKOFF" || what === "FATAL" ? exitText(facts) : "";
  return {
    key: source.join(" "),
    dateMs: t,
    kind: "event",
    who: `${body.group}:${body.name}`,
    what,
    host: body.address,
    why: exit || facts?.reason || "",
    tone: toneOf(what, body.expected),
    hostDateMs: body.now * 1000,
    number: source[2],
    state: what,
    cause: facts?.cause,
  };
}

export function entryOfGap({ from, to, source }: Gap, dateMs: number): Entry {
  // A supervisord skips the number 1 if an unknown number of its predecessor's events may be lost.
  const isSkipped = source && to === 1;
  const what =
    from && to && !isSkipped
      ? `${pluralize(to - from + 1, "event")} missing`
      : "events may be missing";
  const why = source
    ? "they are not in any host's journal"
    : "they are not in the journal, or this host has no journal";
  return {
    key: `gap ${source} ${from} ${to}`,
    dateMs,
    kind: "gap",
    who: "gap",
    what,
    host: source?.[0] ?? "",
    why,
    tone: "unknown",
    number: source && (to ?? 0),
  };
}

export function entryOfHistory(entry: HistoryEntry): Entry {
  const { date_ms, first_ms, address, kind, who, what, why, failure, code, state, cause } = entry;
  const hostState = code === "host_state_changed" && state;
  return {
    // A crash loop keeps its key while its count grows.
    key: kind === "crash" ? `${first_ms} ${who} ${address}` : `${date_ms} ${who} ${what} ${why}`,
    dateMs: date_ms,
    kind,
    who: who || "Supvisors",
    what: hostState || what,
    host: "",
    why,
    tone: failure ? "bad" : hostState ? toneOf(hostState) : undefined,
    state,
    cause,
  };
}

/** Returns whether an entry is hidden by default. Crashes of Supvisors' own programs are shown. */
export const isInternal = ({ who, kind, state, cause }: Entry) =>
  state === "CHECKING" || (isOwn(who) && kind !== "crash" && cause !== "crash");

function entryOfIncident({ id, date_ms, kind, who, what, why, failure }: Incident): Entry {
  const calmTone = kind === "return" ? "good" : "rest";
  const tone = failure ? "bad" : calmTone;
  const key = `incident ${id}`;
  return { key, dateMs: date_ms, kind: "incident", who, what, host: "", why, tone, details: [] };
}

/** Replaces the entries that the agent has assigned to an incident with one row, newest first. */
export function foldIncidents(entries: Entry[], incidents: Incident[]): Entry[] {
  const owners = new Map<string, Entry>();
  for (const incident of incidents) {
    // The timeline has a row for each of these entries anyway.
    if (incident.kind === "other") continue;
    const row = entryOfIncident(incident);
    for (const key of incident.entries) owners.set(key, row);
  }

  const rows = new Set<Entry>();
  for (const entry of entries) {
    const owner = owners.get(entry.key);
    owner?.details?.push(entry);
    rows.add(owner ?? entry);
  }
  return [...rows].sort((a, b) => b.dateMs - a.dateMs);
}

/** Returns a case-insensitive test for whether a text contains every word of a search. */
export function searchMatcher(find = ""): (text: string) => boolean {
  const words = find.toLowerCase().split(" ").filter(Boolean);
  return (text) => words.every((word) => text.toLowerCase().includes(word));
}

/** Returns the predicate for a filter. A gap matches any event filter, as it may hide any event. */
export function entryTest({
  find,
  state,
  host,
  application,
  process,
  wrong,
  kind,
}: EntryFilter): (entry: Entry) => boolean {
  const finds = searchMatcher(find);
  return (entry) => {
    if (kind && entry.kind !== kind) return false;
    if (entry.kind === "gap") return true;
    if ((wrong && entry.tone !== "bad") || (state && !entry.what.endsWith(state))) return false;
    const text = () => `${entry.who} ${entry.what} ${entry.host} ${entry.why}`;
    if (find && !finds(text())) return false;
    if (!host && !application && !process) return true;
    const names = entry.kind === "event" ? [entry.who, entry.host] : pieces(text());
    return (
      (!host || names.includes(host)) &&
      (!process || names.includes(process)) &&
      (!application || names.some((name) => name.split(":")[0] === application))
    );
  };
}

/**
 * Reads the entries of a time window, oldest first. An incomplete result has only the beginning:
 * either the page `isFull`, or the server has skipped too many events that the filter excludes.
 */
export type ReadWindow = (
  sinceMs: number,
  untilMs: number,
) => Promise<{ entries: Entry[]; isComplete: boolean; isFull?: boolean }>;

/**
 * Returns the newest entries of a range, and the time from which they are complete.
 *
 * A quiet cluster needs one read. On a busy one, growing windows are read backward from the end.
 */
export async function readNewest(
  read: ReadWindow,
  sinceMs: number,
  untilMs: number,
  wanted: number,
) {
  let entries: Entry[] = [];
  let completeMs = untilMs + 1;
  let spanMs = completeMs - sinceMs;
  /** The window from here to `completeMs` is known to be too large, unless entries came since. */
  let crowdedMs = -Infinity;
  let cost = 0;
  while (completeMs > sinceMs && entries.length < wanted && cost < COST_MAX && spanMs) {
    const fromMs = Math.max(sinceMs, completeMs - spanMs);
    const window = await read(fromMs, completeMs - 1);
    if (window.isComplete) {
      entries = window.entries.concat(entries);
      completeMs = fromMs;
      if (window.entries.length < wanted / 10) spanMs *= 4;
      else crowdedMs = -Infinity;
    } else {
      if (!cost) spanMs = FIRST_WINDOW_MS;
      crowdedMs = Math.max(fromMs, window.entries[0]?.dateMs ?? fromMs);
    }
    cost += window.isComplete ? 1 : window.isFull ? 2 : COST_MAX / 2;
    spanMs = Math.max(0, Math.min(spanMs, Math.floor((completeMs - crowdedMs) / 2)));
  }
  return { entries, completeMs };
}
