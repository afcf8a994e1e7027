// Applications, those with a failure first.
import { FilterBar, filterScope } from "../components/FilterBar";
import { Cell, Grid } from "../components/Grid";
import { progressText } from "../components/plans";
import { Name, State } from "../components/text";
import { applications, clusterSummary } from "../state/cluster";
import { query } from "../state/route";
import { failureText, filteredNames, namesWithProblems, processCounts } from "../state/summary";

const STATES = ["RUNNING", "STARTING", "STOPPING", "STOPPED"];

/** The failure flags of an application. A stopped one has none, but may have failed processes. */
export function Failure({ name }: { name: string }) {
  const body = applications.get(name);
  const { failed, unreachable } = processCounts.value.byApplication.get(name) ?? {};
  if (failureText(body))
    return <State name={failureText(body)} tone={body?.major_failure ? "bad" : "busy"} />;
  if (unreachable) return <State name={`${unreachable} last known`} tone="unknown" />;
  return failed ? <State name={`${failed} failed`} tone="bad" /> : null;
}

/** Returns the progress of the plan that concerns an application, "" without one. */
export function planText(name: string): string {
  const plan = clusterSummary.value.plans.find(
    (each) =>
      each.application_name === name ||
      each.active.some((process) => process.startsWith(`${name}:`)),
  );
  return plan ? progressText(plan) : "";
}

function ApplicationCells({ name }: { name: string }) {
  const counts = processCounts.value.byApplication.get(name);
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
  const problemNames = namesWithProblems.value;
  const keys = [...names].sort((a, b) => +problemNames.has(b) - +problemNames.has(a));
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
  const names = filteredNames(applications, query.value);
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
