// Sorts the processes into the groups of the overview's map, and decides how each chip looks.
import { computed } from "@preact/signals";
import type { ProcessBody } from "../api/types";
import { clusterSummary, health, processes, revision } from "./cluster";
import { byName, formatList, isOwn, type Tone, toneOf, worstHealth } from "./format";
import { hostsDown } from "./summary";

export interface Look {
  tone: Tone;
  /** The state in words: "running", "moved to gamma". */
  note: string;
  /** The process is no longer on the host whose card shows it. */
  isGone?: boolean;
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

/** For each host that has a problem, whether each process that was lost with it has moved. */
const losses = computed(() => {
  const found = new Map<string, Map<string, boolean>>();
  for (const { subject, processes } of clusterSummary.value.problems) {
    const moves = processes.map((each) => [each.namespec, each.has_moved] as const);
    if (subject.startsWith("host:")) found.set(subject.slice("host:".length), new Map(moves));
  }
  return found;
});

/** Returns the look of the copy on `host`, or of the whole process without a host. */
function lookOfBody(name: string, body: ProcessBody, host?: string): Look {
  const { addresses, statename, expected_exit } = body;
  const down = unreachable.value;
  if (host && !addresses.includes(host)) {
    const hasMoved = losses.value.get(host)?.get(name);
    if (hasMoved === false) return { tone: "bad", note: "lost", isGone: true };
    const note = hasMoved && addresses.length ? `moved to ${addresses[0]}` : "no longer here";
    return { tone: "rest", note, isGone: true };
  }
  if (!addresses.length) {
    const tone = missing.value.has(name) ? "bad" : toneOf(statename, expected_exit);
    return { tone, note: statename.toLowerCase() };
  }
  if (host ? down.has(host) : addresses.every((each) => down.has(each)))
    return { tone: "unknown", note: "last known" };
  if (conflicts.value.has(name)) return { tone: "bad", note: "conflict" };
  const checks = health.peek(name)?.filter((each) => !host || each.address === host);
  const state = (checks && worstHealth(statename, checks)?.statename) ?? statename;
  return { tone: toneOf(state, expected_exit), note: state.toLowerCase() };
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

function add(groups: Map<string, Members>, group: string, name: string, tone: Tone): void {
  if (!groups.has(group)) groups.set(group, noMembers());
  groups.get(group)?.[tone].push(name);
}

/** Each process with whether it is part of Supvisors, in which case only a failure is shown. */
const listed = computed(() => processes.names.value.map((name) => [name, isOwn(name)] as const));

/** The processes on each host, those that should run but run nowhere, and the stopped ones. */
export const byHost = computed(() => {
  void revision.value;
  const groups = new Map<string, Members>();
  const down = noMembers();
  const stopped = noMembers();
  for (const [name, isBuiltIn] of listed.value) {
    const body = processes.peek(name)?.body;
    if (!body) continue;
    for (const host of body.addresses) {
      const { tone } = lookOfBody(name, body, host);
      if (!isBuiltIn || tone === "bad") add(groups, host, name, tone);
    }
    if (body.addresses.length) continue;
    const { tone } = lookOfBody(name, body);
    if (tone === "bad") down.bad.push(name);
    else if (!isBuiltIn) stopped[tone].push(name);
  }
  for (const [host, lost] of losses.value) {
    for (const namespec of lost.keys()) {
      const { tone, isGone } = lookOf(namespec, host);
      if (isGone && !isOwn(namespec)) add(groups, host, namespec, tone);
    }
  }
  return { groups, down, stopped };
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
