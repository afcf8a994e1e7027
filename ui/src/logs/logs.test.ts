// Tests of the log viewer's logic. The browser tests are in tests/integration/ui/test_texts.py.
import { expect, test } from "vitest";
import { coloursOf, contrast } from "./ansi";
import {
  asText,
  LINE_CHARS_MAX,
  LINES_MAX,
  LogBuffer,
  RUNS_MAX,
  Source,
  WEIGHT_MAX,
} from "./buffer";
import { displayedText } from "./display";
import { divide, findMatches, patternOf } from "./matches";
import { expand, parseSelection } from "./selection";
import { classify, jsonTokens, timestampOf } from "./structure";

const piece = (text: string, offset = 1, file = "1@a", gap = false) => ({
  address: file.slice(2),
  text,
  offset,
  file,
  more: false,
  gap,
});

function logs(...chunks: string[]) {
  const buffer = new LogBuffer();
  const out = new Source(buffer, "shop:db", "stdout");
  const err = new Source(buffer, "shop:db", "stderr");
  for (const chunk of chunks) out.apply(piece(chunk));
  return { buffer, out, err, texts: () => buffer.lines.map((line) => line.text) };
}

test("joins a line across chunks, and notes a rotation after the rest of the old file", () => {
  const { out, texts } = logs("o");
  for (const each of [piece("ne\r\n\ntwo\n", 0, "2@a"), piece("three", 5, "2@a")]) out.apply(each);
  expect(texts()).toEqual(["one", "", "two", "the log was rotated", "three"]);
});

test("colours and text do not depend on where a chunk ends", () => {
  const text =
    "a\x1b[1;31mb\r\nc\x1b[2K\x1b]8;;http://x\x1b\\d\x1b]8;;\x07\x1b(B\x1b[0me\x1b[38;5;21mf\n";
  for (let cut = 0; cut < text.length; cut++) {
    const { lines } = logs(text.slice(0, cut), text.slice(cut)).buffer;
    const runs = lines.map((line) => line.runs.map(({ start, style }) => `${start} ${style?.fg}`));
    expect(lines.map((line) => line.text)).toEqual(["ab", "cdef"]);
    expect(runs).toEqual([["1 187, 0, 0"], ["0 187, 0, 0", "2 undefined", "3 0, 0, 255"]]);
  }
});

test("a later change of style does not affect earlier text", () => {
  const { lines } = logs("\x1b[31ma\x1b[1mb\x1b[22mc\n").buffer;
  expect(lines[0]?.runs.map(({ style }) => style?.decorations)).toEqual([[], ["bold"], []]);
});

test.each([
  "38",
  "38;5",
  "38;5;999",
  "48;5;256",
  "38;2;1",
  "38;2;999;0;0",
  "7",
  ";",
  "9".repeat(64),
])("the malformed or unusual colour %s gives a valid colour or none", (code) => {
  const [line] = logs(`\x1b[4m\x1b[${code}mx\n`).buffer.lines;
  expect(line?.text).toBe("x");
  for (const { style } of line?.runs ?? [])
    expect(JSON.stringify(style ? coloursOf(style) : {})).not.toMatch(/NaN|undefined|\d{4}|999/);
});

test("an unterminated escape sequence hides no output", () => {
  expect(logs("\x1b]0;one\n", "\x1b[\ntwo\n").texts()).toEqual(["\x1b]0;one", "\x1b[", "two"]);
});

test("a huge line is bounded, and the reset at its end still applies", () => {
  const { buffer } = logs(...Array(4).fill("\x1b[31mx\x1b[32my".repeat(1000)), "\x1b[m\nnext");
  const [huge, next] = buffer.lines;
  expect([huge?.text.length, huge?.truncatedChars]).toEqual([
    LINE_CHARS_MAX,
    8000 - LINE_CHARS_MAX,
  ]);
  expect([huge?.runs.length, next?.runs.length]).toEqual([RUNS_MAX, 0]);
});

test("the buffer drops and counts its oldest lines when they are too many or too long", () => {
  const many = logs("x\n".repeat(LINES_MAX + 3)).buffer;
  expect([many.lines.length, many.dropped]).toEqual([LINES_MAX, 3]);
  const long = logs(`${"x".repeat(4000)}\n`.repeat(WEIGHT_MAX / 4000 + 2)).buffer;
  expect(long.dropped).toBe(2);
});

test("merged logs keep their own unfinished lines and colours", () => {
  const { buffer, out, err, texts } = logs("\x1b[31mhal");
  err.apply(piece("plain\n"));
  out.apply(piece("f\n"));
  expect(texts()).toEqual(["plain", "half"]);
  expect(buffer.lines.map((line) => line.runs.length)).toEqual([0, 1]);
  buffer.remove((line) => line.source === out);
  expect(texts()).toEqual(["plain"]);
});

test("a failover is noted once for both channels, and resets the colour", () => {
  const { buffer, out, err, texts } = logs("\x1b[31mold");
  err.apply(piece(""));
  err.apply(piece("", 0, "3@b", true));
  out.apply(piece("new\n", 4, "2@b", true));
  expect(texts()).toEqual([
    "old",
    "the process has moved from a to b; its last output on a may be missing",
    "new",
  ]);
  expect(buffer.lines.at(-1)).toMatchObject({ address: "b", runs: [] });
});

test("a download has the sources and the notes, and no control characters", () => {
  const { buffer, out } = logs("\x1b[31ma\x1bc\u202e\n");
  out.fail("gone");
  expect(asText(buffer.lines, 2).split("\n")).toEqual([
    "[the viewer is full and has dropped 2 earlier lines]",
    "shop:db a stdout | a␛c‹U+202E›",
    "shop:db a stdout | [the stdout log cannot be read: gone]",
    "",
  ]);
});

test("every colour is readable in both themes and on every background", () => {
  const steps = [0, 85, 128, 187, 255];
  const all = steps.flatMap((r) => steps.flatMap((g) => steps.map((b) => [r, g, b])));
  const shown = (fg: number[], bg?: number[]) =>
    coloursOf({ fg: `${fg}`, bg: bg ? `${bg}` : null, decorations: [] })
      .color?.match(/\d+/g)
      ?.map(Number) ?? [];
  const contrasts = all.flatMap((fg) => [
    contrast(shown(fg).slice(0, 3), [0xfd, 0xe9, 0xe9]),
    contrast(shown(fg).slice(3), [0x21, 0x2a, 0x4a]),
    ...all.map((bg) => contrast(shown(fg, bg), bg)),
  ]);
  expect(Math.min(...contrasts)).toBeGreaterThanOrEqual(4.5);
});

test.each([
  ["2026-01-01 12:00:00,123 WARN disk is full", "warning"],
  ["2026/01/01 [error] 7#7: refused", "error"],
  ["time=1 level=debug msg=x", "debug"],
  ["INFO no ERROR here", "info"],
  ["found no error in INFORMATION", ""],
  ['{"msg":"ERROR","level":"Info"}', "info"],
  ['{"level":50}', "error"],
  ['{"level":{"toString":1}}', ""],
  ["    at main.js:1", "warning"],
])("the level of %s is '%s'", (text, level) => {
  expect(classify(text, "warning").level).toBe(level);
});

test("a JSON line is formatted as pairs, with exact numbers", () => {
  const text = '{"id": 12345678901234567890, "a\\"":"x,\\"y\\":","in":{"b":[1,{}]}}';
  const shown = jsonTokens(text).map(
    ({ start, replacement }, index, all) => replacement ?? text.slice(start, all[index + 1]?.start),
  );
  expect(shown.join("")).toBe('id=12345678901234567890  a\\"="x,\\"y\\":"  in={"b":[1,{}]}');
  expect([text, "{broken}"].map((each) => classify(each, "").isJson)).toEqual([true, false]);
});

test("a text search is literal, and a match may span several colours", () => {
  expect(findMatches(patternOf("a.", false), "ab A. a.")).toEqual([3, 5, 6, 8]);
  expect(findMatches(patternOf("^", true), "ab")).toEqual([]);
  expect(findMatches(patternOf("c", true), "ab")).toBeNull();
  expect([divide("abcd", 0, 2, [1, 3]), divide("abcd", 2, 4, [1, 3])]).toEqual([
    ["a", "b", ""],
    ["", "c", "d"],
  ]);
});

test("a selection may contain wildcards, and names with commas", () => {
  const names = ["a,b:c", "web:one", "web:two", "web2:one"];
  const entries = parseSelection("web:two,a,b:c,,gone:x,web:*", (name) => names.includes(name));
  expect(expand(entries, names)).toEqual(["web:two", "a,b:c", "gone:x", "web:one"]);
});

test.each([
  ["ERROR request failed", "error"],
  ["WARNING retrying", "warning"],
  ["starting", "error"],
  ["INFO listening", "error"],
  ["DEBUG polling", "error"],
])("a traceback after '%s' has the level %s", (first, level) => {
  const traceback = 'Traceback (most recent call last):\n  File "a.py"\n    if DEBUG:\n';
  const chained = "\nDuring handling of the above exception, another exception occurred:\n\n";
  const text = `${first}\n${traceback}KeyError: 'INFO'\n${chained}${traceback}db.Gone\nnext\n`;
  const levels = logs(text).buffer.lines.map((line) => line.level);
  expect(levels.slice(1)).toEqual([...Array(11).fill(level), ""]);
});

test("the time of log_timestamps hides neither a traceback nor a level", () => {
  const written = ["Traceback (most recent call last):", "  line", "KeyError", '{"level":40}', "x"];
  const text = written.map((line) => `2027-01-09T02:30:00.123Z ${line}\n`).join("");
  const levels = logs(text).buffer.lines.map((line) => line.level);
  expect(levels).toEqual(["error", "error", "error", "warning", ""]);
});

test("a carriage return replaces the line, wherever a chunk ends", () => {
  const text = "\x1b[31m10 %\r50 %\r\x1b[Kdone\r\r\nnext\n";
  for (let cut = 0; cut < text.length; cut++) {
    const { buffer, texts } = logs(text.slice(0, cut), text.slice(cut));
    expect(texts()).toEqual(["done", "next"]);
    expect(buffer.lines[0]?.runs).toMatchObject([{ start: 0, style: { fg: "187, 0, 0" } }]);
  }
});

test("earlier output is merged by time, and a traceback stays with its line", () => {
  const { buffer, out, err, texts } = logs("cut\n12:00:01 a\n12:00:03 c\n  more\n12:00:05 op");
  err.apply({ ...piece("12:00:00 first\n12:00:02 b\nTraceback\n"), more: true });
  err.apply(piece("KeyError\n12:00:04 d\n"));
  out.apply(piece("en\n"));
  err.apply(piece("11:00:00 live\n"));
  const words = texts().map((text) => text.split(" ").at(-1));
  expect(words.join(" ")).toBe("first cut a b Traceback KeyError c more d open live");
  const keys = buffer.lines.map((line) => line.key);
  expect(keys).toEqual(keys.toSorted((a, b) => a - b));
});

test("merging never reorders the lines of one log, or a log without timestamps", () => {
  const { buffer, err, texts } = logs("12:00:05 a\n12:00:01 b\n");
  err.apply(piece("x\ny\n"));
  new Source(buffer, "shop:web", "stdout").apply(piece("12:00:03 c\n12:00:09 d\n"));
  expect(texts()).toEqual(["12:00:03 c", "12:00:05 a", "12:00:01 b", "x", "y", "12:00:09 d"]);
});

test.each([
  ["2026-01-31T12:00:00.25Z up", "2026-01-31T12:00:00.250Z"],
  ["INFO [2026-01-31 12:00:00,250] up since 2020-01-01 00:00:00", "2026-01-31T12:00:00.250"],
  ["2026/01/31 12:00:00 +0100 up", "2026-01-31T11:00:00Z"],
  ["2026-01-31 12:00:00.250 UTC [7] LOG: up", "2026-01-31T12:00:00.250Z"],
  ['{"due": "2020-01-01 00:00:00", "time": "2026-01-31T12:00:00Z"}', "2026-01-31T12:00:00Z"],
  ['{"ts": 1769860800.25}', "2026-01-31T12:00:00.250Z"],
  ['{"time": 1769860800250}', "2026-01-31T12:00:00.250Z"],
  ["[23:59:00] before midnight", "2026-01-31T23:59:00"],
  ["00:01:00 after midnight", "2026-02-01T00:01:00"],
  ['  due = "2026-01-31 12:00:00"', "none"],
  ["took 00:00:05", "none"],
  ["2026-13-45 99:00:00", "none"],
])("the timestamp of '%s' is %s", (text, expected) => {
  expect(timestampOf(text, Date.parse("2026-02-01T00:05:00"))).toBe(Date.parse(expected));
});

test.each([
  ["Node.js", "TypeError [ERR_X]: bad\n    at INFO (a.js:1:2) {\n  code: 1\n}"],
  ["Node.js", "Error: refused\n    at main (a.js:1:2)"],
  ["Java", 'Exception in thread "main" a.B: c\n\tat A.b(A.java:1)\nCaused by: c.D\n\t... 2 more'],
  ["Java", "java.io.IOException\n\tat A.b(A.java:1)"],
  [
    "PHP",
    "[09-Jan-2027 08:00:00 UTC] PHP Fatal error:  Uncaught X\nStack trace:\n#0 {main}\n  thrown",
  ],
  ["glog", "E0109 08:00:00.123456  17 main.cc:9] lost"],
  ["glog", "F20270109 08:00:00.1 17 a.cc:9] x\n*** Check failure stack trace: ***\n    @ 0x1 main"],
  ["Go", "panic: nil map\n\ngoroutine 1 [running]:\nmain.main()\n\t/a/main.go:5 +0x1d"],
])("an error of %s has that level together with its stack trace", (_, text) => {
  const levels = logs(`INFO up\n${text}\nlistening\n`).buffer.lines.map((line) => line.level);
  expect(levels).toEqual(["info", ...text.split("\n").map(() => "error"), ""]);
});

test("a search sees a JSON line as it is displayed", () => {
  const texts = logs('{"user": "eve", "n": 1}\n').buffer.lines.flatMap((line) => [
    displayedText(line, true),
    displayedText(line, false),
  ]);
  expect(texts).toEqual(['user="eve"  n=1', '{"user": "eve", "n": 1}']);
});

test.each([
  ["", ["old", expect.stringContaining("has since been deleted")]],
  ["old\nmore\n", ["old", "more"]],
])("the lines of a former host stay only if its log has lost them", (log, expected) => {
  const { buffer, texts } = logs("old\n");
  new Source(buffer, "shop:db", "stdout", "a").apply(piece(log));
  expect(texts()).toEqual(expected);
});
