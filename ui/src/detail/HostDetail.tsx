// The detail panel of a host.
import { ActionBar } from "../actions/ActionBar";
import { hostActions } from "../actions/catalogue";
import { Pairs, Sentence, State } from "../components/text";
import { WhatIf } from "../components/WhatIf";
import { hosts } from "../state/cluster";
import { size } from "../state/format";
import { linkWith } from "../state/route";
import { hasReservations } from "../state/summary";
import { HostMarks, useHostPlots } from "../views/Hosts";
import { ProcessGrid, useProcessNames } from "../views/Processes";
import { OwnTimeline } from "../views/Timeline";
import { Panel, Sheet } from "./Panel";

function Statistics({ name }: { name: string }) {
  const { plots, last, problem } = useHostPlots(name);
  if (problem)
    return (
      <Sheet>
        <p class="problem">
          <Sentence text={problem} />
        </p>
      </Sheet>
    );
  return (
    <Sheet>
      {plots}
      <p class="quiet">Last ten minutes. A gap means that no sample was taken.</p>
      {last && (
        <Pairs
          of={{
            Processors: last.cpu_count,
            "Load average": last.load.map((load) => load.toFixed(2)).join(", "),
            Memory: `${size(last.memory_used_bytes)} of ${size(last.memory_total_bytes)}`,
            Disks: last.disks.map((disk) => (
              <p key={disk.path}>
                {disk.path}: {size(disk.used_bytes)} of {size(disk.total_bytes)}
              </p>
            )),
          }}
        />
      )}
    </Sheet>
  );
}

function Running({ host }: { host: string }) {
  return (
    <ProcessGrid
      label="Processes on this host"
      keys={useProcessNames({ host })}
      host={host}
      empty="No processes are known to be running on this host."
    />
  );
}

export function HostDetail({ name }: { name: string }) {
  const host = hosts.get(name);
  return (
    <Panel
      kind="Host"
      name={name}
      state={
        <>
          <State name={host?.statename ?? "UNKNOWN"} /> <HostMarks name={name} />
        </>
      }
      about={
        <>
          <a href={linkWith({ tab: "what if", case: "loss" })}>What if this host fails?</a>
          {hasReservations.value && ` · reserved capacity ${host?.loading ?? 0} %`}
        </>
      }
      actions={
        <ActionBar
          place={`host:${name}`}
          actions={hostActions(name)}
          off={!host && "this host is not part of the cluster"}
        />
      }
      tabs={{
        Processes: <Running host={name} />,
        Statistics: <Statistics name={name} />,
        "What if": <WhatIf kind="host" name={name} />,
        Timeline: <OwnTimeline filter={{ host: name }} />,
      }}
    />
  );
}
