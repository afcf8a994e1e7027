// The table of applications, the least healthy first.

import { applicationActions } from "../actions/catalogue";
import { AvailabilityBar } from "../components/Availability";
import { DataTable } from "../components/DataTable";
import { FilterBar, filterScope } from "../components/FilterBar";
import { copiesColumn, usageColumns } from "../components/figures";
import { ApplicationState } from "../components/HealthBadge";
import { progressText } from "../components/plans";
import type { TableSpec } from "../components/tableSpec";
import { Name, State } from "../components/text";
import { applications, clusterSummary } from "../state/cluster";
import { copiesIn, members } from "../state/copies";
import { query } from "../state/route";
import {
  applicationState,
  filteredNames,
  listedApplications,
  processCounts,
} from "../state/summary";
import { hostsOf, processMeter } from "../state/usage";

const WORST_FIRST = ["Down", "Degraded", "Progressing", "Healthy", "Stopped"];

/** The number of an application's processes that are unreachable, or else that have failed. */
function Failure({ name }: { name: string }) {
  const { failed, unreachable } = processCounts.value.byApplication.get(name) ?? {};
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

const processesOf = (name: string) => members.value.get(name) ?? [];

const TABLE: TableSpec = {
  kind: "application-table",
  nouns: ["application", "applications"],
  sort: "health",
  columns: [
    {
      id: "name",
      title: "Name",
      cell: (name) => <Name kind="application" name={name} inGrid />,
      tooltip: (name) => name,
    },
    {
      id: "health",
      title: "State",
      cell: (name) => <ApplicationState name={name} />,
      rank: (name) => WORST_FIRST.indexOf(applicationState(name)),
    },
    copiesColumn(copiesIn),
    ...usageColumns((name) => [processesOf(name)]),
    { id: "availability", title: "Last 24 hours", cell: (name) => <AvailabilityBar name={name} /> },
    { id: "failure", title: "Failure", cell: (name) => <Failure name={name} /> },
    { id: "plan", title: "In progress", cell: planText, tooltip: planText },
  ],
  subjectOf: (name) => `application:${name}`,
  actionsOf: applicationActions,
  rowActions: ["Start", "Restart", "Stop"],
  bulkActions: ["Start", "Rolling restart", "Restart", "Stop"],
  meter: processMeter,
  hostsOf: (name) => hostsOf(processesOf(name)),
};

export function ApplicationGrid({ names }: { names: string[] }) {
  return (
    <DataTable
      spec={TABLE}
      label="Applications"
      keys={names}
      scope={filterScope()}
      empty={
        filterScope().trim() ? "No applications match the filter." : "There are no applications."
      }
      isMain
    />
  );
}

export function Applications() {
  const all = query.value.find ? applications.names.value : listedApplications.value;
  const { state, ...others } = query.value;
  const names = filteredNames(applications, others, all).filter(
    (name) => !state || applicationState(name) === state,
  );
  return (
    <section class="box">
      <FilterBar
        states={WORST_FIRST}
        shown={names.length}
        all={all.length}
        rows={() => names.map((name) => [name, applicationState(name)])}
      />
      <ApplicationGrid names={names} />
    </section>
  );
}
