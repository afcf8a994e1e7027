// Counts the running and the wanted copies of processes, as `supvisors status` does.
import { computed } from "@preact/signals";
import { clusterSummary, hosts, processes } from "./cluster";

export interface Copies {
  running: number;
  /** Undefined if neither the rules nor an operator determine the number. */
  wanted?: number;
}

export const isReachable = (host: string) => hosts.peek(host)?.statename === "RUNNING";

/** The names of the applications that the rules file defines. */
export const managed = computed(() => new Set(clusterSummary.value.managed));

/** The namespecs of the processes of each application. */
export const members = computed(() => {
  const found = new Map<string, string[]>();
  for (const name of processes.names.value) {
    const application = name.slice(0, name.indexOf(":"));
    if (!found.get(application)?.push(name)) found.set(application, [name]);
  }
  return found;
});

/** Returns the copies of a process. Those that were lost with a host are not in `addresses`. */
export function copiesOf(name: string): Copies {
  const body = processes.peek(name)?.body;
  if (!body) return { running: 0 };
  const { copies } = clusterSummary.value;
  const usual = (managed.value.has(body.application_name) && body.addresses.length) || undefined;
  const { expected, running } = copies[name] ?? { expected: usual };
  // The summary may be older than the status, so it can only lower the count.
  const present = body.statename === "RUNNING" ? body.addresses.length : 0;
  return { running: Math.min(running ?? present, present), wanted: expected };
}

/** Returns the sum over an application. If no number is expected, the current one is used. */
export function copiesIn(application: string): Copies {
  const total: Copies = { running: 0 };
  let unruled = 0;
  for (const name of members.value.get(application) ?? []) {
    const { running, wanted } = copiesOf(name);
    total.running += running;
    if (wanted === undefined) unruled += running;
    else total.wanted = (total.wanted ?? 0) + wanted;
  }
  if (total.wanted !== undefined) total.wanted += unruled;
  return total;
}
