// The copies of one process: a row for each host that has the program, with actions on that copy.
import { useComputed, useSignal } from "@preact/signals";
import { useMemo } from "preact/hooks";
import { copyActions } from "../actions/catalogue";
import type { HostFacts } from "../api/types";
import { DataTable } from "../components/DataTable";
import { usageColumns } from "../components/figures";
import type { TableSpec } from "../components/tableSpec";
import { Answered, Name, State } from "../components/text";
import { health, hosts, processes, recentEntries, revision } from "../state/cluster";
import { byName, toneOf, worstHealth } from "../state/format";
import { useQuery } from "../state/query";
import { intents, suspensionOf } from "../state/summary";
import { processMeter } from "../state/usage";

/** The states in which a host is listed in the `addresses` of a process. */
const PRESENT_STATES = ["STARTING", "RUNNING", "BACKOFF", "STOPPING"];

/** The facts are polled and the process status is live, so the status has precedence. */
function CopyState({ namespec, facts }: { namespec: string; facts: HostFacts | undefined }) {
  if (!facts) return <State name="removed" />;
  const { address, expected } = facts;
  if (hosts.get(address)?.statename !== "RUNNING")
    return <State name="host unreachable" tone="unknown" />;
  const { addresses = [], statename: merged } = processes.get(namespec)?.body ?? {};
  const statename = (addresses.join() === address && merged) || facts.statename;
  if (addresses.includes(address) !== PRESENT_STATES.includes(statename))
    return <State name="updating" tone="unknown" />;
  const checks = health.get(namespec)?.filter((each) => each.address === address);
  const shown = suspensionOf(namespec, address)
    ? "SUSPENDED"
    : worstHealth(statename, checks)?.statename;
  if (shown) return <State name={`${statename} (${shown.toLowerCase()})`} tone={toneOf(shown)} />;
  const isHeld = intents.value.has(`process ${namespec} ${address}`);
  return (
    <>
      <State name={statename} tone={toneOf(statename, expected)} />{" "}
      {isHeld && <span class="mark">kept stopped</span>}
    </>
  );
}

export function Copies({ namespec }: { namespec: string }) {
  const process = processes.get(namespec);
  // A change of one copy always produces an event, but may leave the process status as it was.
  const event = useComputed(() => {
    void revision.value;
    return recentEntries.findLast(({ who }) => who === namespec);
  }).value;
  const version = useMemo(() => [process, event], [process, event]);
  const answer = useQuery("get_process_facts", { namespec }, { everyMs: 5000, version });
  const facts = useSignal(new Map<string, HostFacts>());
  const keys = useMemo(() => {
    facts.value = new Map(answer.value?.map((each) => [each.address, each]));
    return [...facts.peek().keys()].sort(byName);
  }, [answer.value]);
  const spec = useMemo((): TableSpec => {
    const runsOn = (host: string) => !!processes.get(namespec)?.body.addresses.includes(host);
    return {
      kind: "copy-table",
      nouns: ["the copy on", "copies"],
      sort: "state",
      columns: [
        { id: "name", title: "Host", cell: (host) => <Name kind="host" name={host} inGrid /> },
        {
          id: "state",
          title: "State",
          cell: (host) => <CopyState namespec={namespec} facts={facts.value.get(host)} />,
          rank: (host) => +!runsOn(host),
        },
        ...usageColumns((host) => [[namespec], host]),
      ],
      subjectOf: () => "",
      actionsOf: (host) => copyActions(namespec, host),
      rowActions: ["Start", "Restart", "Stop", "Move"],
      bulkActions: [],
      place: `process:${namespec}`,
      meter: processMeter,
      hostsOf: (host) => (runsOn(host) ? [host] : []),
    };
  }, [namespec]);
  return (
    <Answered answer={answer}>
      {() => <DataTable spec={spec} label="Copies" keys={keys} empty="No host has this program." />}
    </Answered>
  );
}
