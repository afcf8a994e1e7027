// Recognises the level and the timestamp of a line, and the fields of a JSON line.

/** In ascending order; "" is a line without a level. */
export const LEVELS = ["", "debug", "info", "warning", "error"] as const;
export type Level = (typeof LEVELS)[number];

const NAMES: [Level, string][] = [
  ["debug", "trace debug debg dbg"],
  ["info", "info inf notice"],
  ["warning", "warning warn wrn"],
  ["error", "error erro err severe critical crit alert emerg fatal panic"],
];
const BY_NAME = new Map(
  NAMES.flatMap(([level, names]) => names.split(" ").map((name) => [name, level] as const)),
);
const ANY = [...BY_NAME.keys()].join("|");
/** `ERROR`, `[error]`, `level=error`, `"level":"error"`, or `error:` at the start of the line. */
const LEVEL = new RegExp(
  `\\b(${ANY.toUpperCase()})\\b|(?:\\[|level"?[=:] ?"?)(${ANY})\\b|^(${ANY}|Error|Warning):`,
);
/** The usual first lines of runtimes and libraries that write no such name. */
const FORMATS: [Level, RegExp][] = [
  // PHP
  ["error", /^(\[[^\]]*\] )?(PHP )?(Fatal|Parse|Recoverable fatal) error: /],
  ["warning", /^(\[[^\]]*\] )?PHP (Warning|Deprecated): /],
  // glog and klog
  ["error", /^[EF]\d{4,8} \d\d:\d\d:\d\d\.\d+ /],
  ["warning", /^W\d{4,8} \d\d:\d\d:\d\d\.\d+ /],
  ["info", /^I\d{4,8} \d\d:\d\d:\d\d\.\d+ /],
  // Go and Rust
  ["error", /^(fatal error: |thread '.*' .*panicked at )/],
];
/** The first line of a stack trace of Node.js or Java, such as `TypeError [ERR_X]: text`. */
const EXCEPTION =
  /^(Exception in thread |(Uncaught )?([\w$]+\.)*[\w$]*(Error|Exception)( \[\w+\])?(: |$))/;
const LEVEL_CHARS_MAX = 120;
/** The first line of a Python traceback. Indented lines follow, and then the exception. */
export const TRACEBACK = "Traceback (most recent call last):";
/** Empty and indented lines, and the unindented parts of stack traces. */
const CONTINUATION = new RegExp(
  [
    "^($|\\s|[}\\]]$",
    "During handling of the above|The above exception was", // Python
    "Caused by: ", // Java
    "(\\[[^\\]]*\\] )?(PHP )?Stack trace:|#\\d+ |(\\[[^\\]]*\\] )?PHP +\\d+\\. ", // PHP
    "\\*\\*\\* .* stack trace: ", // glog
    "goroutine \\d+ \\[|created by |[\\w./-]+\\.[\\w.()*]+\\(.*\\)$)", // Go
  ].join("|"),
);

/** The beginning of each line with `log_timestamps`. */
const STAMP = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z /;

/** Returns a line as its program has written it. */
export const withoutStamp = (text: string): string => text.replace(STAMP, "");

function parseObject(text: string): Record<string, unknown> | undefined {
  if (!text.startsWith("{") || !text.endsWith("}")) return;
  try {
    return JSON.parse(text);
  } catch {
    return;
  }
}

/** Returns a line's level. A stack trace is an error, unless it was logged with a warning. */
export function classify(
  text: string,
  before: Level,
  isInTraceback = false,
): { level: Level; isJson: boolean } {
  if (isInTraceback || text.startsWith(TRACEBACK) || EXCEPTION.test(text.slice(0, LEVEL_CHARS_MAX)))
    return { level: before === "warning" ? before : "error", isJson: false };
  const fields = parseObject(text);
  if (fields) {
    const name = fields.level ?? fields.severity ?? fields.levelname ?? fields["log.level"];
    // pino and Bunyan use numbers: 20 is debug and 50 is error.
    const level =
      typeof name === "number"
        ? LEVELS[Math.max(1, Math.min(4, Math.floor(name / 10) - 1))]
        : BY_NAME.get(typeof name === "string" ? name.toLowerCase() : "");
    return { level: level ?? "", isJson: true };
  }
  const start = text.slice(0, LEVEL_CHARS_MAX);
  const [known] = FORMATS.find(([, pattern]) => pattern.test(start)) ?? [];
  if (known) return { level: known, isJson: false };
  // A frame may name a constant such as ERROR or INFO.
  if (/^\s+at /.test(start)) return { level: before, isJson: false };
  const [, upper, marked, leading] = LEVEL.exec(start) ?? [];
  const level = BY_NAME.get((upper ?? marked ?? leading ?? "").toLowerCase());
  return { level: level ?? (CONTINUATION.test(text) ? before : ""), isJson: false };
}

const TIME = String.raw`(\d\d:\d\d:\d\d)(?:[.,](\d+))?`;
/** `2026-01-31T12:00:00.123Z` or `2026/01/31 12:00:00`, near the start of an unindented line. */
const DATED = new RegExp(
  String.raw`^(?:\S.{0,39}?)??(\d{4}[-/]\d\d[-/]\d\d)[T ]${TIME} ?(Z\b|UTC|[+-]\d\d:?\d\d)?`,
);
const UNDATED = new RegExp(String.raw`^\[?${TIME}`);
const DAY_MS = 86_400_000;

/**
 * Returns a line's timestamp in POSIX ms, or NaN if it has none. A timestamp without a zone is in
 * the browser's zone. One without a date is on the day that puts it closest to `nowMs`.
 */
export function timestampOf(text: string, nowMs: number): number {
  const fields = parseObject(text);
  const value = fields
    ? (fields.time ?? fields.timestamp ?? fields.ts ?? fields["@timestamp"])
    : text;
  // pino writes milliseconds, and zap writes seconds.
  if (typeof value === "number") return value < 1e11 ? value * 1000 : value;
  if (typeof value !== "string") return Number.NaN;
  const fractionMs = (digits = "") => 1000 * Number(`0.${digits}`);
  const [, date, time, fraction, zone = ""] = DATED.exec(value) ?? [];
  if (date) {
    const offset = zone.replace("UTC", "Z").replace(/(\d\d)(\d\d)/, "$1:$2");
    return Date.parse(`${date.replaceAll("/", "-")}T${time}${offset}`) + fractionMs(fraction);
  }
  const [, clock, digits] = UNDATED.exec(value) ?? [];
  if (!clock) return Number.NaN;
  const todayMs = Date.parse(`${new Date(nowMs).toDateString()} ${clock}`) + fractionMs(digits);
  return todayMs + DAY_MS * Math.round((nowMs - todayMs) / DAY_MS);
}

/** A part of a JSON line, from `start` until the next token. */
export interface Token {
  start: number;
  kind: "key" | "string" | "literal" | "punctuation";
  /** Displayed in place of the part. */
  replacement?: string;
}

const TOKEN = /"(?:[^"\\]|\\.)*"|\s*[{}[\]:,]\s*|[^\s"{}[\]:,]+/gs;
const OUTERMOST: Record<string, string> = { "{": "", "}": "", ":": "=", ",": "  " };

/**
 * Formats a valid JSON object as `key=value` pairs. It works on the text and not on the parsed
 * value, so that large numbers stay exact.
 */
export function jsonTokens(text: string): Token[] {
  const parts = [...text.matchAll(TOKEN)];
  let depth = 0;
  return parts.flatMap(({ 0: part, index: start }, index): Token[] => {
    const sign = part.trim();
    if (sign === "{" || sign === "[") depth++;
    const isOutermost = depth === 1;
    if (sign === "}" || sign === "]") depth--;
    if (/^[{}[\]:,]/.test(sign))
      return [
        { start, kind: "punctuation", replacement: isOutermost ? OUTERMOST[sign] : undefined },
      ];
    if (parts[index + 1]?.[0].trim() !== ":")
      return [{ start, kind: part.startsWith('"') ? "string" : "literal" }];
    if (!isOutermost) return [{ start, kind: "key" }];
    return [
      { start, kind: "punctuation", replacement: "" },
      { start: start + 1, kind: "key" },
      { start: start + part.length - 1, kind: "punctuation", replacement: "" },
    ];
  });
}
