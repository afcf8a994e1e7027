// The detail panel of the selected object. It takes the focus, and restores it on closing.
import { useLayoutEffect, useRef } from "preact/hooks";
import { ActionBar } from "../actions/ActionBar";
import { clusterActions } from "../actions/catalogue";
import { HealthBadge } from "../components/HealthBadge";
import { Pairs, State } from "../components/text";
import { clusterState, clusterSummary, hosts } from "../state/cluster";
import { formatList, formatNumber } from "../state/format";
import { listedApplications, listedProcesses } from "../state/summary";
import { HostDetail } from "./HostDetail";
import { Panel, Sheet } from "./Panel";
import { ProcessDetail } from "./ProcessDetail";

function ClusterDetail() {
  const { address, master, quorum, rules, fenced, absent, cluster_health } = clusterSummary.value;
  const facts = {
    Master: master || "none",
    Quorum: quorum ? "reached" : "lost, so no programs are started or moved",
    "Rules checksum": rules || "none",
    Hosts: hosts.names.value.length,
    "Fenced hosts": formatList(fenced, 20),
    "Absent hosts": formatList(absent, 20),
    Applications: formatNumber(listedApplications.value.length),
    Processes: formatNumber(listedProcesses.value.length),
  };
  return (
    <Panel
      kind="Cluster"
      name="All hosts"
      state={
        <>
          <HealthBadge status={cluster_health} />{" "}
          <span class="neutral">
            <State name={clusterState.value} />
          </span>
        </>
      }
      about={`data from ${address}`}
      actions={<ActionBar place="cluster" actions={clusterActions()} />}
      tabs={{
        Details: (
          <Sheet>
            <Pairs of={facts} />
          </Sheet>
        ),
      }}
    />
  );
}

const DETAILS = new Map([
  ["host", HostDetail],
  ["process", ProcessDetail],
]);

export function Detail({ show }: { show: string }) {
  const [kind = "", ...name] = show.split(":");
  const Subject = DETAILS.get(kind) ?? ClusterDetail;
  const panel = useRef<HTMLElement>(null);
  const opener = useRef<HTMLElement | null>(null);
  useLayoutEffect(() => {
    const active = document.activeElement;
    if (panel.current?.contains(active)) return;
    opener.current =
      active?.closest<HTMLElement>("[role=grid]") ?? active?.closest("a") ?? opener.current;
    panel.current?.focus();
  }, [show]);
  // On a phone, the element that opened this panel is hidden until the panel is removed.
  useLayoutEffect(
    () => () =>
      queueMicrotask(
        () =>
          document.activeElement === document.body &&
          opener.current?.focus({ preventScroll: true }),
      ),
    [],
  );
  return (
    <aside class="box" aria-label="Details" tabIndex={-1} ref={panel}>
      <Subject key={show} name={name.join(":")} />
    </aside>
  );
}
