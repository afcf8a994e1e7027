// The UI's copy of the cluster state. Every connection starts with a snapshot that replaces it.
import { batch, computed, effect, signal, untracked } from "@preact/signals";
import { caller, confirmedMs, follow, phase, serverNowMs, tickMs } from "../api/socket";
import type {
  AddressBody,
  ApplicationBody,
  ClusterSummary,
  HealthBody,
  Message,
  ProcessStatus,
  Snapshot,
} from "../api/types";
import { type Entry, entryOfEvent, entryOfGap } from "./entries";
import { Table } from "./table";

/** Rows show a change immediately. Counts, filters and sort orders update within this time. */
const SETTLE_MS = 250;
const QUIET_MS = 3000;
const RECENT_MAX = 1000;

const EMPTY_SUMMARY: ClusterSummary = {
  address: "",
  agent: false,
  stream: "",
  master: "",
  quorum: true,
  rules: "",
  plans: [],
  intents: [],
  jobs: [],
  managed: [],
  copies: {},
  application_copies: {},
  conflicts: [],
  fenced: [],
  floating_addresses: {},
  absent: [],
  warnings: [],
  warning_details: [],
  cluster_health: "Down",
  application_health: {},
  problems: [],
};

export const hosts = new Table<AddressBody>();
export const applications = new Table<ApplicationBody>();
export const processes = new Table<ProcessStatus>();
/** The health of each process on its hosts, by namespec. The state NONE is not stored. */
export const health = new Table<HealthBody[]>();
export const clusterState = signal("UNKNOWN");
export const clusterSummary = signal(EMPTY_SUMMARY);
/** Incremented after statuses change. Callers of `Table.peek` depend on it to re-render. */
export const revision = signal(0);
/** The latest live events, for a cluster without a journal. */
export const recentEntries: Entry[] = [];
/** Each of these gets every batch of live events. */
export const entryListeners = new Set<(entries: Entry[]) => void>();
/** Why the server is reachable but provides no stream, or "". */
export const streamProblem = signal("");
/** A message about the UI itself, shown until the user closes it or follows a link. */
export const notice = signal<{ text: string; atMs: number; isSuccess: boolean } | null>(null);
/** The last time at which the data was known to be current, on the browser's clock. */
export const freshMs = signal(0);

/** The arrival time and age of the last status. An overloaded server lags, yet answers pings. */
export const lastStatus = { atMs: 0, lagMs: 0 };

const hasSnapshot = signal(false);
/** Counts agent restarts. Each needs a new snapshot, because hosts may have been removed. */
const restarts = signal(0);

/** Whether the agent is reachable for queries and commands. */
export const isJoined = computed(() => hasSnapshot.value && clusterSummary.value.agent);
export const seenBy = computed(() => clusterSummary.value.address);
export const master = computed(() => clusterSummary.value.master);
export const rulesDigest = computed(() => clusterSummary.value.rules);

export const freshness = computed(() => {
  if (phase.value !== "open") return phase.value;
  if (!isJoined.value) return hasSnapshot.value || streamProblem.value ? "no agent" : "connecting";
  if (tickMs.value - confirmedMs.value > QUIET_MS) return "quiet";
  return lastStatus.lagMs > QUIET_MS && tickMs.value - lastStatus.atMs < QUIET_MS
    ? "behind"
    : "live";
});

/** Shows a message in the header. A message of success fades after a few seconds. */
export function showNotice(text: string, isSuccess = false): void {
  notice.value = { text, atMs: serverNowMs(), isSuccess };
}

export const namespecOf = ({
  body,
}: {
  body: { application_name: string; process_name: string };
}) => `${body.application_name}:${body.process_name}`;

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
    for (const table of [hosts, applications, processes, health]) table.settle();
    if (entries.length) for (const listener of entryListeners) listener(entries);
    revision.value++;
  });
}

function queueEvent(entry: Entry): void {
  const before = unsettled.at(-1);
  if (before?.kind === "gap") before.dateMs = Math.min(before.dateMs, entry.dateMs); // a gap has no timestamp
  unsettled.push(entry);
}

function applySummary(next: ClusterSummary): void {
  clusterSummary.value = next;
  if (!next.agent) return;
  if (lastStream && lastStream !== next.stream) {
    showNotice(`The agent on ${next.address} was restarted.`);
    restarts.value++;
  }
  lastStream = next.stream;
}

function applyHealth(body: HealthBody): void {
  const name = namespecOf({ body });
  const copies = (health.peek(name) ?? []).filter(({ address }) => address !== body.address);
  if (body.statename !== "NONE") copies.push(body);
  if (copies.length || health.peek(name)) health.set(name, copies.length ? copies : undefined);
}

function applySnapshot(snapshot: Snapshot): void {
  hosts.replace(snapshot.address, (body) => body.address_name);
  applications.replace(snapshot.application, (body) => body.application_name);
  processes.replace(snapshot.process, namespecOf);
  health.replace([], String);
  snapshot.health.forEach(applyHealth);
  clusterState.value = snapshot.supvisors?.statename ?? "UNKNOWN";
  applySummary(snapshot.summary);
  settle();
}

function applyMessage({ event, data }: Message): void {
  if (event === "process" || event === "address") {
    lastStatus.atMs = Date.now();
    lastStatus.lagMs = serverNowMs() - data.t;
  }
  switch (event) {
    case "process":
      processes.set(namespecOf(data), data);
      break;
    case "health":
      applyHealth(data.body);
      break;
    case "event":
      queueEvent(entryOfEvent(data));
      break;
    case "application":
      applications.set(data.body.application_name, data.body);
      break;
    case "address":
      hosts.set(data.body.address_name, data.body);
      break;
    case "supvisors":
      clusterState.value = data.body.statename;
      break;
    case "summary":
      applySummary(data);
      break;
    case "removed":
      if (data.process) processes.set(`${data.application}:${data.process}`, undefined);
      else applications.set(data.application, undefined);
      break;
    case "gap":
      if (data.header === "event") unsettled.push(entryOfGap(data, serverNowMs()));
      break;
    case "snapshot":
      applySnapshot(data);
      hasSnapshot.value = true;
      streamProblem.value = "";
      break;
    case "error":
    case "end":
      hasSnapshot.value = false;
      streamProblem.value = data.detail ?? "";
      if (event === "end" && data.why === "slow")
        showNotice(
          "The web UI could not keep up with the events, so it reloaded the cluster state.",
        );
  }
  settleTimer ||= setTimeout(settle, SETTLE_MS);
}

/** Keeps the cluster state up to date for the lifetime of the tab. */
export function mirrorCluster(): void {
  effect(() => {
    void restarts.value;
    hasSnapshot.value = false;
    streamProblem.value = "";
    if (phase.value === "open") return follow(() => ({ watch: { conflate: true } }), applyMessage);
    if (phase.value === "locked")
      untracked(() =>
        applySnapshot({
          supvisors: null,
          summary: EMPTY_SUMMARY,
          address: [],
          application: [],
          process: [],
          health: [],
        }),
      );
  });
  effect(() => {
    if (isJoined.value) freshMs.value = confirmedMs.value;
  });
}

let firstVersion: string | undefined;

/** Whether the server's version has changed since this page was loaded. */
export const isOutdated = computed(() => {
  firstVersion ??= caller.value?.version;
  return firstVersion !== caller.value?.version;
});

/** Smaller clock offsets are ignored, because they look the same as heartbeat latency. */
const CLOCKS_APART_MS = 2000;

/** Returns how far a host's clock is ahead of the server's clock, in ms. */
export function clockAheadMs(host = ""): number {
  const { remote_time = 0, local_time = 0 } = hosts.peek(host) ?? {};
  return Math.abs(remote_time - local_time) < CLOCKS_APART_MS ? 0 : remote_time - local_time;
}
