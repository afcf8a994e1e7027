// The table of applications, the least healthy first.

import { TriangleAlert } from "lucide-preact";
import { applicationActions } from "../actions/catalogue";
import { AvailabilityBar } from "../components/Availability";
import { DataTable } from "../components/DataTable";
import { FilterBar, filterScope } from "../components/FilterBar";
import { copiesColumn, usageColumns } from "../components/figures";
import { HealthBadge } from "../components/HealthBadge";
import { progressText } from "../components/plans";
import type { TableSpec } from "../components/tableSpec";
import { Name, State } from "../components/text";
import { applications, clusterSummary } from "../state/cluster";
import { copiesIn, members } from "../state/copies";
import { query } from "../state/route";
import {
  applicationHealth,
  failureText,
  filteredNames,
  listedApplications,
  processCounts,
} from "../state/summary";
import { hostsOf, processMeter } from "../state/usage";

const STATES = ["RUNNING", "STARTING", "STOPPING", "STOPPED"];

/** The failure flags of an application. A stopped one has none, but may have failed processes. */
export function Failure({ name }: { name: string }) {
  const body = applications.get(name);
  const { failed, unreachable } = processCounts.value.byApplication.get(name) ?? {};
  if (body?.major_failure) return <State name={failureText(body)} tone="bad" />;
  if (failureText(body))
    return (
      <span class="busy">
        <TriangleAlert /> {failureText(body)}
      </span>
    );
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

const WORST_FIRST = ["Down", "Degraded", "Progressing", "Healthy"];

const healthOf = (name: string) => applicationHealth.value.get(name);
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
      title: "Health",
      cell: (name) => <HealthBadge status={healthOf(name)} />,
      rank: (name) => WORST_FIRST.indexOf(healthOf(name) ?? "Healthy"),
    },
    {
      id: "state",
      title: "State",
      // Without colour: a RUNNING application can be down.
      cell: (name) => applications.get(name)?.statename ?? "removed",
      rank: (name) => applications.peek(name)?.statename,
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
  const names = filteredNames(applications, query.value, all);
  return (
    <section class="box">
      <FilterBar
        states={STATES}
        shown={names.length}
        all={all.length}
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
