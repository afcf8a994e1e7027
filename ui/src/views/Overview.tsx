// The default view. Its boxes have fixed positions, so an update in one does not move another.

import { builtInReason } from "../actions/catalogue";
import { HealthBadge } from "../components/HealthBadge";
import { Clock } from "../components/text";
import { clusterSummary, freshness, hosts } from "../state/cluster";
import { formatNumber } from "../state/format";
import { useHistory } from "../state/history";
import { linkTo } from "../state/route";
import { hostsDown } from "../state/summary";
import { ClusterMap } from "./overview/ClusterMap";
import { Problems } from "./overview/Problems";
import { EntryGrid, HOUR_MS, rowsOf } from "./Timeline";
import "./Overview.css";

function Share(props: { good: number; all: number; label: string; to: "hosts" | "applications" }) {
  const { good, all, label, to } = props;
  return (
    <a href={linkTo(to, { wrong: good < all ? "1" : "" })}>
      <b>
        {formatNumber(good)} of {formatNumber(all)}
      </b>{" "}
      {label}
    </a>
  );
}

function Health() {
  const { cluster_health, application_health } = clusterSummary.value;
  const isLive = freshness.value === "live";
  const count = hosts.names.value.length;
  const statuses = Object.entries(application_health).filter(
    ([name, status]) => status !== "Healthy" || !builtInReason(name),
  );
  return (
    <section
      class={`cluster-health ${isLive ? `health-${cluster_health.toLowerCase()}` : ""}`}
      aria-label="Cluster health"
    >
      <div>
        <h2>{isLive ? "Cluster health" : "Last known health"}</h2>
        <HealthBadge status={cluster_health} />
      </div>
      <p>
        <Share good={count - hostsDown.value.length} all={count} label="hosts up" to="hosts" />
        <Share
          good={statuses.filter(([, status]) => status === "Healthy").length}
          all={statuses.length}
          label="applications healthy"
          to="applications"
        />
      </p>
    </section>
  );
}

function RecentEvents() {
  const history = useHistory({ spanMs: 8 * HOUR_MS }, {}, 500);
  return (
    <section class="box recent-events">
      <div class="box-head">
        <h2>Recent events</h2>
        {history.isPartial && (
          <span class="quiet">
            since <Clock dateMs={history.firstMs} />
          </span>
        )}
        <a href={linkTo("timeline")}>Open the timeline</a>
      </div>
      <EntryGrid
        label="Recent events"
        history={history}
        entries={rowsOf(history, {})}
        empty="No events in the last 8 hours."
      />
    </section>
  );
}

export function Overview() {
  return (
    <div class="overview">
      <Health />
      <Problems />
      <ClusterMap />
      <RecentEvents />
    </div>
  );
}
