// Draws the graph of an application. Nodes are links with a fixed size, on top of an SVG of edges.
import { graphlib, layout } from "@dagrejs/dagre";
import { signal } from "@preact/signals";
import { Hourglass, Layers } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useMemo } from "preact/hooks";
import type { ProcessReason } from "../api/types";
import { applications, hosts, processes, revision } from "../state/cluster";
import { formatList, formatNumber, type Tone, toneOf } from "../state/format";
import type { Graph, GraphEdge, GraphNode } from "../state/graph";
import { linkToDetail, linkWith, query } from "../state/route";
import { stateOf } from "../state/summary";
import { ProcessState, placesText } from "../views/Processes";
import { ApplicationState } from "./HealthBadge";
import { State } from "./text";
import "./StartGraph.css";

export type Reasons = ReadonlyMap<string, ProcessReason>;
type Point = { x: number; y: number };

const phone = matchMedia("(max-width: 720px)");
const isVertical = signal(phone.matches);
phone.addEventListener("change", () => {
  isVertical.value = phone.matches;
});

/** The reasons whose `subject` is a process or an application, and the words that introduce it. */
const WAITS: Record<string, string> = {
  requirement: "Waiting for",
  earlier_program: "Waiting for",
  earlier_application: "Waiting for the application",
  program_stopping: "Waiting for the stop of",
};

const isHeld = (reason?: ProcessReason) => !!reason && Object.hasOwn(WAITS, reason.reason);
const isBlocked = (reason?: ProcessReason) => reason?.state === "blocked_by_failure";

/** Returns what a process waits for, or else why it is not simply running; "" if it is. */
export function reasonText(reason: ProcessReason | undefined): string {
  if (!reason || (reason.state === "ready" && !reason.reason)) return "";
  if (isHeld(reason) && reason.state !== "ready")
    return `${isBlocked(reason) ? "Blocked by" : WAITS[reason.reason]} ${reason.subject}`;
  return reason.why.charAt(0).toUpperCase() + reason.why.slice(1);
}

/** Returns the colour of a process or of an entry of `requires`. */
export function progressTone(name: string, reasons: Reasons): Tone {
  const body = processes.peek(name)?.body;
  if (!body) return toneOf(applications.peek(name)?.statename ?? "FATAL");
  const isLost = (host: string) => hosts.get(host)?.statename !== "RUNNING";
  if (body.addresses.length && body.addresses.every(isLost)) return "unknown";
  const reason = reasons.get(name);
  const { tone } = stateOf(body);
  if (tone === "good" && reason?.wait_exit) return "busy";
  if (tone !== "rest") return tone;
  if (reason?.reason === "completed") return "good";
  return isBlocked(reason) ? "bad" : "rest";
}

const TONE_WORDS: [Tone, string][] = [
  ["good", "ready"],
  ["busy", "in progress"],
  ["bad", "failed or blocked"],
  ["unknown", "unknown"],
  ["rest", "stopped"],
];

interface ProgressProps {
  names: string[];
  reasons: Reasons;
  /** Replaces the numbers next to the bar. */
  children?: ComponentChildren;
}

/** A bar of how many processes are ready, in progress, failed and stopped, with the numbers. */
export function Progress({ names, reasons, children }: ProgressProps) {
  void revision.value;
  const tones = names.map((name) => progressTone(name, reasons));
  const parts = TONE_WORDS.map(([tone, word]) => ({
    tone,
    word,
    count: tones.filter((each) => each === tone).length,
  })).filter(({ count }) => count);
  const text = parts.map(({ count, word }) => `${formatNumber(count)} ${word}`).join(", ");
  return (
    <span class="start-progress" title={children ? undefined : text}>
      <span class="start-bar">
        {parts.map(({ tone, count }) => (
          <span key={tone} class={`fill-${tone}`} style={{ flexGrow: count }} />
        ))}
      </span>
      <span>{children ?? text}</span>
    </span>
  );
}

function place({ nodes, edges }: Graph, vertical: boolean) {
  const remPx = Number.parseFloat(getComputedStyle(document.documentElement).fontSize);
  const sizeRem = (node: GraphNode) =>
    node.kind === "step" ? [1.5 + node.step.length / 2.2, 1.5] : vertical ? [9.5, 7] : [15, 6];
  const placed = new graphlib.Graph({ multigraph: true });
  placed.setGraph({
    rankdir: vertical ? "TB" : "LR",
    nodesep: 12,
    edgesep: vertical ? 6 : 12,
    ranksep: vertical ? 32 : 48,
    marginx: vertical ? 6 : 12,
    marginy: 16,
  });
  for (const node of nodes) {
    const [width = 0, height = 0] = sizeRem(node).map((rem) => rem * remPx);
    placed.setNode(node.id, { width, height });
  }
  for (const { from, to, kind } of edges) placed.setEdge(from.id, to.id, {}, kind);
  layout(placed);

  // Edges leave and enter at the middle of a side, and bend in the gaps between the ranks.
  const [along, extent] = vertical ? (["y", "height"] as const) : (["x", "width"] as const);
  const pathOf = ({ from, to, kind }: GraphEdge) => {
    const [start, end] = [placed.node(from.id), placed.node(to.id)];
    const sign = Math.sign(end[along] - start[along]);
    const between: Point[] = placed.edge(from.id, to.id, kind).points.slice(1, -1);
    const points: Point[] = [
      { ...start, [along]: start[along] + (sign * start[extent]) / 2 },
      ...(between.length > 1 ? between : []),
      { ...end, [along]: end[along] - (sign * end[extent]) / 2 },
    ];
    const text = ({ x, y }: Point) => `${x},${y}`;
    return points
      .map((point, index) => {
        const last = points[index - 1];
        if (!last) return `M${text(point)}`;
        const middle = { [along]: (last[along] + point[along]) / 2 };
        return `C${text({ ...last, ...middle })} ${text({ ...point, ...middle })} ${text(point)}`;
      })
      .join("");
  };
  const boxOf = (node: GraphNode) => {
    const { x, y, width, height } = placed.node(node.id);
    const box = { left: x - width / 2, top: y - height / 2, width, height };
    return Object.fromEntries(Object.entries(box).map(([key, value]) => [key, `${value}px`]));
  };
  const { width = 0, height = 0 } = placed.graph();
  return { width, height, boxes: nodes.map(boxOf), paths: edges.map(pathOf) };
}

interface CardProps {
  href: string;
  tone: Tone;
  title: ComponentChildren;
  /** The full name, for the tooltip. */
  name: string;
  tag: string;
  reason?: ProcessReason;
  note: string;
  children: ComponentChildren;
}

function Card({ href, tone, title, name, tag, reason, note, children }: CardProps) {
  const isWaiting = isHeld(reason) && !isBlocked(reason);
  return (
    <a
      class={`graph-card fill-${tone}`}
      href={href}
      title={[name, reason?.why].filter(Boolean).join(": ")}
      aria-current={query.value.show === `process:${name}`}
      data-cursor={processes.peek(name) && `process:${name}`}
    >
      <span class="graph-title">
        <b>{title}</b> <small>{tag}</small>
      </span>{" "}
      <span class="graph-state">{children}</span>{" "}
      <span class={`graph-note${isBlocked(reason) ? " bad" : isWaiting ? " waiting" : ""}`}>
        {isWaiting && <Hourglass />}
        {note}
      </span>
    </a>
  );
}

interface NodeProps {
  node: GraphNode;
  reasons: Reasons;
}

const shortName = (namespec: string) => namespec.slice(namespec.indexOf(":") + 1);

function Single({ node, reasons }: NodeProps) {
  const [name = ""] = node.names;
  const isProcess = name.includes(":");
  const body = processes.get(name)?.body;
  const reason = reasons.get(name);
  const state = isProcess ? body?.statename : applications.get(name)?.statename;
  const processState = body ? <ProcessState body={body} /> : <State name="UNKNOWN" />;
  const facts = [
    reason?.required && "required",
    reason?.wait_exit && "init job",
    reason?.requires.length && `requires ${formatList(reason.requires, 2)}`,
  ];
  return (
    <Card
      href={linkToDetail(`${isProcess ? "process" : "application"}:${name}`)}
      tone={progressTone(name, reasons)}
      title={node.kind === "own" ? shortName(name) : name}
      name={name}
      tag={node.step || (isProcess ? "Process" : "Application")}
      reason={reason}
      note={state ? reasonText(reason) || facts.filter(Boolean).join(" · ") : "No host has it"}
    >
      {isProcess ? processState : <ApplicationState name={name} />}{" "}
      <span class="quiet">{placesText(body) && `on ${placesText(body)}`}</span>
    </Card>
  );
}

const WORST_FIRST: Tone[] = ["bad", "unknown", "busy", "rest", "good"];

function Group({ node: { id, kind, names, step }, reasons }: NodeProps) {
  void revision.value;
  const tones = names.map((name) => progressTone(name, reasons));
  const tone = WORST_FIRST.find((each) => tones.includes(each)) ?? "rest";
  const reason = reasons.get(names[tones.indexOf(tone)] ?? "");
  const [first, last] = [names[0] ?? "", names.at(-1) ?? ""];
  const range = kind === "own" ? `${shortName(first)} … ${shortName(last)}` : formatList(names, 2);
  return (
    <Card
      href={linkWith({ section: "processes", group: id })}
      tone={tone}
      title={
        <>
          <Layers />
          {formatNumber(names.length)} {kind === "own" ? "processes" : "entries"}
        </>
      }
      name={range}
      tag={step || "Elsewhere"}
      reason={reason}
      note={isHeld(reason) ? reasonText(reason) : range}
    >
      <Progress names={names} reasons={reasons} />
    </Card>
  );
}

/** Returns whether a process at the end of an edge waits for something at its start. */
function isAwaited({ from, to, kind }: GraphEdge, reasons: Reasons): boolean {
  const waiting = to.kind === "step" ? [...reasons.values()] : to.names.map((n) => reasons.get(n));
  const cause = kind === "requires" ? "requirement" : "earlier_program";
  const subjects = new Set(waiting.map((each) => each?.reason === cause && each.subject));
  return from.names.some((name) => subjects.has(name));
}

export function StartGraph({ graph, reasons }: { graph: Graph; reasons: Reasons }) {
  const vertical = isVertical.value;
  const { width, height, boxes, paths } = useMemo(() => place(graph, vertical), [graph, vertical]);
  return (
    <div class="start-graph">
      <div class="graph-canvas" style={{ width: `${width}px`, height: `${height}px` }}>
        <svg width={width} height={height} aria-hidden="true">
          <marker
            id="graph-arrow"
            viewBox="0 0 8 8"
            refX="8"
            refY="4"
            markerWidth="8"
            markerHeight="8"
            markerUnits="userSpaceOnUse"
            orient="auto"
          >
            <path d="M0 0 8 4 0 8z" />
          </marker>
          {graph.edges.map((edge, index) => (
            <path
              class={`graph-edge ${edge.kind}${isAwaited(edge, reasons) ? " awaited" : ""}`}
              d={paths[index]}
              marker-end="url(#graph-arrow)"
            />
          ))}
        </svg>
        <ol aria-label="Start order">
          {graph.nodes.map((node, index) => {
            const Body = node.names.length > 1 ? Group : Single;
            return (
              <li key={node.id} class={`graph-${node.kind}`} style={boxes[index]}>
                {node.kind === "step" ? node.step : <Body node={node} reasons={reasons} />}
              </li>
            );
          })}
        </ol>
      </div>
    </div>
  );
}

export function GraphLegend() {
  return (
    <p class="graph-legend">
      <span class="sequence">start sequence</span>
      <span class="requires">requires</span>
      <span class="awaited">waiting now</span>
    </p>
  );
}
