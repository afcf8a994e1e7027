// The bounded line buffer of a live tail. Every truncation or gap is marked with a note.
import type { Output } from "../api/types";

export const LINE_CHARS_MAX = 2000;
export const LINES_MAX = 2000;
/** A tail starts this many bytes before the end of the log. */
export const FIRST_BYTES = 65_536;
const BEHIND_CHARS_MAX = 2_000_000;
const SKIPPED_TO_BYTES = 2000;

export interface Line {
  key: number;
  text: string;
  /** Characters that did not fit. */
  truncatedChars: number;
  /** The line is a note from the web UI, not output of the program. */
  isNote: boolean;
}

export class OutputLines {
  readonly lines: Line[] = [];
  /** The log position from which to resume. */
  place = { offset: -FIRST_BYTES, file: "" };
  address = "";
  /** The log has more before the first line. */
  hasEarlier = false;
  skips = 0;
  private open: Line | null = null;
  private obstacle = "";
  private behindChars = 0;
  private lastKey = 0;

  apply({ address, text, offset, file, more, gap }: Output): void {
    this.behindChars = more ? this.behindChars + text.length : 0;
    const before = this.place.file;
    if (this.obstacle) this.note("the log can be read again");
    if (before && address !== this.address)
      this.note(`the process has moved from ${this.address} to ${address}`);
    else if (gap) this.note("the log was cleared, deleted or rotated; output may be missing");
    // The last chunk of a rotated file has the position of the start of the next file.
    const isRotated = before !== "" && file !== before && !gap;
    if (isRotated && offset) this.note("the log was rotated");
    this.write(text);
    if (isRotated && !offset) this.note("the log was rotated");
    this.hasEarlier ||= !before && offset > FIRST_BYTES;
    this.place = { offset, file };
    this.address = address;
    this.obstacle = "";
  }

  /** Whether so much was read without reaching the end that the tail is no longer live. */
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

  /** Adds a note on why the log cannot be read, unless it repeats the last one. */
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
      // Copy the text, because a slice would keep the whole chunk in memory.
      const fitting = [...part.slice(0, LINE_CHARS_MAX - line.text.length)].join("");
      line.text += fitting;
      line.truncatedChars += part.length - fitting.length;
      this.open = isEnded ? null : line;
    });
  }

  private note(text: string): void {
    this.open = null;
    this.append(text, true);
  }

  private append(text: string, isNote: boolean): Line {
    const line = { key: ++this.lastKey, text, truncatedChars: 0, isNote };
    if (this.lines.push(line) > LINES_MAX) {
      this.lines.shift();
      this.hasEarlier = true;
    }
    return line;
  }
}
