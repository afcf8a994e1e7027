// Applications, those with a failure first.
import { FilterBar, filterScope } from "../parts/FilterBar";
import { Cell, Grid } from "../parts/Grid";
import { progressText } from "../parts/plans";
import { Name, State } from "../parts/text";
import { query } from "../state/route";
import { applications, board } from "../state/site";
import { census, failureText, namesPassing, wrongNames } from "../state/summary";

const STATES = ["RUNNING", "STARTING", "STOPPING", "STOPPED"];

/** The flags of an application. One that is stopped has none, and may have failed processes. */
export function Failure({ name }: { name: string }) {
  const body = applications.get(name);
  const { failed, unheard } = census.value.byApplication.get(name) ?? {};
  if (failureText(body))
    return <State name={failureText(body)} tone={body?.major_failure ? "bad" : "busy"} />;
  if (unheard) return <State name={`${unheard} last known`} tone="unknown" />;
  return failed ? <State name={`${failed} failed`} tone="bad" /> : null;
}

/** Returns the progress of the plan that concerns an application, "" without one. */
export function planText(name: string): string {
  const plan = board.value.plans.find(
    (each) =>
      each.application_name === name ||
      each.active.some((process) => process.startsWith(`${name}:`)),
  );
  return plan ? progressText(plan) : "";
}

function ApplicationCells({ name }: { name: string }) {
  const counts = census.value.byApplication.get(name);
  const plan = planText(name);
  return (
    <>
      <Cell title={name}>
        <Name kind="application" name={name} inGrid />
      </Cell>
      <Cell>
        <State name={applications.get(name)?.statename ?? "removed"} />
      </Cell>
      <Cell>
        {counts &&
          `${counts.running} of ${counts.all}${counts.done ? `, ${counts.done} done` : ""}`}
      </Cell>
      <Cell>
        <Failure name={name} />
      </Cell>
      <Cell title={plan}>{plan}</Cell>
    </>
  );
}

export function ApplicationGrid({ names }: { names: string[] }) {
  const troubled = wrongNames.value;
  const keys = [...names].sort((a, b) => +troubled.has(b) - +troubled.has(a));
  return (
    <Grid
      label="Applications"
      kind="applications"
      columns={["Name", "State", "Running", "Failure", "In progress"]}
      keys={keys}
      Cells={ApplicationCells}
      subjectOf={(name) => `application:${name}`}
      scope={filterScope()}
      empty="No applications match the filter."
    />
  );
}

export function Applications() {
  const names = namesPassing(applications, query.value);
  return (
    <section class="box">
      <FilterBar
        states={STATES}
        shown={names.length}
        all={applications.names.value.length}
        rows={() =>
          names.map((name) => [
            name,
            applications.peek(name)?.statename,
            failureText(applications.peek(name)),
          ])
        }
      />
      <ApplicationGrid names={names} />
    </section>
  );
}
