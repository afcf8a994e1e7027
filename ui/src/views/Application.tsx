// The full-width view of one application: its health, its actions, and its start order as a graph.
import { useSignal } from "@preact/signals";
import { ScrollText } from "lucide-preact";
import { useCallback, useMemo } from "preact/hooks";
import { ActionBar } from "../actions/ActionBar";
import { applicationActions, builtInReason } from "../actions/catalogue";
import { Availability } from "../components/Availability";
import { copiesText } from "../components/figures";
import { Cell, Grid } from "../components/Grid";
import { ApplicationState } from "../components/HealthBadge";
import { Standbys } from "../components/Standbys";
import {
  GraphLegend,
  Progress,
  type Reasons,
  reasonText,
  StartGraph,
} from "../components/StartGraph";
import { Answered, Name } from "../components/text";
import { WhatIf } from "../components/WhatIf";
import { RuleText, Sheet } from "../detail/Panel";
import { applications, clusterSummary, processes, revision, rulesDigest } from "../state/cluster";
import { copiesIn } from "../state/copies";
import { deploymentsText } from "../state/deployments";
import { pluralize } from "../state/format";
import { buildGraph, type GraphNode, inStartOrder, startSteps } from "../state/graph";
import { useQuery } from "../state/query";
import { linkTo, linkWith, query } from "../state/route";
import { ProcessState, placesText, useProcessNames } from "./Processes";
import { OwnTimeline } from "./Timeline";
import "./Application.css";

const subjectOf = (name: string) => `${name.includes(":") ? "process" : "application"}:${name}`;

/** The processes in start order: all of them, or those of one node of the graph. */
function Members({
  names,
  steps,
  group,
  reasons,
}: {
  names: string[];
  steps: ReadonlyMap<string, number>;
  group?: GraphNode;
  reasons: Reasons;
}) {
  const latest = useSignal(reasons);
  latest.value = reasons;
  const latestSteps = useSignal(steps);
  latestSteps.value = steps;
  const Cells = useCallback(({ name }: { name: string }) => {
    const body = processes.get(name)?.body;
    const reason = latest.value.get(name);
    const isProcess = name.includes(":");
    return (
      <>
        <Cell>{latestSteps.value.get(name) ?? "—"}</Cell>
        <Cell title={name}>
          <Name kind={isProcess ? "process" : "application"} name={name} inGrid />
        </Cell>
        <Cell>{isProcess ? <ProcessState body={body} /> : <ApplicationState name={name} />}</Cell>
        <Cell>{placesText(body)}</Cell>
        <Cell title={reason?.why}>{reasonText(reason)}</Cell>
      </>
    );
  }, []);
  return (
    <>
      {group && (
        <p class="padded">
          One node of the graph, with {pluralize(group.names.length, "row")}.{" "}
          <a href={linkWith({ group: "" })}>Show all processes</a>
        </p>
      )}
      <Grid
        label="Start sequence"
        kind="start-order"
        columns={["Step", "Name", "State", "Hosts", "Reason"]}
        keys={group?.names ?? names}
        Cells={Cells}
        subjectOf={subjectOf}
        scope={group?.id}
        empty="This application has no processes."
      />
    </>
  );
}

function OwnStandbys({ name }: { name: string }) {
  const all = clusterSummary.value.standbys ?? {};
  const hosts = Object.hasOwn(all, name) ? all[name] : undefined;
  return hosts ? <Standbys label="Ready standbys" hosts={hosts} /> : null;
}

function OwnDeployments({ name }: { name: string }) {
  const text = deploymentsText(name);
  return text ? <p class="deployments">{text}</p> : null;
}

function OneApplication({ name }: { name: string }) {
  const body = applications.get(name);
  const names = useProcessNames({ application: name });
  const rule = useQuery(
    "get_application_rules",
    { name },
    { version: `${rulesDigest.value} ${!body}` },
  );
  void revision.value;
  const states = names.map((each) => processes.peek(each)?.body.statename);
  const answer = useQuery(
    "why_application",
    { name },
    { everyMs: 2000, version: `${rulesDigest.value} ${body?.statename} ${states}` },
  );
  const members = answer.value ?? [];
  const [reasons, shape] = useMemo(
    () => [
      new Map(members.map((each) => [each.namespec, each])),
      JSON.stringify(members.map((each) => [each.namespec, each.start_sequence, each.requires])),
    ],
    [answer.value],
  );
  const [graph, steps] = useMemo(() => [buildGraph(members), startSteps(members)], [shape]);
  const ordered = useMemo(() => inStartOrder(members, steps).map((each) => each.namespec), [steps]);
  const group = graph.nodes.find((node) => node.id === query.value.group);
  const sections = {
    Graph: (
      <Answered answer={answer}>
        {() => (
          <>
            <StartGraph graph={graph} reasons={reasons} />
            <GraphLegend />
          </>
        )}
      </Answered>
    ),
    Processes: (
      <Answered answer={answer}>
        {() => <Members names={ordered} steps={steps} group={group} reasons={reasons} />}
      </Answered>
    ),
    "What if": <WhatIf kind="application" name={name} />,
    Rules: (
      <Sheet>
        <Answered answer={rule}>{(rule) => <RuleText rule={rule} />}</Answered>
      </Sheet>
    ),
    Timeline: <OwnTimeline filter={{ application: name }} />,
  };
  const titles = Object.keys(sections) as (keyof typeof sections)[];
  const open = titles.find((title) => title.toLowerCase() === query.value.section) ?? "Graph";
  return (
    <section class="box application-view">
      <div class="application-head">
        <div class="application-summary">
          <div class="application-title">
            <h2>
              <a href={linkTo("applications")}>Applications</a> <span aria-hidden="true">/</span>{" "}
              <bdi title={name}>{name}</bdi>
            </h2>
            <a class="button small" href={linkTo("logs", { of: `${name}:*` })}>
              <ScrollText /> Logs
            </a>
          </div>
          <p class="application-status">
            <ApplicationState name={name} />
          </p>
          <Progress names={names} reasons={reasons}>
            {copiesText(copiesIn(name))} running
          </Progress>
          <OwnStandbys name={name} />
          <OwnDeployments name={name} />
        </div>
        <ActionBar
          place={`application:${name}`}
          actions={applicationActions(name)}
          off={body ? builtInReason(name) : "no host has this application"}
        />
      </div>
      <Availability name={name} />
      <nav aria-label="Sections">
        {titles.map((title) => (
          <a
            key={title}
            href={linkWith({ section: title.toLowerCase(), group: "" })}
            aria-current={title === open}
          >
            {title}
          </a>
        ))}
      </nav>
      <div class="tab" key={open}>
        {sections[open]}
      </div>
    </section>
  );
}

export function Application() {
  const name = query.value.name ?? "";
  return <OneApplication key={name} name={name} />;
}
