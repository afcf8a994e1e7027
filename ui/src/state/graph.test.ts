import { expect, test } from "vitest";
import { buildGraph, type Member } from "./graph";

const member = (name: string, start_sequence: number, ...requires: string[]): Member => ({
  namespec: `a:${name}`,
  start_sequence,
  requires,
});

const edges = (...members: Member[]) =>
  buildGraph(members).edges.map(({ from, to, kind }) => `${from.id} ${kind} ${to.id}`);

test("steps follow each other, and requires adds edges within and between applications", () => {
  expect(
    edges(member("web", 5, "a:db", "b"), member("tool", 0), member("db", 5), member("init", 1)),
  ).toEqual([
    "step:Step 1 sequence own:a:init",
    "own:a:init sequence step:Step 5",
    "step:Step 5 sequence own:a:db",
    "step:No sequence sequence own:a:tool",
    "own:a:db requires own:a:web",
    "outside:b requires own:a:web",
  ]);
});

test("an entry that all processes require has one edge to the first step", () => {
  const found = edges(member("db", 1, "b"), member("web", 2, "b"));
  expect(found.filter((edge) => edge.includes("requires"))).toEqual([
    "outside:b requires step:Step 1",
  ]);
});

test.each<[string, (n: number) => Member]>([
  ["alike", (n) => member(`p${n}`, 1)],
  ["each in its own step", (n) => member(`p${n}`, n + 1)],
  ["in a chain", (n) => member(`p${n}`, 1, `a:p${n + 1}`)],
  ["each with its own entry", (n) => member(`p${n}`, n % 3, `b:p${n}`)],
])("1,000 processes, %s, give a small graph that omits none", (_, make) => {
  const { nodes } = buildGraph(Array.from({ length: 1000 }, (_, n) => make(n)));
  expect(nodes.length).toBeLessThan(50);
  expect(nodes.flatMap((node) => (node.kind === "own" ? node.names : []))).toHaveLength(1000);
});
