// The plans of the master: those under way, and those of the last hours.
import { HeldList } from "../parts/held";
import { progressText } from "../parts/plans";
import { Clock, Sentence } from "../parts/text";
import { useHistory } from "../state/history";
import { board } from "../state/site";
import { EntryGrid, HOUR_MS } from "./Timeline";

export function Plans() {
  const history = useHistory({ spanMs: 8 * HOUR_MS }, { kind: "plan" });
  const items = new Map(
    board.value.plans.map((plan) => [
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
        <h2>Under way</h2>
        <HeldList
          label="Plans under way"
          class="list"
          items={items}
          empty="The master starts and stops nothing right now."
        />
      </section>
      <section class="box">
        <h2>
          Since <Clock dateMs={history.firstMs} />
        </h2>
        <EntryGrid label="Past plans" history={history} />
      </section>
    </>
  );
}
