// The state of a process on one host. The stream has only one status for all its copies.
import { useComputed } from "@preact/signals";
import { useMemo } from "preact/hooks";
import type { HostFacts } from "../api/types";
import { health, hosts, processes, recentEntries, revision } from "../state/cluster";
import { toneOf, worstHealth } from "../state/format";
import { useQuery } from "../state/query";
import { intents, isCrashing, suspensionOf } from "../state/summary";
import { State } from "./text";

/** Returns the facts about a process on each host, and keeps them current. */
export function useCopies(namespec: string) {
  const process = processes.get(namespec);
  // A change of one copy always produces an event, but may leave the process status as it was.
  const event = useComputed(() => {
    void revision.value;
    return recentEntries.findLast(({ who }) => who === namespec);
  }).value;
  const version = useMemo(() => [process, event], [process, event]);
  return useQuery("get_process_facts", { namespec }, { everyMs: 5000, version });
}

/** The states in which a host is listed in the `addresses` of a process. */
const PRESENT_STATES = ["STARTING", "RUNNING", "BACKOFF", "STOPPING"];

/** The facts are polled and the process status is live, so the status has precedence. */
export function CopyState({ namespec, facts }: { namespec: string; facts: HostFacts | undefined }) {
  if (!facts) return <State name="removed" />;
  const { address, expected } = facts;
  if (hosts.get(address)?.statename !== "RUNNING")
    return <State name={`${facts.statename}, last known`} tone="unknown" />;
  const body = processes.get(namespec)?.body;
  const { addresses = [], statename: merged } = body ?? {};
  const statename = (addresses.join() === address && merged) || facts.statename;
  if (addresses.includes(address) !== PRESENT_STATES.includes(statename))
    return <State name="updating" tone="unknown" />;
  const checks = health.get(namespec)?.filter((each) => each.address === address);
  const shown = suspensionOf(namespec, address)
    ? "SUSPENDED"
    : worstHealth(statename, checks)?.statename;
  if (shown) return <State name={`${statename} (${shown.toLowerCase()})`} tone={toneOf(shown)} />;
  if (body && addresses.includes(address) && isCrashing(namespec, body, address))
    return <State name={`${statename} (crash loop)`} tone="bad" />;
  const isHeld = intents.value.has(`process ${namespec} ${address}`);
  return (
    <>
      <State name={statename} tone={toneOf(statename, expected)} />{" "}
      {isHeld && <span class="mark">kept stopped</span>}
    </>
  );
}

export function StateOnHost({ namespec, host }: { namespec: string; host: string }) {
  const copies = useCopies(namespec).value;
  if (!copies) return <State name="updating" tone="unknown" />;
  return <CopyState namespec={namespec} facts={copies.find(({ address }) => address === host)} />;
}
