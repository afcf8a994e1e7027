// Programs that run on more hosts than their rules allow, and the actions that resolve this.
import { ActionBar } from "../actions/ActionBar";
import { CONCILIATIONS, conflictActions } from "../actions/catalogue";
import { HeldList } from "../components/held";
import { Age, Name, Pairs, State } from "../components/text";
import { clusterSummary, processes } from "../state/cluster";
import { useQuery } from "../state/query";

/** Limits the queries: a network partition may leave hundreds of conflicts, and each is costly. */
const DATED_MAX = 10;

function Conflict({ name, isDated }: { name: string; isDated: boolean }) {
  const places = processes.get(name)?.body.addresses ?? [];
  const facts = useQuery("get_process_facts", isDated ? { namespec: name } : null, {
    version: places.join(),
  }).value;
  return (
    <>
      <Name kind="process" name={name} /> runs{" "}
      {places.map((host, index) => {
        const dateMs = facts?.find((each) => each.address === host)?.event_time_ms;
        return (
          <span key={host}>
            {index ? " and" : ""} on <Name kind="host" name={host} />
            {dateMs ? (
              <>
                {" "}
                for <Age dateMs={dateMs} />
              </>
            ) : (
              ""
            )}
          </span>
        );
      })}
    </>
  );
}

export function Conflicts() {
  const items = new Map(
    clusterSummary.value.conflicts.map((name, index) => [
      name,
      <Conflict name={name} isDated={index < DATED_MAX} />,
    ]),
  );
  return (
    <>
      <section class="box third">
        <h2>Programs that run on more hosts than their rules allow</h2>
        <HeldList
          label="Conflicts"
          class="troubles"
          items={items}
          empty={<State name="No conflicts" tone="good" />}
        />
      </section>
      <section class="box">
        <h2>Resolve conflicts</h2>
        <div class="scroll padded prose">
          <p>
            Your choice applies to all conflicts. Before anything is stopped, a preview shows which
            copies are affected.
          </p>
          <ActionBar place="conflicts" actions={conflictActions()} />
          <Pairs
            of={Object.fromEntries(
              CONCILIATIONS.map(([label, strategy, text]) => [
                label,
                <>
                  {text} <code>{strategy}</code>
                </>,
              ]),
            )}
          />
        </div>
      </section>
    </>
  );
}
