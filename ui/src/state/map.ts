// Sorts the processes into the groups of the overview's map, and decides how each chip looks.
import { computed } from "@preact/signals";
import { serverNowMs } from "../api/socket";
import type { ClusterProblem, Job, ProcessBody } from "../api/types";
import { clusterSummary, health, hosts, processes, revision } from "./cluster";
import {
  byName,
  dateText,
  formatList,
  isOwn,
  pluralize,
  type Tone,
  toneOf,
  worstHealth,
} from "./format";
import { zone } from "./route";
import { hostsDown, isCrashing, isPaused, suspensionOf } from "./summary";

export interface Look {
  tone: Tone;
  /** The state in words: "running", "moved to gamma". */
  note: string;
  /** The process is no longer on the host whose card shows it. */
  isGone?: boolean;
  /** A scheduled job needs room for its last result and its next time. */
  isWide?: boolean;
}

/** The namespecs on one card, by tone. The keys are ordered worst first. */
export type Members = Record<Tone, string[]>;

export const noMembers = (): Members => ({ bad: [], unknown: [], busy: [], good: [], rest: [] });

export const countOf = (members: Members) =>
  Object.values(members).reduce((sum, names) => sum + names.length, 0);

export const worstTone = (members: Members) =>
  (Object.keys(members) as Tone[]).find((tone) => members[tone].length) ?? "rest";

/** Returns at most `most` names, chosen worst first. Only a failure changes a name's position. */
export function worstNames({ bad, unknown, busy, good, rest }: Members, most: number): string[] {
  const first = (...lists: string[][]) => lists.flatMap((names) => names.slice(0, most));
  const failed = first(bad, unknown).slice(0, most);
  const others = first(busy, good, rest).slice(0, most - failed.length);
  return [...failed.sort(byName), ...others.sort(byName)];
}

const unreachable = computed(() => new Set(hostsDown.value));
const conflicts = computed(() => new Set(clusterSummary.value.conflicts));

/** The processes that a problem lists as down. Their own state may be a harmless STOPPED. */
const missing = computed(
  () =>
    new Set(
      clusterSummary.value.problems.flatMap((problem) =>
        problem.processes.filter((each) => !each.has_moved).map((each) => each.namespec),
      ),
    ),
);

type Affected = ClusterProblem["processes"][number];

/** For each host that has a problem, the processes that were lost with it. */
const losses = computed(() => {
  const found = new Map<string, Map<string, Affected>>();
  for (const { subject, processes } of clusterSummary.value.problems) {
    const lost = new Map(processes.map((each) => [each.namespec, each]));
    if (subject.startsWith("host:")) found.set(subject.slice("host:".length), lost);
  }
  return found;
});

const jobs = computed(() => new Map(clusterSummary.value.jobs.map((job) => [job.namespec, job])));

const DAY_MS = 86_400_000;

/** Returns a time as "02:30", or as its date if it is more than a day away. */
function shortTime(dateMs: number): string {
  const isUtc = zone.value === "utc";
  const text = dateText(dateMs, isUtc);
  if (Math.abs(dateMs - serverNowMs()) > DAY_MS) return text.slice(0, 10);
  return text.slice(11, 16) + (isUtc ? "Z" : "");
}

function lookOfIdleJob({ result, failed, ended_ms, next_ms }: Job): Look {
  const last = result ? `${result} ${shortTime(ended_ms)}` : "no run yet";
  const next = next_ms ? `next ${shortTime(next_ms)}` : "suspended";
  return { tone: failed ? "bad" : "rest", note: `${last} · ${next}`, isWide: true };
}

/** By process, the host on whose card it last ran. */
const lastHosts = new Map<string, string>();

/** Returns the host with which a process was lost. Its status arrives before the host's problem. */
function lostWith(name: string): string | undefined {
  const status = processes.peek(name);
  const isLost = status?.body.statename === "FATAL" && status.facts?.cause === "host_lost";
  return isLost ? lastHosts.get(name) : undefined;
}

/** Returns the look of a process on the card of a host where it no longer runs. */
function lookOfAbsent(name: string, { addresses }: ProcessBody, host: string): Look {
  const lost = losses.value.get(host)?.get(name);
  if (lost && (lost.has_moved || lost.is_moving) && addresses.length)
    return { tone: "rest", note: `moved to ${addresses[0]}`, isGone: true };
  if (lost && !lost.has_moved)
    return { tone: "bad", note: lost.is_moving ? "waits to move" : "lost", isGone: true };
  if (lostWith(name) === host) return { tone: "bad", note: "lost", isGone: true };
  return { tone: "rest", note: "no longer here", isGone: true };
}

/** Returns the look of the copy on `host`, or of the whole process without a host. */
function lookOfBody(name: string, body: ProcessBody, host?: string): Look {
  const { addresses, statename, expected_exit } = body;
  const down = unreachable.value;
  if (host && !addresses.includes(host)) return lookOfAbsent(name, body, host);

  if (!addresses.length) {
    const job = jobs.value.get(name);
    if (job) return lookOfIdleJob(job);
    if (isCrashing(name, body)) return { tone: "bad", note: "keeps crashing" };
    const tone = missing.value.has(name) ? "bad" : toneOf(statename, expected_exit);
    return { tone, note: statename.toLowerCase() };
  }

  if (host ? down.has(host) : addresses.every((each) => down.has(each)))
    return { tone: "unknown", note: "last known" };
  if (suspensionOf(name, host)) return { tone: "bad", note: "suspended" };
  if (conflicts.value.has(name)) return { tone: "bad", note: "conflict" };
  if (isCrashing(name, body, host)) return { tone: "bad", note: "keeps crashing" };

  const checks = health.peek(name)?.filter((each) => !host || each.address === host);
  const state = (checks && worstHealth(statename, checks)?.statename) ?? statename;
  const paused = isPaused(body.application_name) ? ", paused" : "";
  return { tone: toneOf(state, expected_exit), note: state.toLowerCase() + paused };
}

/** Returns the look of a chip on the card of `host`. On any other card it also names its hosts. */
export function lookOf(name: string, host?: string): Look {
  const body = processes.peek(name)?.body;
  if (!body) return { tone: "rest", note: "removed", isGone: true };
  const look = lookOfBody(name, body, host);
  if (host || !body.addresses.length) return look;
  // A chip is narrow, and its icon already shows that all is well.
  const state = look.tone === "good" ? "" : `${look.note} `;
  return { ...look, note: `${state}on ${formatList(body.addresses, 2)}` };
}

/** Returns where the processes of a lost host went, or what an idle host is ready to take over. */
export function hostRemark(host: string, isIdle: boolean): string {
  const moved = [...(losses.value.get(host)?.values() ?? [])].filter((each) => each.has_moved);
  if (moved.length) {
    const targets = [...new Set(moved.map((each) => each.address))];
    return `${pluralize(moved.length, "process", "processes")} moved to ${formatList(targets, 3)}`;
  }
  if (!isIdle) return "";

  const covered = Object.entries(clusterSummary.value.standbys ?? {})
    .filter(([, { ready }]) => ready.includes(host))
    .map(([name]) => (isPaused(name) ? `${name} (failover paused)` : name));
  return covered.length ? `Standby for ${formatList(covered, 3)}` : "";
}

function add(groups: Map<string, Members>, group: string, name: string, tone: Tone): void {
  if (!groups.has(group)) groups.set(group, noMembers());
  groups.get(group)?.[tone].push(name);
}

/** Each process with whether it is part of Supvisors, in which case only a failure is shown. */
const listed = computed(() => processes.names.value.map((name) => [name, isOwn(name)] as const));

/** The processes on each host, those that should run but run nowhere, idle jobs and the rest. */
export const byHost = computed(() => {
  void revision.value;
  const groups = new Map<string, Members>();
  const down = noMembers();
  const scheduled = noMembers();
  const stopped = noMembers();

  // A lost process stays on the card of its host until another host starts it.
  const onLostHosts = new Set<string>();
  for (const [host, lost] of losses.value) {
    for (const name of lost.keys()) {
      const { tone, isGone } = lookOf(name, host);
      if (!isGone || tone !== "bad" || isOwn(name)) continue;
      add(groups, host, name, tone);
      onLostHosts.add(name);
    }
  }

  for (const [name, isBuiltIn] of listed.value) {
    const body = processes.peek(name)?.body;
    if (!body) continue;
    for (const host of body.addresses) {
      lastHosts.set(name, host);
      const { tone } = lookOfBody(name, body, host);
      if (!isBuiltIn || tone === "bad") add(groups, host, name, tone);
    }
    if (body.addresses.length || onLostHosts.has(name)) continue;
    const { tone } = lookOfBody(name, body);
    const lostHost = lostWith(name);
    if (jobs.value.has(name)) scheduled[tone].push(name);
    else if (lostHost && hosts.peek(lostHost) && !isBuiltIn) add(groups, lostHost, name, "bad");
    else if (tone === "bad") down.bad.push(name);
    else if (!isBuiltIn) stopped[tone].push(name);
  }
  return { groups, down, scheduled, stopped };
});

/** The processes of each application. */
export const byApplication = computed(() => {
  void revision.value;
  const groups = new Map<string, Members>();
  for (const [name, isBuiltIn] of listed.value) {
    const body = processes.peek(name)?.body;
    const tone = body && lookOfBody(name, body).tone;
    if (tone && (!isBuiltIn || tone === "bad")) add(groups, body.application_name, name, tone);
  }
  return groups;
});
