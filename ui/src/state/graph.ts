// The graph of an application's start sequence and `requires`. It depends only on the rules, so
// that no change of state can move a node.
import type { ProcessReason } from "../api/types";
import { byName } from "./format";

/** More processes than this with the same dependencies share one node. */
const SIBLINGS_MAX = 6;
/** Above these limits, processes are grouped more coarsely to keep the layout fast and legible. */
const NODES_MAX = 48;
const STEPS_MAX = 16;
const OUTSIDE_MAX = 8;

export type Member = Pick<ProcessReason, "namespec" | "start_sequence" | "requires">;

export interface GraphNode {
  id: string;
  /** "own" holds processes of the application, and "outside" the other entries of `requires`. */
  kind: "step" | "own" | "outside";
  /** The namespecs or entries. For a step, the processes that must start before it. */
  names: string[];
  /** The step of the start sequence, such as "Step 2". */
  step: string;
}

export interface GraphEdge {
  from: GraphNode;
  to: GraphNode;
  kind: "sequence" | "requires";
}

export interface Graph {
  /** In start order. */
  nodes: GraphNode[];
  edges: GraphEdge[];
}

const UNSEQUENCED = "No sequence";

const rankOf = ({ start_sequence }: Member) =>
  start_sequence > 0 ? start_sequence : Number.MAX_SAFE_INTEGER;

export const inStartOrder = <T extends Member>(members: T[]) =>
  members.toSorted((a, b) => rankOf(a) - rankOf(b) || byName(a.namespec, b.namespec));

function groupBy(members: Member[], keyOf: (member: Member) => string): Member[][] {
  const groups = new Map<string, Member[]>();
  for (const member of members) {
    const key = keyOf(member);
    if (!groups.get(key)?.push(member)) groups.set(key, [member]);
  }
  return [...groups.values()];
}

/** Returns a function that names the step of a process. Many steps are merged into ranges. */
function stepNamer(sorted: Member[]): (member: Member) => string {
  const numbers = [...new Set(sorted.map((each) => each.start_sequence))].filter((n) => n > 0);
  const size = Math.ceil(numbers.length / STEPS_MAX);
  const names = new Map<number, string>();
  for (let at = 0; at < numbers.length; at += size) {
    const range = numbers.slice(at, at + size);
    const name = range.length > 1 ? `Steps ${range[0]}–${range.at(-1)}` : `Step ${range[0]}`;
    for (const number of range) names.set(number, name);
  }
  return (member) => names.get(member.start_sequence) ?? UNSEQUENCED;
}

/** Returns the processes of each node, in the finest grouping that fits into the graph. */
function grouped(sorted: Member[], stepOf: (member: Member) => string): Member[][] {
  const entries = new Set(sorted.flatMap((each) => each.requires));
  const alike = groupBy(sorted, (each) =>
    JSON.stringify([stepOf(each), each.requires, entries.has(each.namespec) && each.namespec]),
  );
  const spread = alike.flatMap((group) =>
    group.length > SIBLINGS_MAX ? [group] : group.map((each) => [each]),
  );
  return [spread, alike].find((each) => each.length <= NODES_MAX) ?? groupBy(sorted, stepOf);
}

export function buildGraph(members: Member[]): Graph {
  const sorted = inStartOrder(members);
  const stepOf = stepNamer(sorted);
  const nodeOf = new Map<string, GraphNode>();
  const addNode = (kind: GraphNode["kind"], names: string[], step = "") => {
    const node = { id: `${kind}:${names[0]}`, kind, names, step };
    for (const name of names) nodeOf.set(name, node);
    return node;
  };
  const own = grouped(sorted, stepOf).map((group) =>
    addNode(
      "own",
      group.map((each) => each.namespec),
      stepOf(group[0] as Member),
    ),
  );
  const entries = [...new Set(sorted.flatMap((each) => each.requires))]
    .filter((entry) => !nodeOf.has(entry))
    .sort(byName);
  const outside = (entries.length > OUTSIDE_MAX ? [entries] : entries.map((each) => [each])).map(
    (names) => addNode("outside", names),
  );

  const dependents = new Map<GraphNode, Set<GraphNode>>();
  for (const { namespec, requires } of sorted)
    for (const entry of requires) {
      const [from, to] = [nodeOf.get(entry), nodeOf.get(namespec)];
      if (from && to && from !== to)
        dependents.set(from, (dependents.get(from) ?? new Set()).add(to));
    }
  const precedes = (from: GraphNode, to: GraphNode) => dependents.get(from)?.has(to);

  const nodes = [...outside];
  const edges: GraphEdge[] = [];
  const roots: GraphNode[] = [];
  let before: GraphNode[] = [];
  for (const step of new Set(own.map((node) => node.step))) {
    const inStep = own.filter((node) => node.step === step);
    if (step === UNSEQUENCED) before = [];
    const names = before.flatMap((node) => node.names);
    const gate: GraphNode = { id: `step:${step}`, kind: "step", names, step };
    if (!before.length) roots.push(gate);
    // A `requires` within a step already connects its two ends, so it replaces their other edges.
    for (const from of before)
      if (!before.some((to) => precedes(from, to) && !precedes(to, from)))
        edges.push({ from, to: gate, kind: "sequence" });
    for (const to of inStep)
      if (!inStep.some((from) => precedes(from, to) && !precedes(to, from)))
        edges.push({ from: gate, to, kind: "sequence" });
    nodes.push(gate, ...inStep);
    before = inStep;
  }
  for (const [from, targets] of dependents) {
    const isForAll = own.length > 1 && targets.size === own.length;
    for (const to of isForAll ? roots : targets) edges.push({ from, to, kind: "requires" });
  }
  return { nodes, edges };
}
