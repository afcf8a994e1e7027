// Counts and problems derived from the cluster state.

import { computed, untracked } from "@preact/signals";
import type { ApplicationBody, ProcessBody, ProcessStatus } from "../api/types";
import {
  applications,
  clusterSummary,
  health,
  hosts,
  namespecOf,
  processes,
  revision,
} from "./cluster";
import { type Filter, searchMatcher } from "./entries";
import { applicationOf, exitText, isOwn, OWN, toneOf, worstHealth } from "./format";
import type { Table } from "./table";

export interface Counts {
  failed: number;
  /** Processes last seen on hosts that are now unreachable. */
  unreachable: number;
}

/** Operator intents by kind, name and host: "process shop:web", "process shop:web beta", "address beta". */
export const intents = computed(
  () =>
    new Map(
      clusterSummary.value.intents.map((each) => [
        `${each.kind} ${each.name} ${each.address}`.trimEnd(),
        each,
      ]),
    ),
);

/** The health status by application. Unlike an object, a map has no key such as "constructor". */
export const applicationHealth = computed(
  () => new Map(Object.entries(clusterSummary.value.application_health)),
);

/** Returns the one state that is shown for an application, which is usually its health status. */
export function applicationState(name: string) {
  const status = applicationHealth.value.get(name) ?? "Unknown";
  // An application that an operator has stopped is Healthy, which would suggest that it runs.
  if (status === "Healthy" && applications.get(name)?.statename === "STOPPED") return "Stopped";
  return status;
}

/** The suspensions by process. Supervisor's state of such a process remains RUNNING. */
const suspensions = computed(
  () => new Map(clusterSummary.value.suspensions?.map((each) => [each.namespec, each])),
);

/** Returns the suspension of a process on `host`, or on any host without one. */
export function suspensionOf(name: string, host?: string) {
  const found = suspensions.value.get(name);
  return host && found?.address !== host ? undefined : found;
}

/** Each warning, as its code and its subject: "crash_loop process:shop:web". */
const warnings = computed(
  () => new Set(clusterSummary.value.warning_details.map((each) => `${each.code} ${each.subject}`)),
);

export const isPaused = (application: string) =>
  warnings.value.has(`application_paused application:${application}`);

/** Returns whether a process, or its copy on `host`, keeps crashing. It is RUNNING in between. */
export function isCrashing(name: string, { addresses }: ProcessBody, host?: string): boolean {
  const codes = ["crash_loop", "keeps_failing"];
  if (!codes.some((code) => warnings.value.has(`${code} process:${name}`))) return false;
  if (!host || addresses.length === 1) return true;

  // The copies on other hosts may be healthy.
  return clusterSummary.value.problems.some(({ processes }) =>
    processes.some((each) => each.namespec === name && each.address === host && !each.has_moved),
  );
}

const healthOf = (body: ProcessBody) =>
  worstHealth(body.statename, health.get(namespecOf({ body })));

/** Returns the state of a process with its health, such as "RUNNING (late)", and its tone. */
export function stateOf(body: ProcessBody) {
  const name = namespecOf({ body });
  const shown = suspensionOf(name) ? "SUSPENDED" : healthOf(body)?.statename;
  const tone = toneOf(shown ?? body.statename, body.expected_exit);
  if (tone !== "bad" && body.addresses.length && isCrashing(name, body))
    return { name: `${body.statename} (crash loop)`, tone: "bad" as const };
  return { name: shown ? `${body.statename} (${shown.toLowerCase()})` : body.statename, tone };
}

export const hasFailed = ({ body }: ProcessStatus) => stateOf(body).tone === "bad";

/** Process counts by host and by application, and the failed processes, computed in one pass. */
export const processCounts = computed(() => {
  void revision.value;
  void suspensions.value;
  void warnings.value;
  const names = processes.names.value;
  const byHost = new Map<string, number>();
  const byApplication = new Map<string, Counts>();
  const failed: string[] = [];
  const down = new Set(hostsDown.value);
  untracked(() => {
    for (const name of names) {
      const process = processes.get(name);
      if (!process) continue;
      const { application_name, addresses } = process.body;
      const counts = byApplication.get(application_name) ?? {
        failed: 0,
        unreachable: 0,
      };
      byApplication.set(application_name, counts);
      if (down.size && addresses.length && addresses.every((host) => down.has(host)))
        counts.unreachable++;
      if (!isOwn(name)) for (const host of addresses) byHost.set(host, (byHost.get(host) ?? 0) + 1);
      if (hasFailed(process)) {
        failed.push(name);
        counts.failed++;
      }
    }
  });
  return { byHost, byApplication, failed };
});

export const hostsDown = computed(() => {
  void revision.value;
  return hosts.names.value.filter((name) => hosts.peek(name)?.statename !== "RUNNING");
});

const hasFailure = (body?: ApplicationBody) => body?.major_failure || body?.minor_failure;

/** Returns why a process is in its state. The cause of a start does not explain a crash. */
export function reasonOf({ body, facts }: ProcessStatus): string {
  const reason = facts?.reason ?? "";
  return (
    (body.statename === "EXITED" && exitText(facts) && `The process exited (${exitText(facts)})`) ||
    suspensionOf(namespecOf({ body }))?.why ||
    healthOf(body)?.reason ||
    reason.charAt(0).toUpperCase() + reason.slice(1)
  );
}

/** The names that match the "Only problems" filter. */
export const namesWithProblems = computed(() => {
  const { warning_details, absent } = clusterSummary.value;
  const names = [
    ...warning_details.map(({ subject }) => subject.slice(subject.indexOf(":") + 1)),
    // The statuses show a failure before the summary has a warning about it.
    ...hostsDown.value.filter((name) => !absent.includes(name)),
    ...processCounts.value.failed.filter((name) => !intents.value.has(`process ${name}`)),
    ...applications.names.value.filter((name) => hasFailure(applications.peek(name))),
  ];
  // Some problems have no warning, such as a process on an unreachable host.
  for (const problem of clusterSummary.value.problems)
    for (const { namespec, has_moved } of problem.processes) if (!has_moved) names.push(namespec);
  for (const [name, status] of applicationHealth.value)
    if (status === "Degraded" || status === "Down") names.push(name);
  return new Set([...names, ...names.map((name) => name.split(":")[0])]);
});

/** Supvisors' own applications that have a problem. As a text, it changes only if they do. */
const failingOwn = computed(() => OWN.filter((name) => namesWithProblems.value.has(name)).join());

function withoutOwn(table: { names: { value: readonly string[] } }) {
  return computed(() => {
    const failing = failingOwn.value.split(",");
    return table.names.value.filter(
      (name) => !isOwn(name) || failing.includes(applicationOf(name)),
    );
  });
}

/** The names that lists show without a search. Supvisors' own appear only if they have a problem. */
export const listedProcesses = withoutOwn(processes);
export const listedApplications = withoutOwn(applications);

/** Whether the rules reserve capacity on any host, with `expected_loading`. */
export const hasReservations = computed(() => {
  void revision.value;
  return hosts.names.value.some((name) => hosts.peek(name)?.loading);
});

/** Returns the hosts or applications that match a filter, and subscribes the caller to changes. */
export function filteredNames<Row extends { statename: string }>(
  table: Table<Row>,
  { find, state, wrong }: Filter,
  names: readonly string[] = table.names.value,
): string[] {
  const [finds, problemNames] = [searchMatcher(find), namesWithProblems.value];
  return names.filter(
    (name) =>
      finds(name) &&
      (!state || table.peek(name)?.statename === state) &&
      (!wrong || problemNames.has(name)),
  );
}
