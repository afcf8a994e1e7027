// Searches lines in a worker, and terminates the worker if a regular expression is too slow.
import type { Line } from "./buffer";
import { patternOf } from "./matches";
import workerUrl from "./search.worker?worker&url";

const BATCH_LINES = 2000;
const BATCH_TIMEOUT_MS = 2000;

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

export class Search {
  /** Why the search has stopped, or "". */
  problem = "";
  /** The key of the last line that was searched. */
  searchedKey = 0;
  private lines: readonly Line[] = [];
  /** By line key, from `firstKey` on. Filtering a full buffer with a map is several times slower. */
  private readonly results: (number[] | null | undefined)[] = [];
  private firstKey = 0;
  /** The lines that the worker is searching, or null if it is idle. */
  private batch: readonly Line[] | null = [];
  private worker: Worker | undefined;
  private pattern: RegExp | undefined;
  private timer = 0;

  constructor(
    find: string,
    isRegex: boolean,
    private readonly onChange: () => void,
  ) {
    try {
      this.pattern = patternOf(find, isRegex);
    } catch (error) {
      this.problem = `${(error as Error).message}.`;
      return;
    }
    this.worker = new Worker(trustedUrl);
    this.worker.onerror = (event) => {
      event.preventDefault();
      this.fail(`The search failed: ${event.message ?? "its script could not be loaded"}.`);
    };
    this.worker.onmessage = ({ data }: MessageEvent<(number[] | null)[]>) => {
      clearTimeout(this.timer);
      this.batch?.forEach((line, index) => {
        if (line.key >= this.firstKey) this.results[line.key - this.firstKey] = data[index];
        this.searchedKey = line.key;
      });
      this.batch = null;
      this.update(this.lines);
      onChange();
    };
  }

  /** Returns the result of `findMatches` for a line, or undefined if no match is known. */
  matchesOf(line: Line): number[] | undefined {
    return this.results[line.key - this.firstKey] ?? undefined;
  }

  /** Searches those of the lines that are new, and forgets the results of dropped lines. */
  update(lines: readonly Line[]): void {
    this.lines = lines;
    const firstKey = lines[0]?.key ?? this.firstKey;
    this.results.splice(0, firstKey - this.firstKey);
    this.firstKey = firstKey;
    if (this.batch || !this.worker) return;
    const first = lines.findLastIndex((line) => line.key <= this.searchedKey) + 1;
    if (first === lines.length) return;
    this.batch = lines.slice(first, first + BATCH_LINES);
    this.worker.postMessage({ pattern: this.pattern, texts: this.batch.map(({ text }) => text) });
    this.timer = setTimeout(
      () => this.fail("The search was stopped because it is too slow. Simplify the expression."),
      BATCH_TIMEOUT_MS,
    );
  }

  stop(): void {
    clearTimeout(this.timer);
    this.worker?.terminate();
    this.worker = undefined;
  }

  private fail(problem: string): void {
    this.stop();
    this.problem = problem;
    this.onChange();
  }
}
