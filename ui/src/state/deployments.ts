// The progress and the results of updates, as sentences.
import { clusterSummary } from "./cluster";

/** Describes the current updates of the cluster or of an application, or returns "". */
export function deploymentsText(application?: string): string {
  return (
    (clusterSummary.value.deployments ?? [])
      // Without an application, the list of problems has those with a warning.
      .filter((each) => (application ? each.groups.includes(application) : !each.has_warning))
      .map(({ summary }) => `${summary.charAt(0).toUpperCase()}${summary.slice(1)}.`)
      .join(" ")
  );
}
