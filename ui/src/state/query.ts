// Queries to the agent, which repeat for as long as a component shows their results.
import { useEffect, useRef, useState } from "preact/hooks";
import { ApiError } from "../api/session";
import { ask } from "../api/socket";
import type { Command, ParamsOf, Results } from "../api/types";
import { isJoined } from "./cluster";

/** The delay avoids queries for rows that only scroll past. */
const FIRST_DELAY_MS = 30;

/** Runs a task repeatedly with a pause, except in a hidden tab. Returns a cancel function. */
export function repeat(
  pauseMs: number,
  work: (abort: AbortSignal) => Promise<void>,
  refused: (problem: string) => void,
): () => void {
  const end = new AbortController();
  const turn = async () => {
    try {
      if (!document.hidden) await work(end.signal);
    } catch (error) {
      if (end.signal.aborted) return;
      if (!(error instanceof ApiError)) throw error;
      if (isJoined.peek()) refused(error.message); // otherwise the whole UI is marked as stale
    }
    if (!end.signal.aborted) timer = setTimeout(turn, document.hidden ? 500 : pauseMs);
  };
  let timer = setTimeout(turn, FIRST_DELAY_MS);
  return () => {
    end.abort();
    clearTimeout(timer);
  };
}

/** The result of a query. Both fields are unset until the first response. */
export interface Answer<T> {
  value?: T;
  problem?: string;
}

const RETRY_MS = 5000;

/**
 * Returns the result of a query. No query is sent if `params` is null.
 *
 * The query repeats after `everyMs`, after a disconnection or an error, and when `version` changes.
 */
export function useQuery<C extends Command>(
  command: C,
  params: ParamsOf<C> | null,
  { everyMs = Infinity, version }: { everyMs?: number; version?: unknown } = {},
): Answer<Results[C]> {
  const key = JSON.stringify([command, params]);
  const [answer, setAnswer] = useState<Answer<Results[C]> & { key?: string }>({});
  const wanted = useRef(version);
  wanted.current = version;
  useEffect(() => {
    if (!params || !isJoined.peek()) return;
    let asked = version;
    let dueMs = 0;
    return repeat(
      500,
      async (abort) => {
        if (performance.now() < dueMs && asked === wanted.current) return;
        asked = wanted.current;
        dueMs = performance.now() + Math.min(everyMs, RETRY_MS);
        const value = await ask(command, params, abort);
        dueMs = performance.now() + everyMs;
        if (!abort.aborted) setAnswer({ key, value });
      },
      (problem) => setAnswer({ key, problem }),
    );
  }, [key, isJoined.value]);
  return answer.key === key ? answer : {};
}
