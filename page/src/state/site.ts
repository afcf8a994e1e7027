// The mirror of the site. Every connection begins with a snapshot, so nothing old survives a cut.
import { batch, computed, effect, signal, untracked } from "@preact/signals";
import { caller, confirmedMs, follow, phase, siteNowMs, tickMs } from "../door/socket";
import type {
  AddressBody,
  ApplicationBody,
  Board,
  Message,
  ProcessStatus,
  Snapshot,
} from "../door/types";
import { type Entry, entryOfEvent, entryOfGap } from "./entries";
import { Table } from "./table";

/** Rows show a change at once. Counts, filters and orders follow within this time. */
const SETTLE_MS = 250;
const QUIET_MS = 3000;
const RECENT_MAX = 1000;

const NO_BOARD: Board = {
  address: "",
  agent: false,
  stream: "",
  master: "",
  quorum: true,
  rules: "",
  plans: [],
  intents: [],
  conflicts: [],
  fenced: [],
  absent: [],
  warnings: [],
};

export const hosts = new Table<AddressBody>();
export const applications = new Table<ApplicationBody>();
export const processes = new Table<ProcessStatus>();
export const siteState = signal("UNKNOWN");
export const board = signal(NO_BOARD);
/** Rises after changes of statuses; readers of `Table.peek` depend on it. */
export const revision = signal(0);
/** The last live events, for a site that keeps no journal. */
export const recentEntries: Entry[] = [];
/** Each of these gets every batch of live events. */
export const entryListeners = new Set<(entries: Entry[]) => void>();
/** Why the door gives no stream although it answers, else "". */
export const streamProblem = signal("");
/** One line about the page itself, until the reader closes it or follows a link. */
export const notice = signal<{ text: string; atMs: number } | null>(null);
/** The last moment at which all was known to be true, on the clock of the browser. */
export const freshMs = signal(0);

/** When the last status came, and how old it was. A starved door answers pings, and tells old news. */
export const lastStatus = { atMs: 0, lagMs: 0 };

const hasSnapshot = signal(false);
/** Of the agent. A new one may have fewer addresses, which only a snapshot tells. */
const restarts = signal(0);

/** The agent is heard, so questions and orders can reach it. */
export const isJoined = computed(() => hasSnapshot.value && board.value.agent);
export const seenBy = computed(() => board.value.address);
export const master = computed(() => board.value.master);
export const rulesDigest = computed(() => board.value.rules);

export const freshness = computed(() => {
  if (phase.value !== "open") return phase.value;
  if (!isJoined.value) return hasSnapshot.value || streamProblem.value ? "no agent" : "connecting";
  if (tickMs.value - confirmedMs.value > QUIET_MS) return "quiet";
  return lastStatus.lagMs > QUIET_MS && tickMs.value - lastStatus.atMs < QUIET_MS
    ? "behind"
    : "live";
});

export function tell(text: string): void {
  notice.value = { text, atMs: siteNowMs() };
}

const namespecOf = ({ body }: ProcessStatus) => `${body.application_name}:${body.process_name}`;

let unsettled: Entry[] = [];
let settleTimer = 0;
let lastStream = "";

function settle(): void {
  clearTimeout(settleTimer);
  settleTimer = 0;
  const entries = unsettled;
  unsettled = [];
  recentEntries.push(...entries.slice(-RECENT_MAX));
  recentEntries.splice(0, recentEntries.length - RECENT_MAX);
  batch(() => {
    for (const table of [hosts, applications, processes]) table.settle();
    if (entries.length) for (const listener of entryListeners) listener(entries);
    revision.value++;
  });
}

function takeEvent(entry: Entry): void {
  const before = unsettled.at(-1);
  if (before?.kind === "gap") before.dateMs = Math.min(before.dateMs, entry.dateMs); // it has no date of its own
  unsettled.push(entry);
}

function takeBoard(next: Board): void {
  board.value = next;
  if (!next.agent) return;
  if (lastStream && lastStream !== next.stream) {
    tell(`The agent on ${next.address} was restarted.`);
    restarts.value++;
  }
  lastStream = next.stream;
}

function takeSnapshot(snapshot: Snapshot): void {
  hosts.replace(snapshot.address, (body) => body.address_name);
  applications.replace(snapshot.application, (body) => body.application_name);
  processes.replace(snapshot.process, namespecOf);
  siteState.value = snapshot.supvisors?.statename ?? "UNKNOWN";
  takeBoard(snapshot.board);
  settle();
}

function take({ event, data }: Message): void {
  if (event === "process" || event === "address") {
    lastStatus.atMs = Date.now();
    lastStatus.lagMs = siteNowMs() - data.t;
  }
  switch (event) {
    case "process":
      processes.set(namespecOf(data), data);
      break;
    case "event":
      takeEvent(entryOfEvent(data));
      break;
    case "application":
      applications.set(data.body.application_name, data.body);
      break;
    case "address":
      hosts.set(data.body.address_name, data.body);
      break;
    case "supvisors":
      siteState.value = data.body.statename;
      break;
    case "board":
      takeBoard(data);
      break;
    case "removed":
      if (data.process) processes.set(`${data.application}:${data.process}`, undefined);
      else applications.set(data.application, undefined);
      break;
    case "gap":
      if (data.header === "event") unsettled.push(entryOfGap(data, siteNowMs()));
      break;
    case "snapshot":
      takeSnapshot(data);
      hasSnapshot.value = true;
      streamProblem.value = "";
      break;
    case "error":
    case "end":
      hasSnapshot.value = false;
      streamProblem.value = data.detail ?? "";
      if (event === "end" && data.why === "slow")
        tell("The web UI could not keep up with the events, so it reloaded the cluster state.");
  }
  settleTimer ||= setTimeout(settle, SETTLE_MS);
}

/** Follows the site for as long as the tab lives. */
export function mirrorSite(): void {
  effect(() => {
    void restarts.value;
    hasSnapshot.value = false;
    streamProblem.value = "";
    if (phase.value === "open") return follow(() => ({ watch: { conflate: true } }), take);
    if (phase.value === "locked")
      untracked(() =>
        takeSnapshot({
          supvisors: null,
          board: NO_BOARD,
          address: [],
          application: [],
          process: [],
        }),
      );
  });
  effect(() => {
    if (isJoined.value) freshMs.value = confirmedMs.value;
  });
}

let firstVersion: string | undefined;

/** The door runs another version than when this page was loaded. */
export const isOutdated = computed(() => {
  firstVersion ??= caller.value?.version;
  return firstVersion !== caller.value?.version;
});

/** Clocks that are less apart count as one: the way of a heartbeat looks the same. */
const CLOCKS_APART_MS = 2000;

/** Returns how far the clock of a host is ahead of the clock of the door's host. */
export function clockAheadMs(host = ""): number {
  const { remote_time = 0, local_time = 0 } = hosts.peek(host) ?? {};
  return Math.abs(remote_time - local_time) < CLOCKS_APART_MS ? 0 : remote_time - local_time;
}
