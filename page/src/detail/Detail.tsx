// The one panel for whatever is chosen. It takes the focus, and gives it back when it closes.
import { useLayoutEffect, useRef } from "preact/hooks";
import { ActBar } from "../acts/ActBar";
import { siteActs } from "../acts/catalogue";
import { Pairs, State } from "../parts/text";
import { applications, board, hosts, processes, siteState } from "../state/site";
import { figure, listed } from "../state/words";
import { ApplicationDetail } from "./ApplicationDetail";
import { HostDetail } from "./HostDetail";
import { Panel, Sheet } from "./Panel";
import { ProcessDetail } from "./ProcessDetail";

function SiteDetail() {
  const { address, master, quorum, rules, fenced, absent } = board.value;
  const facts = {
    Master: master || "none",
    Quorum: quorum ? "reached" : "lost, so no programs are started or moved",
    "Rules checksum": rules || "none",
    Hosts: hosts.names.value.length,
    "Fenced hosts": listed(fenced, 20),
    "Absent hosts": listed(absent, 20),
    Applications: figure(applications.names.value.length),
    Processes: figure(processes.names.value.length),
  };
  return (
    <Panel
      kind="Cluster"
      name="All hosts"
      state={<State name={siteState.value} />}
      about={`data from ${address}`}
      acts={<ActBar place="site" acts={siteActs()} />}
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
  ["application", ApplicationDetail],
  ["process", ProcessDetail],
]);

export function Detail({ show }: { show: string }) {
  const [kind = "", ...name] = show.split(":");
  const Subject = DETAILS.get(kind) ?? SiteDetail;
  const panel = useRef<HTMLElement>(null);
  const opener = useRef<HTMLElement | null>(null);
  useLayoutEffect(() => {
    const active = document.activeElement;
    if (panel.current?.contains(active)) return;
    opener.current =
      active?.closest<HTMLElement>("[role=grid]") ?? active?.closest("a") ?? opener.current;
    panel.current?.focus();
  }, [show]);
  // on a phone the opener is hidden until this panel is gone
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
