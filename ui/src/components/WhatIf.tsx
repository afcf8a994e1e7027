// Dry runs: the master's decision logic runs on a copy of the state, and changes nothing.
import { rulesDigest } from "../state/cluster";
import { useQuery } from "../state/query";
import { go, linkWith, query } from "../state/route";
import { hostsDown } from "../state/summary";
import { Steps } from "./plans";
import { Answered } from "./text";

const CASES = {
  host: [
    ["loss", "is lost"],
    ["drain", "is drained"],
  ],
  application: [
    ["start", "is started"],
    ["restart", "is restarted"],
    ["stop", "is stopped"],
  ],
} as const;

export function WhatIf({ kind, name }: { kind: keyof typeof CASES; name: string }) {
  const cases = CASES[kind];
  const [verb] = cases.find(([key]) => key === query.value.case) ?? cases[0];
  const run = useQuery(
    `plan_${verb}`,
    { name },
    { everyMs: 10_000, version: `${hostsDown.value} ${rulesDigest.value}` },
  );
  return (
    <div class="scroll padded prose" tabIndex={0}>
      <h3 id={`what-if-${kind}`}>What if this {kind}…</h3>
      <div class="controls" role="group" aria-labelledby={`what-if-${kind}`}>
        {cases.map(([key, text]) => (
          <button
            type="button"
            key={key}
            aria-pressed={key === verb}
            onClick={() => go(linkWith({ case: key }))}
          >
            {text}
          </button>
        ))}
      </div>
      <p class="quiet">
        This dry run shows what the master would do, without changing anything. It assumes that
        every start and stop succeeds, and is refreshed every 10 seconds.
      </p>
      <Answered answer={run}>{(run) => <Steps run={run} />}</Answered>
    </div>
  );
}
