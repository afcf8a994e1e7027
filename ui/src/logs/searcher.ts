// The worker that runs all searches. It stays loaded, so that searching needs no server.
import workerUrl from "./search.worker?worker&url";

const TIMEOUT_MS = 2000;

declare const trustedTypes:
  | { createPolicy(name: string, rules: object): { createScriptURL(url: string): string } }
  | undefined;

/** The policy ignores its input, so it cannot be used to load any other script. */
const trustedUrl =
  typeof trustedTypes === "undefined"
    ? workerUrl
    : trustedTypes
        .createPolicy("log-search", { createScriptURL: () => workerUrl })
        .createScriptURL("");

type Results = (number[] | null)[];

let loaded: Promise<Worker> | undefined;
/** The worker takes one batch at a time, so that a slow one is charged to its own search. */
let turn: Promise<unknown> = Promise.resolve();

/** Returns the next message of a worker. A worker that fails is ended, and replaced when needed. */
function reply(worker: Worker, timeoutMs?: number): Promise<Results> {
  return new Promise((resolve, reject) => {
    const fail = (problem: string) => {
      clearTimeout(timer);
      worker.terminate();
      loaded = undefined;
      reject(new Error(problem));
    };
    const giveUp = () => {
      fail("The search was stopped because it is too slow. Simplify the expression.");
      preloadSearcher();
    };
    const timer = timeoutMs && setTimeout(giveUp, timeoutMs);
    worker.onerror = (event) => {
      event.preventDefault();
      fail(`The search failed: ${event.message ?? "its script could not be loaded"}.`);
    };
    worker.onmessage = ({ data }) => {
      clearTimeout(timer);
      resolve(data);
    };
  });
}

function searcher(): Promise<Worker> {
  if (!loaded) {
    const worker = new Worker(trustedUrl);
    loaded = reply(worker).then(() => worker);
  }
  return loaded;
}

/** Loads the worker while the server is reachable. After a failure, the next search tries again. */
export const preloadSearcher = () => void searcher().catch(() => {});

/** Returns the result of `findMatches` for each text, or nothing if the search was abandoned. */
export function searchTexts(pattern: RegExp, texts: string[], isAbandoned: () => boolean) {
  const results = turn.then(async () => {
    const worker = await searcher();
    if (isAbandoned()) return [];
    worker.postMessage({ pattern, texts });
    return reply(worker, TIMEOUT_MS);
  });
  turn = results.catch(() => {});
  return results;
}
