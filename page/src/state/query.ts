// Questions to the agent, for as long as a part of the page shows their answers.
import { useEffect, useRef, useState } from "preact/hooks";
import { Refusal } from "../door/session";
import { ask } from "../door/socket";
import type { Params, Results } from "../door/types";
import { isJoined } from "./site";

/** Rows that scroll by ask nothing. */
const FIRST_DELAY_MS = 30;

/** Does a work again and again, with a pause, and not in a hidden tab. Returns how to end that. */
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
      if (!(error instanceof Refusal)) throw error;
      if (isJoined.peek()) refused(error.message); // else the whole page is marked as old
    }
    if (!end.signal.aborted) timer = setTimeout(turn, document.hidden ? 500 : pauseMs);
  };
  let timer = setTimeout(turn, FIRST_DELAY_MS);
  return () => {
    end.abort();
    clearTimeout(timer);
  };
}

/** It has neither key while the first answer is on its way. */
export interface Answer<T> {
  value?: T;
  problem?: string;
}

const RETRY_MS = 5000;

/**
 * Returns the answer to a question; null for `params` asks nothing.
 * It is asked again after `everyMs`, after a cut or a refusal, and when `version` changes.
 */
export function useQuery<C extends keyof Results>(
  command: C,
  params: Params | null,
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
