// The data of a timeline: journal events, the agent's history entries, and live events.
import { signal } from "@preact/signals";
import { useEffect, useMemo } from "preact/hooks";
import { call } from "../api/session";
import { ask, serverNowMs } from "../api/socket";
import type { Incident, Message } from "../api/types";
import { clusterSummary, entryListeners, isJoined, recentEntries } from "./cluster";
import {
  ENTRIES_MAX,
  type Entry,
  type EntryFilter,
  entryOfEvent,
  entryOfGap,
  entryOfHistory,
  entryTest,
  type ReadWindow,
  readNewest,
} from "./entries";
import { repeat } from "./query";

const PAGE_ENTRIES = 4000;
/** The agent's limit of the same name. It applies to lost processes and other entries separately. */
const HISTORY_ENTRIES_MAX = 5000;
const HISTORY_PERIOD_MS = 2000;
/** History requests overlap by this much, because the agent counts back from its own time. */
const OVERLAP_S = 15;

/** A period of `spanMs` that ends at `untilMs`, or at the current time if that is unset. */
export interface Range {
  spanMs: number;
  untilMs?: number;
}

export class History {
  readonly byKey = new Map<string, Entry>();
  /** The newest first. */
  entries: Entry[] = [];
  /** Entries before this time may be missing; Infinity until the journal has been read. */
  completeMs = Infinity;
  incidents: Incident[] = [];
  /** Counts the entries that were added or updated. */
  additions = 0;
  problem = "";
  /** Components read this signal to re-render, because the other fields change in place. */
  readonly revision = signal(0);

  constructor(
    private readonly range: Range,
    private readonly most: number,
  ) {}

  get untilMs(): number {
    return this.range.untilMs ?? serverNowMs();
  }

  get sinceMs(): number {
    return Math.max(0, this.untilMs - this.range.spanMs);
  }

  /** The beginning of the range, or of its part that is complete. */
  get firstMs(): number {
    return Math.max(this.sinceMs, this.completeMs < Infinity ? this.completeMs : 0);
  }

  /** Whether the range has more entries than were loaded. */
  get isPartial(): boolean {
    return this.completeMs < Infinity && this.completeMs > this.sinceMs;
  }

  /** Adds entries, given oldest first. Duplicates are ignored, but a crash loop is updated. */
  add(entries: Entry[]): void {
    const { sinceMs, byKey } = this;
    const fresh = entries.filter(
      (each) =>
        each.dateMs <= (this.range.untilMs ?? Infinity) &&
        (!byKey.has(each.key) ||
          (each.kind === "crash" && byKey.get(each.key)?.what !== each.what)) &&
        byKey.set(each.key, each),
    );
    this.additions += fresh.length;
    const all = fresh
      .reverse()
      .concat(this.entries)
      .filter((each) => each.kind !== "crash" || byKey.get(each.key) === each)
      .sort((a, b) => b.dateMs - a.dateMs || (b.number ?? 0) - (a.number ?? 0));
    for (
      let last = all.at(-1);
      last && (all.length > this.most || last.dateMs < sinceMs);
      last = all.at(-1)
    ) {
      this.completeMs = Math.max(this.completeMs, last.dateMs + 1);
      byKey.delete(last.key);
      all.pop();
    }
    this.entries = all;
  }
}

function journal(
  { host, application, process, state, kind }: EntryFilter,
  most: number,
  abort: AbortSignal,
): ReadWindow {
  return async (since, until) => {
    if (kind) return { entries: [], isComplete: true };
    const keys = {
      header: "event",
      since,
      until,
      limit: Math.min(PAGE_ENTRIES, 20 * most),
      address: host,
      application,
      process,
      state,
    };
    const query = new URLSearchParams(
      Object.entries(keys).flatMap(([key, value]) =>
        value === undefined ? [] : [[key, `${value}`]],
      ),
    );
    const { items, next } = await call<{ items: Message[]; next: string | null }>(
      `history?${query}`,
      { signal: abort },
    );
    const entries: Entry[] = [];
    for (const { event, data } of items) {
      if (event === "event") entries.push(entryOfEvent(data));
      else if (event === "gap") entries.push(entryOfGap(data, data.t ?? until));
    }
    return { entries, isComplete: !next, isFull: items.length >= keys.limit };
  };
}

/** Returns a function that updates the incidents, if anything that they depend on has changed. */
function incidentLoader(history: History, { untilMs }: Range) {
  const secondsSince = (dateMs: number) => Math.floor((serverNowMs() - dateMs) / 1000);
  // On a member, the incidents can lag behind the health status, so each version is loaded twice.
  let loadedVersion = "";
  let isConfirmed = false;

  return async (abort: AbortSignal) => {
    const { master, quorum, application_health } = clusterSummary.peek();
    const version = JSON.stringify([history.additions, master, quorum, application_health]);
    if (version === loadedVersion && isConfirmed) return;

    const period = {
      seconds: secondsSince(history.firstMs) + OVERLAP_S,
      skip_seconds: untilMs ? Math.max(1, secondsSince(untilMs)) : 0,
    };
    history.incidents = await ask("get_incidents", { ...period, with_entries: true }, abort);
    isConfirmed = version === loadedVersion;
    loadedVersion = version;
  };
}

/** Returns the newest matching entries and keeps them current, also across reconnections. */
export function useHistory(range: Range, filter: EntryFilter, most = ENTRIES_MAX): History {
  const history = useMemo(() => new History(range, most), [JSON.stringify([range, filter])]);
  useEffect(() => {
    if (!isJoined.peek()) return;
    const passes = entryTest(filter);
    const add = (entries: Entry[]) => {
      history.add(entries.filter(passes));
      history.revision.value++;
    };
    const loadIncidents = incidentLoader(history, range);
    let askedMs = history.sinceMs;
    let isRead = false;
    entryListeners.add(add);
    const stop = repeat(
      HISTORY_PERIOD_MS,
      async (abort) => {
        const nowMs = serverNowMs();
        const seconds = Math.max(0, Math.ceil((nowMs - askedMs) / 1000)) + OVERLAP_S;
        const historyEntries = (await ask("get_history", { seconds }, abort)).map(entryOfHistory);
        if (!isRead) {
          const past = await readNewest(
            journal(filter, most, abort),
            history.sinceMs,
            history.untilMs,
            most,
          );
          history.completeMs = Math.max(
            past.completeMs,
            ...["process", "crash", ""].map(
              (limited) =>
                historyEntries
                  .filter(
                    ({ kind }) => (kind === "process" || kind === "crash" ? kind : "") === limited,
                  )
                  .at(-HISTORY_ENTRIES_MAX)?.dateMs ?? 0,
            ),
          );
          history.add([...past.entries, ...recentEntries].filter(passes));
          isRead = true;
        }
        askedMs = nowMs;
        history.add(historyEntries.filter(passes));
        if (!filter.kind) await loadIncidents(abort);
        history.problem = "";
        history.revision.value++;
      },
      (problem) => {
        history.problem = problem;
        history.revision.value++;
      },
    );
    return () => {
      stop();
      entryListeners.delete(add);
    };
  }, [history, isJoined.value]);
  void history.revision.value;
  return history;
}
