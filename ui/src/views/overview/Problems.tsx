// The problems of the cluster, which the server groups by cause, with the buttons that help.
import { ArrowRight, CircleCheck, CircleHelp, CircleX, TriangleAlert } from "lucide-preact";
import { useState } from "preact/hooks";
import { ActionDialog, disabledReason, isDeliberate } from "../../actions/ActionBar";
import { type Action, conflictActions } from "../../actions/catalogue";
import { sendCommand } from "../../actions/commands";
import { CommandIcon, isDestructive } from "../../actions/look";
import { repairAction } from "../../actions/repairs";
import type { ClusterProblem } from "../../api/types";
import { HeldList } from "../../components/held";
import { Age, Name, Sentence } from "../../components/text";
import { clusterSummary, freshness, processes } from "../../state/cluster";
import { deploymentsText } from "../../state/deployments";
import { formatNumber, pluralize } from "../../state/format";
import { useQuery } from "../../state/query";
import { linkTo } from "../../state/route";

const PROCESSES_MAX = 5;
/** Limits the queries: a network partition may leave hundreds of conflicts, and each is costly. */
const DATED_MAX = 10;
/** The codes of the problems whose cause only the program's own output can show. */
const EXPLAINED_BY_LOG = ["job_failed", "job_overdue", "crash_loop", "keeps_failing"];

/** The hosts on which a process in conflict runs, and for how long. */
function Copies({ name, isDated }: { name: string; isDated: boolean }) {
  const places = processes.get(name)?.body.addresses ?? [];
  const facts = useQuery("get_process_facts", isDated ? { namespec: name } : null, {
    version: places.join(),
  }).value;
  return (
    <ul class="affected">
      {places.slice(0, PROCESSES_MAX).map((host) => {
        const dateMs = facts?.find((each) => each.address === host)?.event_time_ms;
        return (
          <li key={host}>
            <TriangleAlert class="busy" />
            <p>
              runs on <Name kind="host" name={host} />
              {!!dateMs && (
                <>
                  {" "}
                  for <Age dateMs={dateMs} />
                </>
              )}
            </p>
          </li>
        );
      })}
    </ul>
  );
}

type AffectedProcess = ClusterProblem["processes"][number];

/** Groups the processes that have moved to the same host, or are down for the same reason. */
function byOutcome(processes: AffectedProcess[]) {
  const groups = new Map<string, AffectedProcess & { names: string[] }>();
  for (const each of processes) {
    const outcome = each.has_moved ? each.address : each.reason;
    const names = [...(groups.get(outcome)?.names ?? []), each.namespec];
    groups.set(outcome, { ...each, names });
  }
  return [...groups.values()];
}

function Affected({ problem }: { problem: ClusterProblem }) {
  const shown = problem.processes.slice(0, PROCESSES_MAX);
  const more = problem.more + problem.processes.length - shown.length;
  // The title and the reason already describe a process that is the subject of the problem.
  const others = shown.filter(({ namespec }) => problem.subject !== `process:${namespec}`);
  if (!others.length) return null;
  return (
    <ul class="affected">
      {byOutcome(others).map(({ names, has_moved, address, reason }) => (
        <li key={names[0]}>
          {has_moved ? <ArrowRight class="good" /> : <CircleX class="bad" />}
          <p>
            {names.map((name, index) => (
              <>
                {index > 0 && ", "}
                <Name kind="process" name={name} />
              </>
            ))}{" "}
            {has_moved ? (
              `moved to ${address}`
            ) : (
              <span class="quiet" title={reason}>
                — {reason}
              </span>
            )}
          </p>
        </li>
      ))}
      {more > 0 && (
        <li>
          <a href={linkTo("processes", { wrong: "1" })}>and {formatNumber(more)} more</a>
        </li>
      )}
    </ul>
  );
}

/** A list that is in use, and a dialog, keep showing a problem that has ended. */
function endedReason(id: string, { command, label }: Action): string | false {
  const problem = clusterSummary.value.problems.find((each) => each.id === id);
  if (!problem) return "this problem has ended";
  // The strategies for all conflicts are not among the actions that the server offers.
  const isOffered = command === "conciliate" || problem.actions.some((e) => e.label === label);
  return !isOffered && "this action no longer applies";
}

type Ask = (request: { id: string; action: Action }) => void;

function Buttons({ id, actions, ask }: { id: string; actions: Action[]; ask: Ask }) {
  const reasons = actions.map((action) => disabledReason(action, endedReason(id, action)));
  const reason = reasons.find(Boolean);
  return actions.length ? (
    <>
      <div class="controls">
        {actions.map((action, index) => (
          <button
            type="button"
            key={action.title}
            class={isDestructive(action.command) ? "small destructive" : "small"}
            aria-disabled={!!reasons[index]}
            title={reasons[index]}
            onClick={(event) => !reasons[index] && isDeliberate(event) && ask({ id, action })}
          >
            <CommandIcon command={action.command} />
            {action.label}
          </button>
        ))}
      </div>
      {reason && (
        <p class="quiet">
          <Sentence text={`Unavailable: ${reason}`} />
        </p>
      )}
    </>
  ) : null;
}

/** Returns the link to the log on the host where a process failed, which it may have left. */
function linkToLog({ subject, processes }: ClusterProblem): string {
  const name = subject.slice("process:".length);
  const host = processes.find(({ namespec }) => namespec === name)?.address;
  return linkTo("logs", { of: name, on: host });
}

interface ProblemProps {
  problem: ClusterProblem;
  /** The position among the conflicts, or -1 for any other problem. */
  conflictIndex: number;
  ask: Ask;
}

function Problem({ problem, conflictIndex, ask }: ProblemProps) {
  const { id, code, subject, title, reason, actions } = problem;
  const conflicts = clusterSummary.value.conflicts.length;
  return (
    <>
      <TriangleAlert class="bad" />
      <h3>
        <Sentence text={title} />
      </h3>
      {reason && (
        <p title={reason}>
          <Sentence text={reason} />
        </p>
      )}
      {EXPLAINED_BY_LOG.includes(code) && (
        <p>
          <a href={linkToLog(problem)}>Open its log</a>
        </p>
      )}
      {conflictIndex < 0 ? (
        <Affected problem={problem} />
      ) : (
        <Copies name={subject.slice("process:".length)} isDated={conflictIndex < DATED_MAX} />
      )}
      <Buttons id={id} actions={actions.map(repairAction)} ask={ask} />
      {conflictIndex === 0 && (
        <>
          <p class="quiet">
            Or apply a strategy{conflicts > 1 && ` to all ${pluralize(conflicts, "conflict")}`}:
          </p>
          <Buttons id={id} actions={conflictActions()} ask={ask} />
        </>
      )}
    </>
  );
}

function NoProblems() {
  const { cluster_health } = clusterSummary.value;
  if (freshness.value !== "live")
    return (
      <>
        <CircleHelp />
        Unknown until the connection is live again
      </>
    );
  // A member cannot diagnose processes, so it has no problems until its director has sent them.
  return cluster_health === "Degraded" || cluster_health === "Down" ? (
    <>
      <CircleHelp />
      This host does not know the cause. Open the web UI of a director, or see the{" "}
      <a href={linkTo("processes", { wrong: "1" })}>processes with problems</a>.
    </>
  ) : (
    <>
      <CircleCheck class="good" />
      No problems
    </>
  );
}

export function Problems() {
  // The dialog keeps its action, whatever happens to the list.
  const [asked, ask] = useState<Parameters<Ask>[0] | null>(null);
  const all = clusterSummary.value.problems;
  const conflicts = all.filter(({ cause }) => cause === "conflict");
  const updates = deploymentsText();
  const items = new Map(
    all.map((each) => [
      each.id,
      <Problem problem={each} conflictIndex={conflicts.indexOf(each)} ask={ask} />,
    ]),
  );
  return (
    <section class="box problems-box">
      {updates && <p class="update-progress">{updates}</p>}
      <div class="box-head">
        <h2>Problems {all.length > 0 && <span class="count">{all.length}</span>}</h2>
      </div>
      <HeldList label="Problems" class="problems" items={items} empty={<NoProblems />} />
      {asked && (
        <ActionDialog
          action={asked.action}
          off={disabledReason(asked.action, endedReason(asked.id, asked.action))}
          end={(action) => {
            ask(null);
            // No view has this place, so the result appears in the footer and outlasts the problem.
            if (action) sendCommand(action, "problems");
          }}
        />
      )}
    </section>
  );
}
