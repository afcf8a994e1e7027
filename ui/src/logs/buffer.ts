// The bounded buffer into which several logs are merged. Every gap is marked with a note.
import type { Output } from "../api/types";
import { pluralize, printable } from "../state/format";
import { AnsiDecoder, type Style, splitUnfinished } from "./ansi";
import { classify, type Level, TRACEBACK, timestampOf, withoutStamp } from "./structure";

export const LINE_CHARS_MAX = 4000;
export const LINES_MAX = 50_000;
/** The limit for the sum of `weightOf` over all lines. */
export const WEIGHT_MAX = 8_000_000;
/** Further changes of colour in a line are ignored, because each one needs a DOM element. */
export const RUNS_MAX = 200;
/** A log is first read from this many bytes before its end. */
const FIRST_BYTES = 65_536;
const BEHIND_CHARS_MAX = 4_000_000;
const SKIPPED_TO_BYTES = 2000;

export const KEEPING_LOGS =
  "Supervisor deletes a program's log when it starts, unless stdout_logfile names a file.";

/** A style that applies from an index of the text until the next run. */
export interface Run {
  start: number;
  style: Style | undefined;
}

/** A line never changes. If its log continues it, a new line replaces it. */
export interface Line {
  /** Increases from line to line. */
  readonly key: number;
  readonly source: Source;
  readonly address: string;
  /** Without escape sequences. */
  readonly text: string;
  readonly runs: readonly Run[];
  /** Characters that did not fit. */
  readonly truncatedChars: number;
  readonly level: Level;
  readonly isJson: boolean;
  /** The line is a note from the web UI, not output of the program. */
  readonly isNote: boolean;
}

const NO_RUNS: readonly Run[] = [];
const EMPTY = { text: "", runs: NO_RUNS, truncatedChars: 0, level: "", isJson: false } as const;

/** Estimates the memory of a line, in characters. */
const weightOf = (line: Line) => line.text.length + 24 * line.runs.length;

/**
 * Returns the time of each line, or NaN if its log has no timestamps. A line without a timestamp
 * has the time of the line before it in its log, or else the first time in that log.
 */
function timesOf(lines: readonly Line[]): number[] {
  const nowMs = Date.now();
  const [first, last] = [new Map<Source, number>(), new Map<Source, number>()];
  const times = lines.map(({ source, text, isNote }) => {
    const timeMs = (!isNote && timestampOf(text, nowMs)) || last.get(source);
    if (timeMs) last.set(source, timeMs);
    if (timeMs && !first.has(source)) first.set(source, timeMs);
    return timeMs;
  });
  return lines.map(({ source }, index) => times[index] ?? first.get(source) ?? Number.NaN);
}

export class LogBuffer {
  /** In the order of their arrival, unless `mergeByTime` has moved them. */
  lines: Line[] = [];
  /** How many of the oldest lines were dropped to stay within the limits. */
  dropped = 0;
  /** How many complete lines have arrived. */
  received = 0;
  /** The host from which the output came last, by `Source.copy`. */
  readonly addresses = new Map<string, string>();
  private weight = 0;
  private lastKey = 0;

  append(content: Omit<Line, "key">): Line {
    const line = { key: ++this.lastKey, ...content };
    this.lines.push(line);
    this.weight += weightOf(line);
    return line;
  }

  removeLastOf(source: Source): void {
    const index = this.lines.findLastIndex((line) => line.source === source);
    if (index >= 0) this.weight -= weightOf(this.lines.splice(index, 1)[0] as Line);
  }

  /** Moves the lines of one log between those of the others. Each log keeps its own order. */
  mergeByTime(source: Source): void {
    const own = this.lines.filter((line) => line.source === source);
    const others = this.lines.filter((line) => line.source !== source);
    if (!others.length) return;
    const [ownTimes, otherTimes] = [timesOf(own), timesOf(others)];
    const merged: Line[] = [];
    let next = 0;
    for (const [index, line] of others.entries()) {
      while ((ownTimes[next] ?? Number.NaN) < (otherTimes[index] as number))
        merged.push(own[next++] as Line);
      merged.push(line);
    }
    // A search relies on increasing keys.
    this.lines = merged.concat(own.slice(next)).map((line) => ({ ...line, key: ++this.lastKey }));
  }

  remove(isUnwanted: (line: Line) => boolean): void {
    this.lines = this.lines.filter((line) => !isUnwanted(line));
    this.weight = this.lines.reduce((sum, line) => sum + weightOf(line), 0);
  }

  /** Returns whether the buffer still has output that an earlier source has read from a log. */
  hasInherited(source: Source): boolean {
    return this.lines.some((line) => source.inherits(line));
  }

  /** Drops the oldest lines that exceed the limits. */
  trim(): void {
    let count = 0;
    while (this.lines.length - count > LINES_MAX || this.weight > WEIGHT_MAX)
      this.weight -= weightOf(this.lines[count++] as Line);
    this.lines.splice(0, count);
    this.dropped += count;
  }
}

/** One channel of one process. It turns the chunks of that log into lines of the buffer. */
export class Source {
  /** The log position from which to resume. */
  place = { offset: -FIRST_BYTES, file: "" };
  /** The host of the last chunk, or "" before the first one. */
  address = "";
  private decoder = new AnsiDecoder();
  private unfinished = "";
  private open: Line | null = null;
  /** A carriage return has arrived, so further text replaces the open line. */
  private isReturned = false;
  private lastLevel: Level = "";
  private isInTraceback = false;
  private obstacle = "";
  private behindChars = 0;
  /** How much more may arrive of the output that was written before the log was opened. */
  private earlierChars = FIRST_BYTES;

  constructor(
    private readonly buffer: LogBuffer,
    readonly namespec: string,
    readonly channel: string,
    /** The host whose log it reads, or "" to follow the process to wherever it runs. */
    readonly host = "",
  ) {}

  /** Is the same for both channels. */
  get copy(): string {
    return `${this.namespec} ${this.host}`;
  }

  /** Returns whether another source has read a line from the log that this one reads. */
  inherits({ source, address, isNote }: Line): boolean {
    const isSameLog = source.namespec === this.namespec && source.channel === this.channel;
    return source !== this && isSameLog && address === this.host && !isNote;
  }

  apply({ address, text, offset, file, more, gap }: Output): void {
    this.behindChars = more ? this.behindChars + text.length : 0;
    const before = this.address;
    const hasMoved = before !== "" && address !== before;
    const isRotated = this.place.file !== "" && file !== this.place.file && !gap;
    this.address = address;
    if (hasMoved) {
      this.interrupt();
      // Both channels move, and the first one adds the note.
      if (this.buffer.addresses.get(this.copy) !== address)
        this.note(
          `the process has moved from ${before} to ${address}; its last output on ${before} may be missing`,
        );
    } else if (this.obstacle) this.note(`the ${this.channel} log can be read again`);
    if (gap && !hasMoved) {
      this.interrupt();
      this.note("the log was cleared, deleted or rotated; output may be missing");
    }
    if (address !== before) this.buffer.addresses.set(this.copy, address);
    if (!before) this.replaceInherited(text);
    if (!before && offset > FIRST_BYTES) this.note(`earlier output is in the log on ${address}`);
    // The last chunk of a rotated file has the position of the start of the next file.
    if (isRotated && offset) this.note("the log was rotated");
    this.write(text);
    if (isRotated && !offset) this.note("the log was rotated");
    if (text && this.earlierChars > 0) this.buffer.mergeByTime(this);
    this.earlierChars = more ? this.earlierChars - text.length : 0;
    this.place = { offset, file };
    this.obstacle = "";
  }

  /** Lines that were shown before stay if the log no longer has them, and are else read again. */
  private replaceInherited(firstText: string): void {
    const isLost = !firstText && this.buffer.hasInherited(this);
    if (isLost) this.note(`this ${this.channel} log has since been deleted. ${KEEPING_LOGS}`);
    else if (this.host) this.buffer.remove((line) => this.inherits(line));
  }

  /** Whether so much was read without reaching the end that the display is no longer live. */
  get isBehind(): boolean {
    return this.behindChars > BEHIND_CHARS_MAX;
  }

  /** Lets the next stream begin at the end of the log. */
  skip(): void {
    this.interrupt();
    this.note("the program writes too fast to display, so some output was skipped");
    this.place = { offset: -SKIPPED_TO_BYTES, file: "" };
    this.behindChars = 0;
  }

  /** Adds a note on why the log cannot be read, unless it repeats the last one. */
  fail(obstacle: string): void {
    if (obstacle !== this.obstacle)
      this.note(`the ${this.channel} log cannot be read: ${obstacle}`);
    this.obstacle = obstacle;
  }

  /** Forgets the colour and the unfinished escape sequence, because their end may be lost. */
  private interrupt(): void {
    this.decoder = new AnsiDecoder();
    this.unfinished = "";
    this.open = null;
  }

  private write(chunk: string): void {
    const [finished, rest] = splitUnfinished(this.unfinished + chunk);
    this.unfinished = rest;
    const parts = finished.split(/\r?\n/);
    const last = parts.pop();
    for (const part of parts) {
      const line = this.extend(part);
      const text = withoutStamp(line.text);
      this.lastLevel = line.level;
      this.isInTraceback = text.startsWith(TRACEBACK) || (this.isInTraceback && /^\s/.test(text));
      this.open = null;
    }
    if (last) this.open = this.extend(last);
    this.buffer.received += parts.length;
    this.buffer.trim();
  }

  /** Appends a line that consists of the open line, if any, and of `part`. */
  private extend(part: string): Line {
    let { text, truncatedChars, runs } = this.open ?? EMPTY;
    if (this.open) this.buffer.removeLastOf(this);
    const add = (piece: string, style: Style | undefined) => {
      if (this.isReturned) ({ text, truncatedChars, runs } = EMPTY);
      this.isReturned = false;
      const fitting = piece.slice(0, LINE_CHARS_MAX - text.length);
      if (fitting && style !== runs.at(-1)?.style && runs.length < RUNS_MAX)
        runs = runs.concat({ start: text.length, style });
      text += fitting;
      truncatedChars += piece.length - fitting.length;
    };
    for (const [index, version] of part.split("\r").entries()) {
      this.isReturned ||= index > 0;
      this.decoder.decode(version, add);
    }
    // A slice of the chunk would keep all of it in memory. This copies faster than `structuredClone`.
    text = ` ${text}`.slice(1);
    const written = withoutStamp(text);
    const { level, isJson: hasFields } = classify(written, this.lastLevel, this.isInTraceback);
    const isJson = hasFields && written === text;
    const { address } = this;
    const content = { text, runs, truncatedChars, level, isJson, isNote: false };
    return this.buffer.append({ source: this, address, ...content });
  }

  private note(text: string): void {
    this.open = null;
    const address = this.address || this.host;
    this.buffer.append({ source: this, address, ...EMPTY, text, isNote: true });
    this.buffer.trim();
  }
}

export const droppedText = (count: number) =>
  `the viewer is full and has dropped ${pluralize(count, "earlier line")}`;

export const truncatedText = (line: Line) =>
  `truncated: ${pluralize(line.truncatedChars, "more character")}`;

/** Returns lines as a text file that is safe to print in a terminal. */
export function asText(lines: readonly Line[], dropped: number): string {
  const rows = lines.map((line) => {
    const { source, address, text, isNote, truncatedChars } = line;
    const end = truncatedChars ? ` [${truncatedText(line)}]` : "";
    return `${source.namespec} ${address || "-"} ${source.channel} | ${isNote ? `[${text}]` : text}${end}\n`;
  });
  return printable((dropped ? `[${droppedText(dropped)}]\n` : "") + rows.join(""));
}
