// The entries have no messages, because the grouping must not depend on them. Times are in seconds.
import { expect, test, vi } from "vitest";
import type { Entry } from "./entries";
import { groupIncidents, isInternal } from "./incidents";

function entry(at: number, kind: string, who: string, fields: Partial<Entry> = {}): Entry {
  return {
    key: `${at} ${who}`,
    dateMs: 1000 * at,
    kind,
    who,
    what: "",
    host: "",
    why: "",
    ...fields,
  };
}
const host = (at: number, who: string, state: string, cause = "inactive") =>
  entry(at, "address", who, { code: "host_state_changed", state, cause, firstMs: 1000 * (at - 3) });
const lost = (at: number, who: string, address = "beta") =>
  entry(at, "process", who, { state: "FATAL", cause: "host_lost", address });
/** The host's clock is far behind. */
const event = (
  at: number,
  state: string,
  host: string,
  cause: string,
  address = "",
  who = "shop:db",
) => entry(at, "event", who, { state, host, cause, address, hostDateMs: 1 });
const outage = (from: number, to: number) =>
  entry(to, "outage", "shop", { code: "outage_ended", firstMs: 1000 * from });
const intent = (at: number, who: string, state: string) =>
  entry(at, "operator", who, { code: "intent_received", state });
const crashes = (from: number, to: number, count: number) =>
  entry(to, "crash", "shop:db", {
    code: "process_crashed",
    what: "crashed",
    address: "beta",
    count,
    firstMs: 1000 * from,
  });

/** Returns the summaries, and the kinds of the entries that were not grouped, the oldest first. */
function story(entries: Entry[], shop = "Healthy", endsNow = true): string[] {
  const sorted = entries.toSorted((a, b) => a.dateMs - b.dateMs).reverse();
  const rows = groupIncidents(sorted, { endsNow, health: { shop } }).reverse();
  expect(rows.flatMap((row) => row.details ?? row)).toHaveLength(entries.length);
  return rows.map(({ details, who, what, why, kind }) =>
    details ? `${who} ${what}${why && ` (${why})`}`.replace("\u00a0", " ") : kind,
  );
}

const LOSS = [host(10, "beta", "SILENT"), lost(10, "shop:db")];
const MOVE = event(11, "RUNNING", "gamma", "host_lost", "beta");
const MOVED = "beta stopped responding; shop moved to gamma";

test("an outage is counted from the last heartbeat, and rounded up", () => {
  expect(story([...LOSS, MOVE, outage(10, 11.51)])).toEqual([`${MOVED}; down for up to 4.6 s`]);
});

test("an application that replicas kept up has no downtime", () => {
  expect(story([...LOSS, MOVE], "Degraded")).toEqual([MOVED]);
});

test("an open incident has no duration, and a starting process has not moved", () => {
  expect(story([...LOSS, { ...MOVE, state: "STARTING" }], "Down")).toEqual([
    "beta stopped responding; shop is down now (not moved: shop:db)",
  ]);
});

test("processes are named if only a part of an application has moved", () => {
  expect(story([...LOSS, lost(10, "shop:web"), MOVE])).toEqual([
    "beta stopped responding; shop:db moved to gamma (not moved: shop:web)",
  ]);
});

test("nothing is concluded from missing entries", () => {
  expect(story([...LOSS, entry(11, "gap", "gap")])).toEqual(["beta stopped responding", "gap"]);
  expect(story(LOSS, "Down", false)).toEqual(["beta stopped responding"]);
  const rest = [lost(10, "shop:db"), MOVE, outage(10, 12)];
  expect(story(rest)).toEqual(["process", "event", "outage"]);
  expect(story([entry(10, "loss", "beta", { code: "host_lost" }), ...rest])).toEqual([
    "beta was declared lost; shop moved to gamma",
  ]);
});

test("overlapping losses keep their own moves, and share the whole outage", () => {
  const second = [
    host(10.5, "delta", "SILENT"),
    lost(10.5, "shop:web", "delta"),
    event(12, "RUNNING", "alpha", "host_lost", "delta", "shop:web"),
  ];
  expect(story([...LOSS, MOVE, ...second, outage(10, 12)])).toEqual([
    `${MOVED}; down for up to 5.0 s`,
    "delta stopped responding; shop moved to alpha; down for up to 5.0 s",
  ]);
});

test("an operator's stop is neither a recovery nor a part of an earlier incident", () => {
  expect(story([...LOSS, intent(20, "shop:db", "stopped"), outage(10, 20)])).toEqual([
    "beta stopped responding (not moved: shop:db)",
    "operator",
  ]);
  const stopped = [...LOSS, MOVE, event(30, "STOPPING", "gamma", "operator")];
  expect(story(stopped, "Down")).toEqual([MOVED, "event"]);
  expect(story([...stopped, outage(30, 40)])).toEqual([MOVED, "event", "outage"]);
});

test("the return of a host ends its incident", () => {
  const back = [host(20, "beta", "RUNNING", "checked"), event(21, "RUNNING", "beta", "automatic")];
  expect(story([...LOSS, ...back, outage(10, 21), host(30, "beta", "SILENT")])).toEqual([
    "beta stopped responding; shop down for up to 14.0 s (not moved: shop:db)",
    "beta is back (started: shop:db)",
    "beta stopped responding",
  ]);
});

test("a drain and a shutdown are not losses", () => {
  const drain = [
    intent(10, "beta", "drained"),
    event(10, "STOPPED", "beta", "operator"),
    { ...MOVE, cause: "operator" },
  ];
  expect(story([...drain, host(20, "beta", "SILENT", "left")])).toEqual([
    "beta was drained; shop moved to gamma",
    "beta was shut down",
  ]);
});

test("a crash loop is one row, which does not report a restart as its end", () => {
  const cycle = (at: number) => [
    event(at, "EXITED", "beta", "crash"),
    event(at, "STARTING", "beta", "recovery"),
    event(at + 1, "RUNNING", "beta", "recovery"),
    outage(at, at + 1),
  ];
  expect(story([crashes(10, 10, 1), ...cycle(10)])).toEqual([
    "shop:db crashed; restarted; shop down for about 1.0 s",
  ]);
  expect(story([crashes(10, 30, 3), ...[10, 20, 30].flatMap(cycle)])).toEqual([
    "shop:db crashed in 20 s",
  ]);
});

test("the agent's events are hidden unless it has crashed", () => {
  const events = ["automatic", "crash"].map((cause) =>
    event(1, "", "beta", cause, "", "supvisors:supvisors"),
  );
  expect(events.map(isInternal)).toEqual([true, false]);
});

test("a later move of a process that survived a partition is not a result of the partition", () => {
  const back = host(20, "beta", "RUNNING", "checked");
  expect(story([...LOSS, back, event(3600, "RUNNING", "gamma", "operator", "beta")])).toEqual([
    "beta stopped responding (not moved: shop:db)",
    "beta is back",
    "event",
  ]);
  expect(story([...LOSS, back, { ...MOVE, dateMs: 30_000 }])).toEqual([MOVED, "beta is back"]);
});

test("the time between the outages of a drain is not downtime", () => {
  const move = (at: number, who: string) => [
    event(at, "STOPPED", "beta", "operator", "", who),
    event(at + 1, "RUNNING", "gamma", "operator", "beta", who),
    outage(at, at + 1),
  ];
  expect(
    story([intent(10, "beta", "drained"), ...move(10, "shop:db"), ...move(70, "shop:web")]),
  ).toEqual(["beta was drained; shop moved to gamma; down several times"]);
});

test("the work grows linearly with the number of hosts that share an outage", () => {
  const reads = (count: number) => {
    const names = Array.from({ length: count }, (_, index) => `host${index}`);
    const losses = names.flatMap((name) => [host(10, name, "SILENT"), lost(10, "shop:db", name)]);
    const get = vi.spyOn(Map.prototype, "get");
    groupIncidents([outage(10, 12), ...losses], { endsNow: true, health: {} });
    const calls = get.mock.calls.length;
    get.mockRestore();
    return calls;
  };
  expect(reads(400)).toBeLessThan(5 * reads(100));
});
