// CPU and memory of hosts and processes. Hosts are polled only while a table needs their figures.
import { effect, signal } from "@preact/signals";
import { useEffect, useRef } from "preact/hooks";
import { ApiError } from "../api/session";
import { perform, serverNowMs, tickMs } from "../api/socket";
import { hosts, isJoined, processes } from "./cluster";
import { isReachable } from "./copies";
import { repeat } from "./query";

/** How often the hosts of the visible rows are polled, and all others while a table is sorted. */
const VISIBLE_PERIOD_MS = 5000;
const SWEEP_PERIOD_MS = 30_000;
/** An older figure is not shown. It still sorts its row, which is polled less often. */
const SHOWN_AGE_MAX_MS = 20_000;
/** A row is left without figures if it would raise the number of polled hosts above this. */
const VISIBLE_HOSTS_MAX = 48;
/** These allow about 40 queries per second. A host needs half a second for its measurement. */
const QUERIES_PER_STEP = 8;
const MAIN_PENDING_MAX = 24;
/** Next to a panel, the main view may need most of the requests that one connection allows. */
const PANEL_PENDING_MAX = 4;
const STEP_MS = 200;

export interface Usage {
  cpu_percent: number;
  memory_bytes: number;
}

interface Reading<Value> {
  /** When the query was sent, on the server's clock. */
  askedMs: number;
  value?: Value;
  problem?: string;
}

/** The last response of each host to one statistics command. */
export class Meter<Value> {
  private readonly readings = new Map<string, Reading<Value>>();
  private readonly pending = new Set<string>();
  private readonly version = signal(0);

  constructor(private readonly measure: (host: string) => Promise<Value>) {
    // Processes may have restarted unnoticed while there was no connection.
    effect(() => void (isJoined.value || this.readings.clear()));
  }

  /** Returns the last reading of a reachable host, and subscribes the caller to new readings. */
  last(host: string): Reading<Value> | undefined {
    void this.version.value;
    return isReachable(host) ? this.readings.get(host) : undefined;
  }

  /** Like `last`, but returns only a reading that is recent enough to be shown. */
  recent(host: string): Reading<Value> | undefined {
    void tickMs.value;
    const reading = this.last(host);
    return reading && serverNowMs() - reading.askedMs < SHOWN_AGE_MAX_MS ? reading : undefined;
  }

  /** Polls those hosts that are due, the longest waiting first, as far as the limit allows. */
  refresh(names: Iterable<string>, periodMs: number, pendingMax: number): void {
    const askedMs = (host: string) => this.readings.get(host)?.askedMs ?? 0;
    const dueMs = serverNowMs() - periodMs;
    [...names]
      .filter((host) => askedMs(host) < dueMs && !this.pending.has(host) && isReachable(host))
      .sort((a, b) => askedMs(a) - askedMs(b))
      .slice(0, Math.max(0, Math.min(QUERIES_PER_STEP, pendingMax - this.pending.size)))
      .forEach((host) => void this.read(host));
  }

  private async read(host: string): Promise<void> {
    const reading: Reading<Value> = { askedMs: serverNowMs() };
    this.pending.add(host);
    try {
      reading.value = await this.measure(host);
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      reading.problem = error.message;
    } finally {
      this.pending.delete(host);
    }
    if (isJoined.peek()) this.readings.set(host, reading);
    this.version.value++;
  }
}

export const hostMeter = new Meter((name) => perform("get_host_statistics", { name }));

export const processMeter = new Meter(async (name) => {
  const samples = await perform("get_process_statistics", { name });
  return new Map(samples.map((sample) => [sample.namespec, sample]));
});

/**
 * Keeps a meter up to date while the calling component is shown.
 *
 * `visible` returns the hosts of each visible row. With `sweeps`, all other hosts are polled too.
 */
export function useMeter(
  meter: Meter<unknown>,
  visible: () => string[][],
  sweeps: boolean,
  isMain: boolean,
): void {
  const latest = useRef(visible);
  latest.current = visible;
  useEffect(() => {
    const step = async () => {
      if (!isJoined.peek()) return;
      const wanted = new Set<string>();
      for (const row of latest.current()) {
        const more = row.filter((host) => !wanted.has(host));
        if (wanted.size + more.length <= VISIBLE_HOSTS_MAX)
          for (const host of more) wanted.add(host);
      }
      const pendingMax = isMain ? MAIN_PENDING_MAX : PANEL_PENDING_MAX;
      meter.refresh(wanted, VISIBLE_PERIOD_MS, pendingMax);
      if (sweeps) meter.refresh(hosts.names.peek(), SWEEP_PERIOD_MS, pendingMax);
    };
    return repeat(STEP_MS, step, () => {});
  }, [meter, sweeps, isMain]);
}

/** Returns the hosts on which some processes run, or only `host` if it is given. */
export const hostsOf = (names: readonly string[], host?: string) =>
  host ? [host] : [...new Set(names.flatMap((name) => processes.peek(name)?.body.addresses ?? []))];

/**
 * Returns the total usage of the copies of some processes on reachable hosts, or on `host` only.
 *
 * The result is undefined if no copy runs, or if one was not measured since its process last
 * changed. So neither a partial sum nor the figure of an earlier run is ever shown.
 */
export function usageOf(
  names: readonly string[],
  age: "last" | "recent",
  host?: string,
): Usage | undefined {
  let total: Usage | undefined;
  for (const name of names) {
    const process = processes.peek(name);
    for (const address of process?.body.addresses ?? []) {
      if ((host && address !== host) || !isReachable(address)) continue;
      const reading = processMeter[age](address);
      const sample = reading?.value?.get(name);
      if (!reading || !sample || reading.askedMs < (process?.t ?? 0)) return undefined;
      total ??= { cpu_percent: 0, memory_bytes: 0 };
      total.cpu_percent += sample.cpu_percent;
      total.memory_bytes += sample.memory_bytes;
    }
  }
  return total;
}
