// The default view. Its four boxes have fixed positions, so an update in one does not move another.
import { HeldList } from "../components/held";
import { Sentence, State } from "../components/text";
import { applications, freshness, hosts } from "../state/cluster";
import { formatNumber } from "../state/format";
import { useHistory } from "../state/history";
import { linkTo } from "../state/route";
import { problems } from "../state/summary";
import { ApplicationGrid } from "./Applications";
import { HostCard, HostTile } from "./Hosts";
import { EntryGrid, HOUR_MS } from "./Timeline";

const CARDS_MAX = 12;
const PROBLEMS_MAX = 50;

function Problems() {
  const all = [...problems.value];
  const items = new Map(
    all.slice(0, PROBLEMS_MAX).map(([key, text]) => [key, <Sentence text={text} />]),
  );
  if (all.length > PROBLEMS_MAX) {
    items.set(
      "",
      <>
        {formatNumber(all.length - PROBLEMS_MAX)} more: see the{" "}
        <a href={linkTo("hosts", { wrong: "1" })}>hosts</a> and the{" "}
        <a href={linkTo("processes", { wrong: "1" })}>processes</a>
      </>,
    );
  }
  const empty =
    freshness.value === "live" ? (
      <State name="No problems" tone="good" />
    ) : (
      <State name="Unknown until the connection is live again" tone="unknown" />
    );
  return <HeldList label="Problems" class="troubles" items={items} empty={empty} />;
}

function RecentEvents() {
  return (
    <EntryGrid
      label="Recent events"
      history={useHistory({ spanMs: 8 * HOUR_MS }, {}, 50)}
      empty="No events in the last 8 hours."
    />
  );
}

export function Overview() {
  const names = hosts.names.value;
  const Host = names.length > CARDS_MAX ? HostTile : HostCard;
  return (
    <div class="overview">
      <section class="box">
        <h2>Problems</h2>
        <Problems />
      </section>
      <section class="box">
        <h2>Hosts</h2>
        <div
          class={`scroll ${Host === HostTile ? "tiles" : "cards"}`}
          tabIndex={0}
          role="group"
          aria-label="Hosts"
        >
          {names.map((name) => (
            <Host key={name} name={name} />
          ))}
        </div>
      </section>
      <section class="box">
        <h2>Applications</h2>
        <ApplicationGrid names={applications.names.value} />
      </section>
      <section class="box">
        <h2>Recent events</h2>
        <RecentEvents />
      </section>
    </div>
  );
}
