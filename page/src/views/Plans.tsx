// The master's plans: those in progress, and those of the last eight hours.
import { HeldList } from "../components/held";
import { progressText } from "../components/plans";
import { Clock, Sentence } from "../components/text";
import { clusterSummary } from "../state/cluster";
import { useHistory } from "../state/history";
import { EntryGrid, HOUR_MS } from "./Timeline";

export function Plans() {
  const history = useHistory({ spanMs: 8 * HOUR_MS }, { kind: "plan" });
  const items = new Map(
    clusterSummary.value.plans.map((plan) => [
      plan.plan_id,
      <>
        <p>
          <b>
            <Sentence text={plan.why} />
          </b>
        </p>
        <p>{progressText(plan)}</p>
      </>,
    ]),
  );
  return (
    <>
      <section class="box third">
        <h2>Starts and stops in progress</h2>
        <HeldList
          label="Plans in progress"
          class="list"
          items={items}
          empty="The master is not starting or stopping any processes."
        />
      </section>
      <section class="box">
        <h2>
          Plans since <Clock dateMs={history.firstMs} />
        </h2>
        <EntryGrid label="Past plans" history={history} />
      </section>
    </>
  );
}
