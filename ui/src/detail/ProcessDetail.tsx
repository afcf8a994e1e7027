// The detail panel of a process. The first tab explains its state and shows its output.
import { useMemo } from "preact/hooks";
import { ActionBar } from "../actions/ActionBar";
import { processActions } from "../actions/catalogue";
import { serverNowMs } from "../api/socket";
import type { ProcessSample, Why } from "../api/types";
import { type Measure, Sparkline } from "../components/plots";
import { Answered, Choice, Clock, Name, Pairs, Sentence, State } from "../components/text";
import { clockAheadMs, health, hosts, processes } from "../state/cluster";
import { exitText, formatDuration, formatList, size, toneOf } from "../state/format";
import { type Answer, useQuery } from "../state/query";
import { go, linkWith, query } from "../state/route";
import { percent } from "../views/Hosts";
import { ProcessMarks, ProcessState, placesText } from "../views/Processes";
import { OwnTimeline } from "../views/Timeline";
import { Copies } from "./Copies";
import { Panel, RuleText, Sheet } from "./Panel";
import { Tail } from "./Tail";

const WANTED: Record<string, string> = {
  auto: "determined by the rules",
  started: "started; no operator has stopped it since",
  stopped: "stopped until an operator starts it",
  disabled: "disabled; cannot start until it is enabled",
  surplus: "scaled down until an operator raises the count",
};

const MEASURES: Measure<ProcessSample>[] = [
  { label: "CPU", of: (sample) => sample.cpu_percent, text: percent, top: 10 },
  { label: "Memory", of: (sample) => sample.memory_bytes, text: size, top: 1 },
];

/** Returns the hosts where a process can start, and the other hosts grouped by reason. */
function placesOf(why: Why): Record<string, string> {
  const places = why.places.filter(({ address }) => !why.addresses.includes(address));
  const hostsFor = (reason: string) =>
    formatList(places.filter(({ refused }) => refused === reason).map(({ address }) => address));
  const reasons = [...new Set(places.map(({ refused }) => refused))].filter(Boolean);
  return {
    "Can start on": hostsFor("") || (why.addresses.length ? "" : "no host"),
    "Cannot start on": reasons.map((reason) => `${hostsFor(reason)}: it ${reason}`).join("; "),
  };
}

function Reasons({ answer }: { answer: Answer<Why> }) {
  return (
    <Sheet>
      <Answered answer={answer}>
        {(why) => (
          <>
            <Pairs
              of={{
                "Desired state":
                  why.managed || why.wanted !== "auto"
                    ? (WANTED[why.wanted] ?? why.wanted)
                    : "no option failover, so Supervisor controls it",
                "Requested by": ["stopped", "disabled", "surplus"].includes(why.wanted)
                  ? why.wanted_why
                  : "",
                Count: why.scale ? `${why.scale.count} of ${why.scale.numprocs}` : "",
                "Last decision": why.decided || (why.slots.length === 1 ? why.slots[0]?.why : ""),
                "Decided by": why.slots.length === 1 ? why.slots[0]?.details : "",
                Arguments: why.arguments,
                ...placesOf(why),
              }}
            />
            <ol class="changes" aria-label="Recent state changes">
              {why.transitions.toReversed().map((change) => (
                <li key={`${change.date_ms} ${change.address} ${change.to}`}>
                  <Clock dateMs={change.date_ms} />{" "}
                  <span>
                    <State name={change.to} /> on {change.address}
                    {change.why && `: ${change.why}`}
                    {change.details && ` (${change.details})`}
                  </span>
                </li>
              ))}
            </ol>
          </>
        )}
      </Answered>
    </Sheet>
  );
}

function Facts({ namespec }: { namespec: string }) {
  const process = processes.get(namespec);
  const checks = health.get(namespec);
  const version = useMemo(() => [process, checks], [process, checks]);
  const answer = useQuery("get_process_facts", { namespec }, { everyMs: 10_000, version });
  return (
    <Sheet>
      <Answered answer={answer}>
        {(all) =>
          all
            .toSorted((a, b) => b.event_time_ms - a.event_time_ms)
            .map((facts) => (
              <div key={facts.address}>
                <h3>
                  On {facts.address}
                  {hosts.get(facts.address)?.statename !== "RUNNING" && ", last known"}
                </h3>
                <Pairs
                  of={{
                    State: (
                      <State
                        name={facts.statename}
                        tone={toneOf(facts.statename, facts.expected)}
                      />
                    ),
                    Health:
                      facts.health === "NONE" ? (
                        ""
                      ) : (
                        <>
                          <State name={facts.health} /> {facts.health_reason}
                        </>
                      ),
                    Since: facts.event_time_ms ? <Clock dateMs={facts.event_time_ms} /> : "",
                    PID: facts.pid || "",
                    Restarts: facts.restarts,
                    "Last exit":
                      exitText(facts) +
                      (facts.run_time_ms === null
                        ? ""
                        : ` after ${formatDuration(facts.run_time_ms)}`),
                    Cause: facts.cause,
                  }}
                />
              </div>
            ))
        }
      </Answered>
    </Sheet>
  );
}

function Statistics({ namespec, places }: { namespec: string; places: string[] }) {
  const name = query.value.on ?? places[0];
  const answer = useQuery("get_statistics_history", name ? { name, namespec } : null, {
    everyMs: 5000,
  });
  if (!name)
    return <p class="padded">There are no statistics because the process is not running.</p>;
  return (
    <Sheet>
      <Choice label="On host" value={name} options={places} choose={(on) => go(linkWith({ on }))} />
      <Answered answer={answer}>
        {({ process }) =>
          MEASURES.map((measure) => (
            <Sparkline
              key={measure.label}
              measure={measure}
              samples={process}
              nowMs={serverNowMs() + clockAheadMs(name)}
            />
          ))
        }
      </Answered>
      <p class="quiet">Last ten minutes, including child processes.</p>
    </Sheet>
  );
}

export function ProcessDetail({ name }: { name: string }) {
  const process = processes.get(name);
  const places = placesText(process?.body);
  const why = useQuery("why", { namespec: name }, { everyMs: 2000, version: process });
  return (
    <Panel
      kind="Process"
      name={name}
      state={
        <>
          <ProcessState body={process?.body} /> <ProcessMarks name={name} />
        </>
      }
      about={
        <>
          in application <Name kind="application" name={name.split(":")[0] ?? ""} />,{" "}
          {places ? <Sentence text={`on ${places}`} /> : "not running"}
        </>
      }
      actions={
        <ActionBar
          place={`process:${name}`}
          actions={processActions(name, !!why.value?.rule.required, why.value?.scale)}
        />
      }
      rareTabs={["Details", "Rules", "Statistics", "Timeline"]}
      tabs={{
        Why: (
          <>
            <div class="half">
              <Reasons answer={why} />
            </div>
            <Tail namespec={name} />
          </>
        ),
        Tail: <Tail namespec={name} />,
        Copies: <Copies namespec={name} />,
        Details: <Facts namespec={name} />,
        Rules: (
          <Sheet>
            <Answered answer={why}>
              {({ rule, managed }) => <RuleText rule={{ ...rule, managed }} />}
            </Answered>
          </Sheet>
        ),
        Statistics: <Statistics namespec={name} places={process?.body.addresses ?? []} />,
        Timeline: <OwnTimeline filter={{ process: name }} />,
      }}
    />
  );
}
