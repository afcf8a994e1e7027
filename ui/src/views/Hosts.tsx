// The table of hosts.
import type { ComponentChildren } from "preact";
import { useMemo } from "preact/hooks";
import { hostActions } from "../actions/catalogue";
import { serverNowMs } from "../api/socket";
import type { HostSample } from "../api/types";
import { DataTable } from "../components/DataTable";
import { FilterBar, filterScope } from "../components/FilterBar";
import { UNKNOWN } from "../components/figures";
import { type Measure, Sparkline } from "../components/plots";
import type { Column, TableSpec } from "../components/tableSpec";
import { Age, Name, State } from "../components/text";
import { clockAheadMs, clusterSummary, hosts, master } from "../state/cluster";
import { isReachable } from "../state/copies";
import { size } from "../state/format";
import { useQuery } from "../state/query";
import { query } from "../state/route";
import { filteredNames, hasReservations, intents, processCounts } from "../state/summary";
import { hostMeter } from "../state/usage";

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
    top: 16_384,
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

/** A column with a figure of the host. `needs` is the key that the host reports if it lacks it. */
function measured(
  title: string,
  needs: string,
  of: (sample: HostSample) => number,
  show: (value: number) => ComponentChildren,
): Column {
  const figure = (name: string, age: "last" | "recent") => {
    const sample = hostMeter[age](name)?.value;
    return sample && !sample.unavailable.includes(needs) ? of(sample) : undefined;
  };
  return {
    id: title.toLowerCase(),
    title,
    isNumber: true,
    isMeasured: true,
    cell: (name) => {
      const value = figure(name, "recent");
      return value === undefined ? UNKNOWN : show(value);
    },
    tooltip: (name) => hostMeter.last(name)?.problem,
    rank: (name) => figure(name, "last"),
  };
}

const gauge = (value: number) => (
  <>
    <span class={value < 90 ? "gauge" : "gauge full"}>
      <span style={{ width: `${value}%` }} />
    </span>
    {value.toFixed(0)} %
  </>
);

/** Returns how many processes run on a host. Those on an unreachable host do not count. */
const runningOn = (name: string) =>
  isReachable(name) ? (processCounts.value.byHost.get(name) ?? 0) : undefined;

const TABLE: TableSpec = {
  kind: "host-table",
  nouns: ["host", "hosts"],
  sort: "name",
  columns: [
    {
      id: "name",
      title: "Name",
      cell: (name) => <Name kind="host" name={name} inGrid />,
      tooltip: (name) => name,
    },
    {
      id: "state",
      title: "State",
      cell: (name) => <State name={hosts.get(name)?.statename ?? "UNKNOWN"} />,
      rank: (name) => `${+isReachable(name)} ${hosts.peek(name)?.statename}`,
    },
    { id: "notes", title: "Notes", cell: (name) => <HostMarks name={name} /> },
    {
      id: "loading",
      title: "Reserved capacity",
      isNumber: true,
      cell: (name) => `${hosts.get(name)?.loading ?? 0} %`,
      rank: (name) => hosts.peek(name)?.loading,
    },
    {
      id: "count",
      title: "Processes",
      isNumber: true,
      cell: (name) => runningOn(name) ?? UNKNOWN,
      rank: runningOn,
    },
    measured("CPU", "cpu_percent", (sample) => sample.cpu_percent, gauge),
    measured(
      "Memory",
      "memory_used_bytes",
      (sample) => (100 * sample.memory_used_bytes) / sample.memory_total_bytes,
      gauge,
    ),
    measured(
      "Network",
      "network_sent_bytes_per_s",
      (sample) => sample.network_received_bytes_per_s + sample.network_sent_bytes_per_s,
      (value) => `${size(value)}/s`,
    ),
  ],
  subjectOf: (name) => `host:${name}`,
  actionsOf: hostActions,
  rowActions: ["Drain", "Undrain"],
  bulkActions: ["Drain", "Undrain"],
  meter: hostMeter,
  hostsOf: (name) => [name],
};

const UNRESERVED_TABLE: TableSpec = {
  ...TABLE,
  kind: "host-table unreserved",
  columns: TABLE.columns.filter(({ id }) => id !== "loading"),
};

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
      <DataTable
        spec={hasReservations.value ? TABLE : UNRESERVED_TABLE}
        label="Hosts"
        keys={keys}
        scope={filterScope()}
        empty="No hosts match the filter."
        isMain
      />
    </section>
  );
}
