// Dry runs: the master's decision logic runs on a copy of the state, and changes nothing.
import { Steps } from "../components/plans";
import { Answered, Choice } from "../components/text";
import { applications, hosts, rulesDigest } from "../state/cluster";
import { useQuery } from "../state/query";
import { go, linkWith, query } from "../state/route";
import { hostsDown } from "../state/summary";

const CASES = [
  ["loss", "a host is lost"],
  ["drain", "a host is drained"],
  ["start", "an application is started"],
  ["restart", "an application is restarted"],
  ["stop", "an application is stopped"],
] as const;

const isOfHost = (verb: string) => verb === "loss" || verb === "drain";

export function WhatIf() {
  const [verb] = CASES.find(([key]) => key === query.value.case) ?? CASES[0];
  const names = (isOfHost(verb) ? hosts : applications).names.value;
  const name = query.value.of ?? names[0] ?? "";
  const run = useQuery(
    `plan_${verb}`,
    { name },
    { everyMs: 10_000, version: `${hostsDown.value} ${rulesDigest.value}` },
  );
  return (
    <section class="box">
      <div class="filter">
        <div class="controls roomy">
          <Choice
            label="What if"
            value={verb}
            options={CASES}
            choose={(next) =>
              go(linkWith({ case: next, of: isOfHost(next) === isOfHost(verb) ? name : "" }))
            }
          />
          <Choice
            label={isOfHost(verb) ? "Host" : "Application"}
            value={name}
            options={names}
            choose={(of) => go(linkWith({ of }))}
          />
        </div>
      </div>
      <div class="scroll padded prose" tabIndex={0}>
        <p class="quiet">
          This dry run shows what the master would do, without changing anything. It assumes that
          every start and stop succeeds, and is refreshed every 10 seconds.
        </p>
        <Answered answer={run}>{(run) => <Steps run={run} />}</Answered>
      </div>
    </section>
  );
}
