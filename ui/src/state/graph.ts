// The graph of an application's start sequence and `requires`. It depends only on the rules, so
// that no change of state can move a node.
//
// A *step* is the place of a process in the start order that results from both options. A *stage*
// holds the processes that have the same `start_sequence`. It begins with a node that names its
// first step, and that waits for the whole stage before it.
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
  /** The name of the step, such as "Step 2". */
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

function groupBy<T>(items: T[], keyOf: (item: T) => string): T[][] {
  const groups = new Map<string, T[]>();
  for (const item of items) {
    const key = keyOf(item);
    if (!groups.get(key)?.push(item)) groups.set(key, [item]);
  }
  return [...groups.values()];
}

/** Returns the step of each process that has a start sequence, by its namespec. */
export function startSteps(members: Member[]): Map<string, number> {
  const sequenced = members
    .filter((each) => each.start_sequence > 0)
    .sort((a, b) => a.start_sequence - b.start_sequence);
  const steps = new Map<string, number>();
  let step = 0;
  for (const stage of groupBy(sequenced, (each) => `${each.start_sequence}`)) {
    const waiting = new Map(stage.map((each) => [each.namespec, each]));
    while (waiting.size) {
      const rest = [...waiting.values()];
      const free = rest.filter(({ requires }) => !requires.some((entry) => waiting.has(entry)));
      step = Math.max(step + 1, (rest[0] as Member).start_sequence);
      // Processes that require each other would never become free.
      for (const { namespec } of free.length ? free : rest) {
        steps.set(namespec, step);
        waiting.delete(namespec);
      }
    }
  }
  return steps;
}

export function inStartOrder(members: Member[], steps: Map<string, number>): Member[] {
  const rank = ({ namespec }: Member) => steps.get(namespec) ?? Number.MAX_SAFE_INTEGER;
  return members.toSorted((a, b) => rank(a) - rank(b) || byName(a.namespec, b.namespec));
}

/** Returns a function that names the step of a process. Many steps are merged into ranges. */
function stepNamer(steps: Map<string, number>): (member: Member) => string {
  const numbers = [...new Set(steps.values())];
  const size = Math.ceil(numbers.length / STEPS_MAX);
  const names = new Map<number | undefined, string>();
  for (let at = 0; at < numbers.length; at += size) {
    const range = numbers.slice(at, at + size);
    const name = range.length > 1 ? `Steps ${range[0]}–${range.at(-1)}` : `Step ${range[0]}`;
    for (const number of range) names.set(number, name);
  }
  return (member) => names.get(steps.get(member.namespec)) ?? UNSEQUENCED;
}

/** Returns the nodes of each stage, by the name of the stage's first step. */
function stagesOf(own: GraphNode[], sorted: Member[], stepOf: (member: Member) => string) {
  const stageNames = new Map<string | undefined, string>();
  for (const stage of groupBy(sorted, (each) => `${each.start_sequence}`))
    for (const { namespec } of stage) stageNames.set(namespec, stepOf(stage[0] as Member));
  const stageOf = (node: GraphNode) => stageNames.get(node.names[0]) ?? UNSEQUENCED;
  return new Map(groupBy(own, stageOf).map((nodes) => [stageOf(nodes[0] as GraphNode), nodes]));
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
  const steps = startSteps(members);
  const sorted = inStartOrder(members, steps);
  const stepOf = stepNamer(steps);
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
  for (const [step, inStage] of stagesOf(own, sorted, stepOf)) {
    if (step === UNSEQUENCED) before = [];
    const names = before.flatMap((node) => node.names);
    const gate: GraphNode = { id: `step:${step}`, kind: "step", names, step };
    if (!before.length) roots.push(gate);
    // A `requires` within a stage already connects its two ends, so it replaces their other edges.
    for (const from of before)
      if (!before.some((to) => precedes(from, to) && !precedes(to, from)))
        edges.push({ from, to: gate, kind: "sequence" });
    for (const to of inStage)
      if (!inStage.some((from) => precedes(from, to) && !precedes(to, from)))
        edges.push({ from: gate, to, kind: "sequence" });
    nodes.push(gate, ...inStage);
    before = inStage;
  }
  for (const [from, targets] of dependents) {
    const isForAll = own.length > 1 && targets.size === own.length;
    for (const to of isForAll ? roots : targets) edges.push({ from, to, kind: "requires" });
  }
  return { nodes, edges };
}
