// The table of processes.
import { useMemo } from "preact/hooks";
import { processRowActions } from "../actions/catalogue";
import type { ProcessBody } from "../api/types";
import { StateOnHost } from "../components/CopyState";
import { DataTable } from "../components/DataTable";
import { FilterBar, filterScope } from "../components/FilterBar";
import { copiesColumn, UNKNOWN, usageColumns } from "../components/figures";
import { PauseMark } from "../components/HealthBadge";
import type { TableSpec } from "../components/tableSpec";
import { Age, Name, State } from "../components/text";
import { clockAheadMs, clusterSummary, hosts, processes, revision } from "../state/cluster";
import { copiesOf, isReachable as isReachableNow } from "../state/copies";
import { type Filter, searchMatcher } from "../state/entries";
import { applicationOf, exitText, formatList, PROCESS_STATES, type Tone } from "../state/format";
import { query } from "../state/route";
import { intents, listedProcesses, namesWithProblems, reasonOf, stateOf } from "../state/summary";
import { hostsOf, processMeter } from "../state/usage";

export const STATES = Object.values(PROCESS_STATES);

const isReachable = (host: string) => hosts.get(host)?.statename === "RUNNING";

/** The state of a process, marked "last known" if none of its hosts is reachable. */
export function ProcessState({ body }: { body: ProcessBody | undefined }) {
  if (!body) return <State name="removed" />;
  if (body.addresses.length && !body.addresses.some(isReachable))
    return <State name={`${body.statename}, last known`} tone="unknown" />;
  return <State {...stateOf(body)} />;
}

/** Lists the hosts of a process. In a mixed list, unreachable hosts come first and are marked. */
export function placesText(body: ProcessBody | undefined): string {
  const places = body?.addresses ?? [];
  const reachable = places.filter(isReachable);
  return formatList(
    reachable.length
      ? [
          ...places.filter((host) => !isReachable(host)).map((host) => `${host} (last known)`),
          ...reachable,
        ]
      : places,
  );
}

const MARKS: Record<string, string> = { stopped: "kept stopped", surplus: "scaled down" };

export function ProcessMarks({ name }: { name: string }) {
  const wanted = intents.value.get(`process ${name}`)?.wanted;
  return (
    <>
      {clusterSummary.value.conflicts.includes(name) && <span class="mark bad">conflict</span>}
      {wanted && <span class="mark">{MARKS[wanted] ?? wanted}</span>}
      <PauseMark application={applicationOf(name)} />
    </>
  );
}

const bodyOf = (name: string) => processes.get(name)?.body;
const reasonText = (name: string) => {
  const process = processes.get(name);
  return process && reasonOf(process);
};

/** Returns when a process last changed state, on the server's clock; 0 for never. */
function changedMs(body: ProcessBody | undefined): number {
  return body?.last_event_time ? body.last_event_time * 1000 - clockAheadMs(body.addresses[0]) : 0;
}

const WORST_FIRST: Tone[] = ["bad", "unknown", "busy", "good", "rest"];

function stateRank(name: string): string | undefined {
  const body = processes.peek(name)?.body;
  if (!body) return undefined;
  const isLost = body.addresses.length > 0 && !body.addresses.some(isReachableNow);
  const { tone } = isLost ? { tone: "unknown" as const } : stateOf(body);
  return `${WORST_FIRST.indexOf(tone)} ${body.statename}`;
}

/** With a `host`, the state, CPU, memory and actions are those of the copies on that host. */
function processTable(host: string | undefined): TableSpec {
  return {
    kind: "process-table",
    nouns: ["process", "processes"],
    sort: "name",
    columns: [
      {
        id: "name",
        title: "Name",
        cell: (name) => <Name kind="process" name={name} inGrid />,
        tooltip: (name) => name,
      },
      {
        id: "state",
        title: "State",
        cell: (name) =>
          host && bodyOf(name)?.addresses.some((each) => each !== host) ? (
            <StateOnHost namespec={name} host={host} />
          ) : (
            <ProcessState body={bodyOf(name)} />
          ),
        rank: stateRank,
      },
      {
        id: "hosts",
        title: "Hosts",
        cell: (name) => placesText(bodyOf(name)) || UNKNOWN,
        tooltip: (name) => placesText(bodyOf(name)),
        rank: (name) => processes.peek(name)?.body.addresses[0],
      },
      copiesColumn(copiesOf),
      ...usageColumns((name) => [[name], host]),
      {
        id: "since",
        title: "Since",
        isNumber: true,
        cell: (name) => <Age dateMs={changedMs(bodyOf(name))} />,
        rank: (name) => -changedMs(processes.peek(name)?.body) || undefined,
      },
      {
        id: "restarts",
        title: "Restarts",
        isNumber: true,
        cell: (name) => processes.get(name)?.facts?.restarts,
        rank: (name) => processes.peek(name)?.facts?.restarts,
      },
      {
        id: "exit",
        title: "Last exit",
        cell: (name) => exitText(processes.get(name)?.facts ?? null),
        rank: (name) => exitText(processes.peek(name)?.facts ?? null) || undefined,
      },
      {
        id: "reason",
        title: "Reason",
        cell: (name) => (
          <>
            <ProcessMarks name={name} />
            {reasonText(name)}
          </>
        ),
        tooltip: reasonText,
      },
    ],
    subjectOf: (name) => `process:${name}`,
    actionsOf: (name) => processRowActions(name, host),
    rowActions: ["Start", "Restart", "Stop"],
    bulkActions: ["Start", "Restart", "Stop", "Enable", "Disable"],
    meter: processMeter,
    hostsOf: (name) => hostsOf([name], host),
  };
}

/** Returns the names to filter. A search or a chosen application also finds Supvisors' own. */
const candidatesOf = ({ find, application }: Filter) =>
  find || application ? processes.names.value : listedProcesses.value;

/** Returns the names of the processes that pass a filter. */
export function useProcessNames({ find, state, host, application, wrong }: Filter): string[] {
  const all = candidatesOf({ find, application });
  const named = useMemo(
    () =>
      all
        .filter((name) => !application || name.startsWith(`${application}:`))
        .filter(searchMatcher(find)),
    [all, find, application],
  );
  if (!state && !host && !wrong) return named;
  void revision.value;
  const problemNames = wrong && namesWithProblems.value;
  return named.filter((name) => {
    const body = processes.peek(name)?.body;
    return (
      (!state || body?.statename === state) &&
      (!host || body?.addresses.includes(host)) &&
      (!problemNames || problemNames.has(name))
    );
  });
}

export function ProcessGrid({
  host,
  ...props
}: {
  label: string;
  keys: string[];
  scope?: string;
  empty: string;
  host?: string;
  isMain?: boolean;
}) {
  return <DataTable spec={useMemo(() => processTable(host), [host])} {...props} />;
}

export function Processes() {
  const keys = useProcessNames(query.value);
  const row = (name: string) => {
    const process = processes.peek(name);
    return [name, process?.body.statename, process?.body.addresses, process && reasonOf(process)];
  };
  return (
    <section class="box">
      <FilterBar
        states={STATES}
        hasPlaces
        shown={keys.length}
        all={candidatesOf(query.value).length}
        rows={() => keys.map(row)}
      />
      <ProcessGrid
        label="Processes"
        keys={keys}
        host={query.value.host}
        isMain
        scope={filterScope()}
        empty={filterScope().trim() ? "No processes match the filter." : "There are no processes."}
      />
    </section>
  );
}
