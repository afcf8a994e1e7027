// Formats values as text, in the same way as the command line.
import type { ExitFacts, HealthBody } from "../api/types";

const HIDDEN = /[^\P{Cc}\n\t]|[\p{Bidi_Control}\u2028\u2029\u200b\ufeff]/gu;
const CONTROL_PICTURES = 0x2400;

/** Replaces control and bidirectional formatting characters with visible symbols. */
export function printable(text: string): string {
  return text.replace(HIDDEN, (char) => {
    const code = char.charCodeAt(0);
    return code < 0x20
      ? String.fromCharCode(CONTROL_PICTURES + code)
      : `‹U+${code.toString(16).toUpperCase().padStart(4, "0")}›`;
  });
}

/** Compares names in natural order: p9 before p10. */
export const byName = new Intl.Collator("en", { numeric: true }).compare;

export const formatNumber = new Intl.NumberFormat("en").format;

/** Returns "1 host" or "2 hosts". */
export const pluralize = (count: number, one: string, many = `${one}s`) =>
  `${formatNumber(count)} ${count === 1 ? one : many}`;

/** Returns the first names of a list, and how many follow. */
export function formatList(names: readonly string[], most = 4): string {
  return (
    names.slice(0, most).join(", ") +
    (names.length > most ? ` and ${formatNumber(names.length - most)} more` : "")
  );
}

export function formatDuration(durationMs: number): string {
  const seconds = Math.max(0, Math.floor(durationMs / 1000));
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)} min`;
  return seconds < 172_800
    ? `${Math.floor(seconds / 3600)} h`
    : `${Math.floor(seconds / 86_400)} d`;
}

export function size(bytes: number): string {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const value = bytes / 1024 ** power;
  return `${value.toFixed(power && value < 10 ? 1 : 0)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** Returns "2026-01-31 12:00:00", in the user's time zone or in UTC. */
export function dateText(dateMs: number, isUtc: boolean): string {
  const shiftMs = isUtc ? 0 : new Date(dateMs).getTimezoneOffset() * 60_000;
  return new Date(dateMs - shiftMs).toJSON()?.slice(0, 19).replace("T", " ") ?? "no date";
}

/** Returns how the last run ended, "" when none has. */
export function exitText(facts: ExitFacts | null): string {
  if (facts?.signal != null) return `signal ${facts.signal}`;
  return facts?.exit_code != null ? `exit ${facts.exit_code}` : (facts?.spawn_error ?? "");
}

/** The colour and the shape of a state. */
export type Tone = "good" | "busy" | "rest" | "bad" | "unknown";

export const SHAPES: Record<Tone, string> = {
  good: "●",
  busy: "◐",
  rest: "■",
  bad: "✕",
  unknown: "?",
};

const TONES: Record<string, Tone> = {
  RUNNING: "good",
  OPERATION: "good",
  STOPPED: "rest",
  SHUTDOWN: "rest",
  removed: "rest",
  READY: "good",
  FATAL: "bad",
  LATE: "bad",
  UNHEALTHY: "bad",
  SUSPENDED: "bad",
  SILENT: "bad",
  ISOLATED: "bad",
  UNKNOWN: "unknown",
};

export function toneOf(state: string, isExpected = true): Tone {
  if (state === "EXITED") return isExpected ? "rest" : "bad";
  return TONES[state] ?? "busy";
}

/** Returns the health to show next to a process state: the worst one that is not READY. */
export function worstHealth(state: string, copies: HealthBody[] = []): HealthBody | undefined {
  return copies
    .filter(({ statename }) =>
      statename === "WAITING" ? state === "RUNNING" : statename !== "READY",
    )
    .sort((a, b) => b.statecode - a.statecode)[0];
}

/** Supervisor's states of a process, by code. */
export const PROCESS_STATES: Record<number, string> = {
  0: "STOPPED",
  10: "STARTING",
  20: "RUNNING",
  30: "BACKOFF",
  40: "STOPPING",
  100: "EXITED",
  200: "FATAL",
  1000: "UNKNOWN",
};

/** Splits a sentence into possible names and the text between them. */
export const pieces = (sentence: string) => sentence.split(/((?:[\s,;()#']|:(?=\s|$))+)/);

export const OWN = ["supvisors", "supvisors_http", "supvisors_demo"];
export const applicationOf = (name: string) => name.split(":", 1)[0] ?? "";

/** Returns whether an application or a process is part of Supvisors. */
export const isOwn = (name: string) =>
  name.startsWith("supvisors") && OWN.includes(applicationOf(name));
