// Shows which hosts could take over an application now, and why the others could not.
import type { DryRun } from "../api/types";
import { formatList, formatNumber } from "../state/format";

type StandbyHosts = NonNullable<DryRun["standbys"]>[string];

const HOSTS_MAX = 5;

function readyText({ ready, ready_count }: StandbyHosts): string {
  if (ready_count > HOSTS_MAX) return `${formatNumber(ready_count)} hosts`;
  return ready.length ? formatList(ready, HOSTS_MAX) : "none";
}

function othersText({ others, other_count }: StandbyHosts): string {
  const reasons = others.slice(0, HOSTS_MAX).map(({ address, text }) => `${address} ${text}`);
  if (other_count > reasons.length)
    reasons.push(`${formatNumber(other_count - reasons.length)} more`);
  return reasons.join("; ");
}

export function Standbys({ label, hosts }: { label: string; hosts: StandbyHosts }) {
  return (
    <p class="standbys">
      {label}: <span class={hosts.ready_count ? undefined : "busy"}>{readyText(hosts)}</span>
      {hosts.other_count > 0 && <span class="quiet"> ({othersText(hosts)})</span>}
    </p>
  );
}
