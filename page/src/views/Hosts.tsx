// Hosts as table rows, as cards, and as tiles for a large cluster.
import { useComputed } from "@preact/signals";
import { useMemo } from "preact/hooks";
import { serverNowMs } from "../api/socket";
import type { HostSample } from "../api/types";
import { FilterBar, filterScope } from "../components/FilterBar";
import { Cell, Grid } from "../components/Grid";
import { type Measure, Sparkline } from "../components/plots";
import { Age, Name, State } from "../components/text";
import { clockAheadMs, clusterSummary, hosts, master } from "../state/cluster";
import { pluralize, SHAPES, size, toneOf } from "../state/format";
import { useQuery } from "../state/query";
import { linkToDetail, query } from "../state/route";
import { filteredNames, intents, processCounts } from "../state/summary";

const STATES = ["RUNNING", "SILENT", "CHECKING", "ISOLATING", "ISOLATED", "UNKNOWN"];

export const percent = (value: number) => `${value.toFixed(0)} %`;

const MEASURES: Measure<HostSample>[] = [
  { label: "CPU", of: (sample) => sample.cpu_percent, text: percent, top: 100 },
  {
    label: "Memory",
    of: (sample) => (100 * sample.memory_used_bytes) / sample.memory_total_bytes,
    text: percent,
    top: 100,
  },
  {
    label: "Network",
    of: (sample) => sample.network_received_bytes_per_s + sample.network_sent_bytes_per_s,
    text: (value) => `${size(value)}/s`,
    top: 10_000,
  },
];

/** Returns the three plots of a host, its last sample, and why there is none. */
export function useHostPlots(name: string) {
  const isRunning = hosts.get(name)?.statename === "RUNNING";
  const { value, problem } = useQuery("get_statistics_history", isRunning ? { name } : null, {
    everyMs: 5000,
  });
  const plots = useMemo(
    () =>
      MEASURES.map((measure) => (
        <Sparkline
          key={measure.label}
          measure={measure}
          samples={value?.host ?? []}
          nowMs={serverNowMs() + clockAheadMs(name)}
        />
      )),
    [value],
  );
  return {
    plots,
    last: value?.host.at(-1),
    problem: isRunning ? problem : `${name} is unreachable, so its statistics are not available`,
  };
}

/** The badges of a host: master, drained, fenced, absent, and when it was last seen. */
export function HostMarks({ name }: { name: string }) {
  const host = hosts.get(name);
  const { fenced, absent } = clusterSummary.value;
  const marks = [
    name === master.value && "★ master",
    intents.value.has(`address ${name}`) && "drained",
    fenced.includes(name) && "fenced",
    absent.includes(name) && "marked absent",
  ];
  return (
    <>
      {marks.map((mark) => mark && <span class="mark">{mark}</span>)}
      {host && host.statename !== "RUNNING" && (
        <span class="mark">
          {host.local_time ? (
            <>
              last seen <Age dateMs={host.local_time} /> ago
            </>
          ) : (
            "never seen"
          )}
        </span>
      )}
    </>
  );
}

function HostCells({ name }: { name: string }) {
  const host = hosts.get(name);
  const { plots, problem } = useHostPlots(name);
  return (
    <>
      <Cell title={name}>
        <Name kind="host" name={name} inGrid />
      </Cell>
      <Cell>
        <State name={host?.statename ?? "UNKNOWN"} />
      </Cell>
      <Cell>
        <HostMarks name={name} />
      </Cell>
      <Cell>{host?.loading} %</Cell>
      <Cell>{processCounts.value.byHost.get(name) ?? 0}</Cell>
      {plots.map((plot) => (
        <Cell key={plot.key} title={problem}>
          {plot}
        </Cell>
      ))}
    </>
  );
}

export function HostCard({ name }: { name: string }) {
  const count = processCounts.value.byHost.get(name) ?? 0;
  const running = pluralize(count, "process", "processes");
  const { statename = "UNKNOWN", loading = 0 } = hosts.get(name) ?? {};
  const { plots, problem } = useHostPlots(name);
  return (
    <div class={`card edge-${toneOf(statename)}`}>
      <p class="line">
        <Name kind="host" name={name} />
        <State name={statename} />
      </p>
      <p>
        <HostMarks name={name} />
      </p>
      <p class="quiet">
        {statename === "RUNNING"
          ? `${running} · loading ${loading} %`
          : count
            ? `${running}, last known`
            : "no known processes"}
      </p>
      <div title={problem}>{plots}</div>
    </div>
  );
}

export function HostTile({ name }: { name: string }) {
  const state = useComputed(() => hosts.get(name)?.statename ?? "UNKNOWN").value;
  const label = `${name} ${state}${name === master.value ? ", master" : ""}`;
  const tone = toneOf(state);
  return (
    <a
      class={`tile ${tone}`}
      href={linkToDetail(`host:${name}`)}
      title={label}
      aria-label={label}
      tabIndex={-1}
    >
      {name === master.value && tone === "good" ? "★" : SHAPES[tone]}
    </a>
  );
}

export function Hosts() {
  const keys = filteredNames(hosts, query.value);
  return (
    <section class="box">
      <FilterBar
        states={STATES}
        shown={keys.length}
        all={hosts.names.value.length}
        rows={() => keys.map((name) => [name, hosts.peek(name)?.statename])}
      />
      <Grid
        label="Hosts"
        kind="hosts"
        isTall
        columns={["Name", "State", "Notes", "Loading", "Processes", "CPU", "Memory", "Network"]}
        keys={keys}
        Cells={HostCells}
        subjectOf={(name) => `host:${name}`}
        scope={filterScope()}
        empty="No hosts match the filter."
      />
    </section>
  );
}
