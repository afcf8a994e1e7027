// Displays plans: the steps of a dry run, and the progress of a running plan.
import type { DryRun, Plan } from "../api/types";
import { processes, revision } from "../state/cluster";
import { formatList, formatNumber } from "../state/format";
import { Standbys } from "./Standbys";

const STEPS_MAX = 200;

export function Steps({ run }: { run: DryRun }) {
  return (
    <div class="steps">
      {[...(run.warnings ?? []), ...run.problems, ...(run.risks ?? [])].map((text) => (
        <p class="problem" key={text}>
          {text}
        </p>
      ))}
      {run.down.length > 0 && (
        <p class="problem">Not running afterwards: {formatList(run.down, 20)}</p>
      )}
      {run.reduced && (
        <p class="problem">One copy fewer afterwards: {formatList(run.reduced, STEPS_MAX)}</p>
      )}
      {run.steps.length ? (
        <table>
          <thead>
            <tr>
              <th>Step</th>
              <th>Action</th>
              <th>Process</th>
              <th>Host</th>
            </tr>
          </thead>
          <tbody>
            {run.steps.slice(0, STEPS_MAX).map(({ step, verb, namespec, address }) => (
              <tr>
                <td>{step}</td>
                <td>{verb}</td>
                <td>{namespec}</td>
                <td>{address}</td>
              </tr>
            ))}
          </tbody>
        </table>
      ) : (
        <p>Nothing would be started or stopped.</p>
      )}
      {run.steps.length > STEPS_MAX && (
        <p>
          {formatNumber(run.steps.length - STEPS_MAX)} more actions are not shown. Run{" "}
          <code>supvisors what-if</code> to list them all.
        </p>
      )}
      {Object.entries(run.standbys ?? {}).map(([name, hosts]) => (
        <Standbys key={name} label={`Ready standbys of ${name}`} hosts={hosts} />
      ))}
      {run.notes.map((text) => (
        <p class="quiet" key={text}>
          Note: {text}
        </p>
      ))}
    </div>
  );
}

/** Describes the current step of a plan and the processes that are still waiting. */
export function progressText({ verb, active, waiting }: Plan): string {
  void revision.value;
  const now = active.map(
    (name) => `${name} (${processes.peek(name)?.body.statename ?? "removed"})`,
  );
  // While a plan stops, a process may wait to be stopped or, in a restart, to be started again.
  const next = verb === "start" ? "then: start" : "waiting:";
  const parts = [
    now.length && `now: ${verb} ${formatList(now)}`,
    waiting.length && `${next} ${formatList(waiting)}`,
  ];
  return parts.filter(Boolean).join(" · ");
}
