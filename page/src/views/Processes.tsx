// Processes, by name.
import { useMemo } from "preact/hooks";
import type { ProcessBody } from "../door/types";
import { FilterBar, filterScope } from "../parts/FilterBar";
import { Cell, Grid } from "../parts/Grid";
import { Age, Name, State } from "../parts/text";
import { type Filter, finder } from "../state/entries";
import { query } from "../state/route";
import { board, clockAheadMs, hosts, processes, revision } from "../state/site";
import { intents, reasonOf, wrongNames } from "../state/summary";
import { exitText, listed, PROCESS_STATES, toneOf } from "../state/words";

export const STATES = Object.values(PROCESS_STATES);

const isHeard = (host: string) => hosts.get(host)?.statename === "RUNNING";

/** The state of a process. It is only the last known one when none of its hosts is heard. */
export function ProcessState({ body }: { body: ProcessBody | undefined }) {
  if (!body) return <State name="removed" />;
  if (body.addresses.length && !body.addresses.some(isHeard))
    return <State name={`${body.statename}, last known`} tone="unknown" />;
  return <State name={body.statename} tone={toneOf(body.statename, body.expected_exit)} />;
}

/** Returns where a process runs; hosts that are not heard come first, and are marked. */
export function placesText(body: ProcessBody | undefined): string {
  const places = body?.addresses ?? [];
  const heard = places.filter(isHeard);
  return listed(
    heard.length
      ? [...places.filter((host) => !isHeard(host)).map((host) => `${host} (last known)`), ...heard]
      : places,
  );
}

export function ProcessMarks({ name }: { name: string }) {
  const wanted = intents.value.get(`process ${name}`)?.wanted;
  return (
    <>
      {board.value.conflicts.includes(name) && <span class="mark bad">conflict</span>}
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
      all.filter((name) => !application || name.startsWith(`${application}:`)).filter(finder(find)),
    [all, find, application],
  );
  if (!state && !host && !wrong) return named;
  void revision.value;
  const troubled = wrong && wrongNames.value;
  return named.filter((name) => {
    const body = processes.peek(name)?.body;
    return (
      (!state || body?.statename === state) &&
      (!host || body?.addresses.includes(host)) &&
      (!troubled || troubled.has(name))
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
