// The live output of a process in its detail panel.
import { onDemand } from "../components/onDemand";

export const Tail = onDemand(async () => {
  const { Viewer } = await import("../logs/Viewer");
  return ({ namespec }: { namespec: string }) => (
    <Viewer key={namespec} namespecs={[namespec]} isCompact />
  );
});
