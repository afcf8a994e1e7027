// The copies of one process: a row for each host that has the program, with actions on that copy.
import { useSignal } from "@preact/signals";
import { useMemo } from "preact/hooks";
import { copyActions } from "../actions/catalogue";
import type { HostFacts } from "../api/types";
import { CopyState, useCopies } from "../components/CopyState";
import { DataTable } from "../components/DataTable";
import { usageColumns } from "../components/figures";
import type { TableSpec } from "../components/tableSpec";
import { Answered, Name } from "../components/text";
import { processes } from "../state/cluster";
import { byName } from "../state/format";
import { processMeter } from "../state/usage";

export function Copies({ namespec }: { namespec: string }) {
  const answer = useCopies(namespec);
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
