// Chooses the logs that the viewer follows for some processes.
import { useRef } from "preact/hooks";
import { processes } from "../state/cluster";
import { byName } from "../state/format";
import type { Target } from "./streams";

/** Returns a target for each copy of the processes, or for those on the host `on`. */
export function useTargets(namespecs: readonly string[], on: string): Target[] {
  // A copy that stops stays in the viewer, because its last lines show why.
  const seen = useRef(new Map<string, Set<string>>()).current;
  return namespecs.flatMap((namespec) => {
    const places = processes.get(namespec)?.body.addresses ?? [];
    if (places.length > 1 || seen.has(namespec))
      seen.set(namespec, new Set([...(seen.get(namespec) ?? []), ...places]));
    const hosts = on ? [on] : [...(seen.get(namespec) ?? [""])].sort(byName);
    return hosts.map((host) => ({ namespec, host }));
  });
}
