// One search of the viewer's lines. It follows them as they arrive, in batches.
import type { Line } from "./buffer";
import { displayedText } from "./display";
import { patternOf } from "./matches";
import { searchTexts } from "./searcher";

const BATCH_LINES = 2000;

export class Search {
  /** Why the search has stopped, or "". */
  problem = "";
  /** The key of the last line that was searched. */
  searchedKey = 0;
  private lines: readonly Line[] = [];
  /** By line key, from `firstKey` on. Filtering a full buffer with a map is several times slower. */
  private readonly results: (number[] | null | undefined)[] = [];
  private firstKey = 0;
  private isBusy = false;
  /** It is unset once the search has stopped. */
  private pattern: RegExp | undefined;

  constructor(
    find: string,
    isRegex: boolean,
    private readonly formatsJson: boolean,
    private readonly onChange: () => void,
  ) {
    try {
      this.pattern = patternOf(find, isRegex);
    } catch (error) {
      this.problem = `${(error as Error).message}.`;
    }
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
    const first = lines.findLastIndex((line) => line.key <= this.searchedKey) + 1;
    if (!this.isBusy && this.pattern && first < lines.length)
      this.search(this.pattern, lines.slice(first, first + BATCH_LINES));
  }

  stop(): void {
    this.pattern = undefined;
  }

  private async search(pattern: RegExp, batch: readonly Line[]): Promise<void> {
    this.isBusy = true;
    try {
      const texts = batch.map((line) => displayedText(line, this.formatsJson));
      const found = await searchTexts(pattern, texts, () => !this.pattern);
      batch.forEach((line, index) => {
        // A note is no output of the program, so it never matches.
        if (line.key >= this.firstKey && !line.isNote)
          this.results[line.key - this.firstKey] = found[index];
        this.searchedKey = line.key;
      });
    } catch (error) {
      this.problem = (error as Error).message;
      this.stop();
    }
    this.isBusy = false;
    this.update(this.lines);
    this.onChange();
  }
}
