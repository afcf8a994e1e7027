// Processes, by name.
import { useMemo } from "preact/hooks";
import type { ProcessBody } from "../api/types";
import { FilterBar, filterScope } from "../components/FilterBar";
import { Cell, Grid } from "../components/Grid";
import { Age, Name, State } from "../components/text";
import { clockAheadMs, clusterSummary, hosts, processes, revision } from "../state/cluster";
import { type Filter, searchMatcher } from "../state/entries";
import { exitText, formatList, PROCESS_STATES } from "../state/format";
import { query } from "../state/route";
import { intents, namesWithProblems, reasonOf, stateOf } from "../state/summary";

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

export function ProcessMarks({ name }: { name: string }) {
  const wanted = intents.value.get(`process ${name}`)?.wanted;
  return (
    <>
      {clusterSummary.value.conflicts.includes(name) && <span class="mark bad">conflict</span>}
      {wanted && <span class="mark">{wanted === "stopped" ? "kept stopped" : wanted}</span>}
    </>
  );
}

function ProcessCells({ name }: { name: string }) {
  const process = processes.get(name);
  const body = process?.body;
  const places = placesText(body);
  const reason = process && reasonOf(process);
  return (
    <>
      <Cell title={name}>
        <Name kind="process" name={name} inGrid />
      </Cell>
      <Cell>
        <ProcessState body={body} />
      </Cell>
      <Cell title={places}>{places || "—"}</Cell>
      <Cell>
        <Age
          dateMs={
            body?.last_event_time
              ? body.last_event_time * 1000 - clockAheadMs(body.addresses[0])
              : 0
          }
        />
      </Cell>
      <Cell>{process?.facts?.restarts}</Cell>
      <Cell>{exitText(process?.facts ?? null) || null}</Cell>
      <Cell title={reason}>
        <ProcessMarks name={name} />
        {reason}
      </Cell>
    </>
  );
}

/** Returns the names of the processes that pass a filter. */
export function useProcessNames({ find, state, host, application, wrong }: Filter): string[] {
  const all = processes.names.value;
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

export function ProcessGrid(props: {
  label: string;
  keys: string[];
  scope?: string;
  empty: string;
}) {
  return (
    <Grid
      kind="processes"
      columns={["Name", "State", "Hosts", "Since", "Restarts", "Last exit", "Reason"]}
      Cells={ProcessCells}
      subjectOf={(name) => `process:${name}`}
      {...props}
    />
  );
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
        all={processes.names.value.length}
        rows={() => keys.map(row)}
      />
      <ProcessGrid
        label="Processes"
        keys={keys}
        scope={filterScope()}
        empty="No processes match the filter."
      />
    </section>
  );
}
