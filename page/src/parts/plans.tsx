// Plans of the engine: the steps of a dry run, and the progress of a real one.
import type { DryRun, Plan } from "../door/types";
import { processes, revision } from "../state/site";
import { figure, listed } from "../state/words";

const ORDERS_MAX = 200;

export function Steps({ run }: { run: DryRun }) {
  return (
    <div class="steps">
      {run.problems.map((text) => (
        <p class="problem" key={text}>
          {text}
        </p>
      ))}
      {run.down.length > 0 && <p class="problem">Not running afterwards: {listed(run.down, 20)}</p>}
      {run.orders.length ? (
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
            {run.orders.slice(0, ORDERS_MAX).map(({ step, verb, namespec, address }) => (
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
      {run.orders.length > ORDERS_MAX && (
        <p>
          {figure(run.orders.length - ORDERS_MAX)} more actions are not shown. Run{" "}
          <code>supvisors what-if</code> to list them all.
        </p>
      )}
      {run.notes.map((text) => (
        <p class="quiet" key={text}>
          Note: {text}
        </p>
      ))}
    </div>
  );
}

/** Returns the step that a plan is at, and the processes that wait for their turn. */
export function progressText({ verb, active, waiting }: Plan): string {
  void revision.value;
  const now = active.map(
    (name) => `${name} (${processes.peek(name)?.body.statename ?? "removed"})`,
  );
  // While a plan stops, a process may wait to be stopped or, in a restart, to be started again.
  const next = verb === "start" ? "then: start" : "waiting:";
  const parts = [
    now.length && `now: ${verb} ${listed(now)}`,
    waiting.length && `${next} ${listed(waiting)}`,
  ];
  return parts.filter(Boolean).join(" · ");
}
