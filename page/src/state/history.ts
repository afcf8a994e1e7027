// A timeline: the past from the journal, happenings from the agent, and live events as they come.
import { signal } from "@preact/signals";
import { useEffect, useMemo } from "preact/hooks";
import { call } from "../door/session";
import { ask, siteNowMs } from "../door/socket";
import type { Message } from "../door/types";
import {
  ENTRIES_MAX,
  type Entry,
  type EntryFilter,
  entryOfEvent,
  entryOfGap,
  entryOfHappening,
  entryTest,
  type ReadWindow,
  readNewest,
} from "./entries";
import { repeat } from "./query";
import { entryListeners, isJoined, recentEntries } from "./site";

const PAGE_ENTRIES = 4000;
/** An answer of this length lacks older ones: `HISTORY_ENTRIES_MAX` of the agent. */
const HAPPENINGS_KEPT = 5000;
const HAPPENINGS_PERIOD_MS = 2000;
/** Happenings are asked for with this overlap, since the agent counts back from its own now. */
const OVERLAP_S = 15;

/** The last `spanMs`, which end at `untilMs`, or else move with the present. */
export interface Range {
  spanMs: number;
  untilMs?: number;
}

export class History {
  readonly byKey = new Map<string, Entry>();
  /** The newest first. */
  entries: Entry[] = [];
  /** Entries before this date are not all here; Infinity until the journal is read. */
  completeMs = Infinity;
  problem = "";
  /** Every component that shows this history reads it: the other fields change in place. */
  readonly revision = signal(0);

  constructor(
    private readonly range: Range,
    private readonly most: number,
  ) {}

  get untilMs(): number {
    return this.range.untilMs ?? siteNowMs();
  }

  get sinceMs(): number {
    return Math.max(0, this.untilMs - this.range.spanMs);
  }

  /** The beginning of the range, or of its part that is complete. */
  get firstMs(): number {
    return Math.max(this.sinceMs, this.completeMs < Infinity ? this.completeMs : 0);
  }

  /** Takes entries, the oldest first. Known ones are left out. */
  add(entries: Entry[]): void {
    const { sinceMs, byKey } = this;
    const fresh = entries.filter(
      (each) =>
        each.dateMs <= (this.range.untilMs ?? Infinity) &&
        !byKey.has(each.key) &&
        byKey.set(each.key, each),
    );
    const all = fresh
      .reverse()
      .concat(this.entries)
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
    if (kind) return { entries: [], isWhole: true };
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
    for (const { event, data } of items.reverse()) {
      if (event === "event") entries.push(entryOfEvent(data));
      else if (event === "gap") entries.push(entryOfGap(data, entries.at(-1)?.dateMs ?? until));
    }
    return { entries: entries.reverse(), isWhole: !next, isFull: items.length >= keys.limit };
  };
}

/** Returns the newest entries that pass a filter, and keeps them current. A cut is filled in. */
export function useHistory(range: Range, filter: EntryFilter, most = ENTRIES_MAX): History {
  const history = useMemo(() => new History(range, most), [JSON.stringify([range, filter])]);
  useEffect(() => {
    if (!isJoined.peek()) return;
    const passes = entryTest(filter);
    const add = (entries: Entry[]) => {
      history.add(entries.filter(passes));
      history.revision.value++;
    };
    let askedMs = history.sinceMs;
    let isRead = false;
    entryListeners.add(add);
    const stop = repeat(
      HAPPENINGS_PERIOD_MS,
      async (abort) => {
        const nowMs = siteNowMs();
        const seconds = Math.max(0, Math.ceil((nowMs - askedMs) / 1000)) + OVERLAP_S;
        const happenings = (await ask("get_history", { seconds }, abort)).map(entryOfHappening);
        if (!isRead) {
          const past = await readNewest(
            journal(filter, most, abort),
            history.sinceMs,
            history.untilMs,
            most,
          );
          history.completeMs = Math.max(
            past.completeMs,
            happenings.at(-HAPPENINGS_KEPT)?.dateMs ?? 0,
          );
          add([...past.entries, ...recentEntries]);
          isRead = true;
        }
        askedMs = nowMs;
        history.problem = "";
        add(happenings);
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
