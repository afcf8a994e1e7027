// Tests of the logic that needs no browser. The browser tests are in tests/integration/ui/.
import { expect, test } from "vitest";
import {
  type Entry,
  entryOfGap,
  entryOfHistory,
  entryTest,
  foldIncidents,
  isInternal,
  readNewest,
} from "./entries";
import { dateText, worstHealth } from "./format";

const historyEntry = (date_ms: number, why = "") =>
  entryOfHistory({
    date_ms,
    kind: "plan",
    code: "",
    who: "",
    what: "",
    why,
    failure: false,
    address: "",
    count: 1,
    state: "",
    cause: "",
    first_ms: date_ms,
  });

test.each([
  ["a quiet cluster", (n: number) => n * 100_000, 70],
  ["500 events a second", (n: number) => 7_000_000 + 2 * n, 100_000],
  ["a storm an hour ago", (n: number) => 3_600_000 + n, 20_000],
  ["a storm right now", (n: number) => 7_199_000 + Math.floor(n / 20), 20_000],
])("the newest entries of %s are read without a gap", async (_name, dateOf, count) => {
  const all = Array.from({ length: count }, (_, n) => ({ dateMs: dateOf(n) }) as Entry);
  let readings = 0;
  const read = async (sinceMs: number, untilMs: number) => {
    readings++;
    const found = all.filter(({ dateMs }) => sinceMs <= dateMs && dateMs <= untilMs);
    return {
      entries: found.slice(0, 4000),
      isComplete: found.length < 4000,
      isFull: found.length >= 4000,
    };
  };
  const { entries, completeMs } = await readNewest(read, 0, 7_200_000, 10_000);
  expect(entries.length).toBeGreaterThan(0);
  expect(entries.map((each) => each.dateMs).join()).toBe(
    all
      .map((each) => each.dateMs)
      .filter((dateMs) => dateMs >= completeMs)
      .join(),
  );
  expect(readings).toBeLessThan(40);
});

test("a filter matches whole names, and never hides a gap", () => {
  const passes = entryTest({ process: "shop:web_1" });
  expect(passes(historyEntry(0, "failed: shop:web_1: no address fits"))).toBe(true);
  expect(passes(historyEntry(0, "shop:web_10 failed"))).toBe(false);
  expect(passes(entryOfGap({ header: "event", from: 1, to: 2 }, 0))).toBe(true);
});

test("an out-of-range timestamp is formatted as 'no date'", () => {
  expect(dateText(2 ** 53 * 1000, false)).toBe("no date");
});

test("the worst health is shown, and WAITING only next to RUNNING", () => {
  const names = { application_name: "shop", process_name: "web", address: "a", reason: "" };
  const waiting = { ...names, statecode: 1, statename: "WAITING" };
  const ready = { ...names, statecode: 2, statename: "READY" };
  const late = { ...names, statecode: 3, statename: "LATE" };
  expect(worstHealth("RUNNING", [ready, waiting])).toBe(waiting);
  expect(worstHealth("RUNNING", [waiting, late, ready])).toBe(late);
  expect(worstHealth("STARTING", [ready, waiting])).toBeUndefined();
});

test("the agent's events are hidden unless it has crashed", () => {
  const event = { ...historyEntry(1), kind: "event", who: "supvisors:supvisors" };
  expect(isInternal({ ...event, cause: "automatic" })).toBe(true);
  expect(isInternal({ ...event, cause: "crash" })).toBe(false);
});

test("an incident replaces its entries, and all other entries keep their rows", () => {
  const [last, other, first] = [historyEntry(3), historyEntry(2), historyEntry(1)];
  const texts = { id: "1", date_ms: 1, who: "", what: "", why: "", failure: true, names: [] };
  const incidents = [
    { ...texts, kind: "loss", entries: [first.key, last.key] },
    { ...texts, kind: "other", entries: [other.key] },
  ];
  const rows = foldIncidents([last, other, first], incidents);
  expect(rows.map((row) => row.details ?? row)).toEqual([other, [last, first]]);
});
