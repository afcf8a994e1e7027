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

const steps = (...members: Member[]) =>
  buildGraph(members).nodes.map(({ kind, names, step }) =>
    kind === "step" ? `(${step})` : `${names} ${step}`,
  );

test("a process is one step after the last one that it requires", () => {
  const members = [
    member("web", 1, "a:migrate", "a:redis"),
    member("proxy", 1, "a:web"),
    member("migrate", 1, "a:db", "b"),
    member("redis", 1),
    member("db", 1),
    member("report", 0, "a:db"),
  ];
  expect(steps(...members)).toEqual([
    "b ",
    "(Step 1)",
    "a:db Step 1",
    "a:redis Step 1",
    "a:migrate Step 2",
    "a:web Step 3",
    "a:proxy Step 4",
    "(No sequence)",
    "a:report No sequence",
  ]);
  // The migration does not wait for Redis, although it has a later step.
  expect(edges(...members).filter((edge) => edge.endsWith("migrate"))).toEqual([
    "own:a:db requires own:a:migrate",
    "outside:b requires own:a:migrate",
  ]);
});

test("a later start sequence follows all steps that requires adds to an earlier one", () => {
  const members = [member("web", 2), member("migrate", 1, "a:db"), member("db", 1)];
  expect(steps(...members, member("proxy", 10)).filter((each) => each.startsWith("a:"))).toEqual([
    "a:db Step 1",
    "a:migrate Step 2",
    "a:web Step 3",
    "a:proxy Step 10",
  ]);
  expect(edges(...members)).toEqual([
    "step:Step 1 sequence own:a:db",
    "own:a:migrate sequence step:Step 3",
    "step:Step 3 sequence own:a:web",
    "own:a:db requires own:a:migrate",
  ]);
});

test("processes that require each other share a step", () => {
  expect(steps(member("x", 1, "a:y"), member("y", 1, "a:x"), member("z", 1))).toEqual([
    "(Step 1)",
    "a:z Step 1",
    "a:x Step 2",
    "a:y Step 2",
  ]);
});
