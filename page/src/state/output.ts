// The lines of a live tail. Its size is bounded, and every cut or hole has a note.
import type { Output } from "../door/types";

export const LINE_CHARS_MAX = 2000;
export const LINES_MAX = 2000;
/** A tail begins so far before the end of the log. */
export const FIRST_BYTES = 65_536;
const BEHIND_CHARS_MAX = 2_000_000;
const SKIPPED_TO_BYTES = 2000;

export interface Line {
  key: number;
  text: string;
  /** Characters that did not fit. */
  cutChars: number;
  /** Our words, and not the program's. */
  isNote: boolean;
}

export class OutputLines {
  readonly lines: Line[] = [];
  /** The place to go on at. */
  place = { offset: -FIRST_BYTES, file: "" };
  address = "";
  /** The log has more before the first line. */
  hasEarlier = false;
  skips = 0;
  private open: Line | null = null;
  private obstacle = "";
  private behindChars = 0;
  private lastKey = 0;

  take({ address, text, offset, file, more, gap }: Output): void {
    this.behindChars = more ? this.behindChars + text.length : 0;
    const before = this.place.file;
    if (this.obstacle) this.note("the log can be read again");
    if (before && address !== this.address)
      this.note(`the process has moved from ${this.address} to ${address}`);
    else if (gap) this.note("the log was cleared, deleted or rotated; output may be missing");
    // the last piece of a rotated file points at the beginning of the next one
    const isRotated = before !== "" && file !== before && !gap;
    if (isRotated && offset) this.note("the log was rotated");
    this.write(text);
    if (isRotated && !offset) this.note("the log was rotated");
    this.hasEarlier ||= !before && offset > FIRST_BYTES;
    this.place = { offset, file };
    this.address = address;
    this.obstacle = "";
  }

  /** So much came without reaching the end of the log that this tail is live no more. */
  get isBehind(): boolean {
    return this.behindChars > BEHIND_CHARS_MAX;
  }

  /** Lets the next stream begin at the end of the log. */
  skip(): void {
    this.note("the program writes too fast to display, so some output was skipped");
    this.place = { offset: -SKIPPED_TO_BYTES, file: "" };
    this.behindChars = 0;
    this.skips++;
  }

  /** Notes why nothing can be read, once. */
  fail(obstacle: string): void {
    if (obstacle !== this.obstacle) this.note(`the log cannot be read: ${obstacle}`);
    this.obstacle = obstacle;
  }

  private write(text: string): void {
    const parts = text.split(/\r?\n/);
    parts.forEach((part, index) => {
      const isEnded = index < parts.length - 1;
      if (!part && !isEnded) return;
      const line = this.open ?? this.append("", false);
      // a slice alone would keep the whole piece in memory
      const fitting = [...part.slice(0, LINE_CHARS_MAX - line.text.length)].join("");
      line.text += fitting;
      line.cutChars += part.length - fitting.length;
      this.open = isEnded ? null : line;
    });
  }

  private note(text: string): void {
    this.open = null;
    this.append(text, true);
  }

  private append(text: string, isNote: boolean): Line {
    const line = { key: ++this.lastKey, text, cutChars: 0, isNote };
    if (this.lines.push(line) > LINES_MAX) {
      this.lines.shift();
      this.hasEarlier = true;
    }
    return line;
  }
}
