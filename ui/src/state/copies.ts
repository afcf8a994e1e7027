// The agent's counts of running and expected copies.
import { computed } from "@preact/signals";
import type { Copies } from "../api/types";
import { clusterSummary, hosts, processes } from "./cluster";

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

/** Returns the copies of a process. The summary omits those that follow from its status. */
export function copiesOf(name: string): Copies {
  const body = processes.peek(name)?.body;
  if (!body) return { running: 0 };
  const { length } = body.addresses;
  const running = body.statename === "RUNNING" ? length : 0;
  const listed = clusterSummary.value.copies[name];
  // The summary may be older than the status, so it can only lower the count.
  if (listed) return { ...listed, running: Math.min(listed.running, running) };
  return { running, expected: (managed.value.has(body.application_name) && length) || undefined };
}

/** Returns whether a process runs on several hosts, or should. */
export const hasSeveralCopies = (name: string) =>
  Math.max(processes.peek(name)?.body.addresses.length ?? 0, copiesOf(name).expected ?? 0) > 1;

/** Returns the copies of an application, unless the agent sees only a part of the cluster. */
export function copiesIn(application: string): Copies | undefined {
  const counts = clusterSummary.value.application_copies;
  return Object.hasOwn(counts, application) ? counts[application] : undefined;
}
