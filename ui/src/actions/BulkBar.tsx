// Runs one action on all selected rows of a table, with one confirmation and a result for each.
import { type Signal, signal } from "@preact/signals";
import { useLayoutEffect, useState } from "preact/hooks";
import { Dialog } from "../components/Dialog";
import { Steps } from "../components/plans";
import type { TableSpec } from "../components/tableSpec";
import { Answered, State } from "../components/text";
import { formatNumber, pluralize } from "../state/format";
import { useQuery } from "../state/query";
import { ActionDialog, disabledReason, isDeliberate } from "./ActionBar";
import type { Action } from "./catalogue";
import { type Result, resultOf, sendCommand } from "./commands";
import { Dependents } from "./Dependents";
import { CommandIcon, isDestructive } from "./look";

/** The server allows 40 requests at a time, which streams and queries share. */
const COMMANDS_MAX = 4;
const LISTED_MAX = 200;
const WAITING: Result = ["rest", "waiting", ""];

interface Item {
  name: string;
  action: Action;
  /** Why the action does not apply, or "". */
  off: string;
}

interface Run {
  title: string;
  results: Map<string, Result>;
  isCancelled: boolean;
}

/** The last bulk action of each table. It continues when the user opens another view. */
const runs = new Map<string, Run>();
const progress = signal(0);

const isOpen = (result: Result) => result === WAITING || result[0] === "busy";

function itemOf(spec: TableSpec, name: string, label: string): Item {
  const action = spec.actionsOf(name).find((each) => each.label === label) as Action;
  return { name, action, off: disabledReason(action) };
}

/** Returns the items to send, divided and ordered as `steps` has their names. */
function inSteps(items: Item[], steps: string[][]): Item[][] {
  const stepOf = new Map(steps.flatMap((names, step) => names.map((name) => [name, step])));
  const sent = items.filter(({ off }) => !off);
  const byStep = Map.groupBy(sent, ({ name }) => stepOf.get(name) ?? 0);
  return [...byStep].sort(([a], [b]) => a - b).map(([, members]) => members);
}

/** Sends the commands. A step begins when the previous one has ended. */
async function start(spec: TableSpec, title: string, items: Item[], steps: string[][]) {
  const run: Run = { title, results: new Map(), isCancelled: false };
  const report = (name: string, result: Result) => {
    run.results.set(name, result);
    progress.value++;
  };
  runs.set(spec.kind, run);
  for (const { name, off } of items)
    run.results.set(name, off ? ["rest", "skipped", off] : WAITING);
  const work = async (queue: Iterable<Item>) => {
    for (const { name, action } of queue) {
      // The row may have changed, or the connection broken, while it was waiting.
      const off = run.isCancelled ? "you cancelled it" : itemOf(spec, name, action.label).off;
      report(name, off ? ["unknown", "not sent", off] : ["busy", "in progress", ""]);
      if (!off) report(name, await resultOf(action));
    }
  };
  for (const members of inSteps(items, steps)) {
    const queue = members.values();
    await Promise.all(Array.from({ length: COMMANDS_MAX }, () => work(queue)));
  }
}

function Preview({ dryRun: [command, params] }: { dryRun: NonNullable<Action["dryRun"]> }) {
  const [isShown, setShown] = useState(false);
  const steps = useQuery(command, isShown ? params : null, { everyMs: 5000 });
  return (
    <details onToggle={(event) => setShown(event.currentTarget.open)}>
      <summary>Steps</summary>
      {isShown && <Answered answer={steps}>{(run) => <Steps run={run} />}</Answered>}
    </details>
  );
}

const More = ({ count }: { count: number }) =>
  count > LISTED_MAX ? <li class="quiet">and {formatNumber(count - LISTED_MAX)} more</li> : null;

interface ConfirmProps {
  spec: TableSpec;
  items: Item[];
  /** Called without an argument on cancel. */
  end: (confirmed?: { title: string; steps: string[][] }) => void;
}

function Confirm({ spec, items, end }: ConfirmProps) {
  const sent = items.filter(({ off }) => !off);
  const skipped = items.filter(({ off }) => off);
  const { label, command } = (items[0] as Item).action;
  const isStop = command === "stop_programs";
  const isOrdered = command.endsWith("_programs") && sent.length > 0;
  const names = sent.map(({ name }) => name).join();
  const { value, problem } = useQuery("get_dependencies", isOrdered ? { names } : null);
  const steps = (isStop ? value?.steps.toReversed() : value?.steps) ?? [];
  const [isConfirmed, setConfirmed] = useState(false);
  const title = `${label} ${pluralize(sent.length, ...spec.nouns)}`;
  // A quick click must not send the commands before their order is known.
  useLayoutEffect(() => {
    if (isConfirmed && (!isOrdered || value || problem)) end({ title, steps });
  }, [isConfirmed, value, problem]);
  return (
    <Dialog title={`${title}?`} close={() => end()}>
      <p>
        The commands are sent {COMMANDS_MAX} at a time
        {isOrdered && `, in ${isStop ? "reverse " : ""}start order`}, while this tab stays open. If
        one fails, the others are still sent.
        {skipped.length > 0 && ` Skipped: ${pluralize(skipped.length, ...spec.nouns)}.`}
      </p>
      {problem && <p class="problem">The start order is unknown: {problem}</p>}
      {isStop && <Dependents found={value} />}
      <ul class="scroll preview bulk-items" tabIndex={0} aria-label="Selected rows">
        {[...inSteps(items, steps).flat(), ...skipped]
          .slice(0, LISTED_MAX)
          .map(({ name, action, off }) => (
            <li key={name}>
              <bdi>{name}</bdi>
              <span class="quiet">{off ? `Skipped: ${off}` : action.consequence}</span>
              {!off && action.dryRun && <Preview dryRun={action.dryRun} />}
            </li>
          ))}
        <More count={items.length} />
      </ul>
      <div class="controls choices">
        <button type="button" autofocus onClick={() => end()}>
          Cancel
        </button>
        <button
          type="button"
          class={isDestructive(command) ? "danger" : "primary"}
          aria-disabled={!sent.length}
          onClick={(event) => sent.length && isDeliberate(event) && setConfirmed(true)}
        >
          {title}
        </button>
      </div>
    </Dialog>
  );
}

/** Returns "2 done, 1 failed". */
function tally({ results }: Run): string {
  const counts = new Map<string, number>();
  for (const [, word] of results.values()) counts.set(word, (counts.get(word) ?? 0) + 1);
  return [...counts].map(([word, count]) => `${formatNumber(count)} ${word}`).join(", ");
}

function Results({ run, close }: { run: Run; close: () => void }) {
  void progress.value;
  const all = [...run.results];
  const isNotable = ([tone]: Result) => tone === "bad" || tone === "unknown";
  // A list that is cut short must not hide a failure.
  if (all.length > LISTED_MAX) all.sort(([, a], [, b]) => +isNotable(b) - +isNotable(a));
  return (
    <Dialog title={run.title} close={close}>
      <p role="status">{tally(run)}</p>
      <ul class="scroll preview bulk-items" tabIndex={0} aria-label="Results">
        {all.slice(0, LISTED_MAX).map(([name, [tone, word, detail]]) => (
          <li key={name}>
            <bdi>{name}</bdi>
            <span>
              <State name={word} tone={tone} /> <span class="quiet">{detail}</span>
            </span>
          </li>
        ))}
        <More count={all.length} />
      </ul>
      <div class="controls choices">
        <button type="button" autofocus onClick={close}>
          Close
        </button>
        <button
          type="button"
          aria-disabled={run.isCancelled || !all.some(([, result]) => result === WAITING)}
          onClick={() => {
            run.isCancelled = true;
            progress.value++;
          }}
        >
          Do not send the rest
        </button>
      </div>
    </Dialog>
  );
}

interface BulkBarProps {
  spec: TableSpec;
  selection: Signal<ReadonlySet<string>>;
}

/** Returns why an action applies to none of the rows, or "". Large selections are not checked. */
function whyNone(spec: TableSpec, names: string[], label: string): string {
  const isOff = (name: string) => itemOf(spec, name, label).off;
  return names.length <= LISTED_MAX && names.every(isOff) ? isOff(names[0] as string) : "";
}

export function BulkBar({ spec, selection }: BulkBarProps) {
  // The items are fixed when the dialog opens, so that the user confirms what is sent.
  const [items, setItems] = useState<Item[] | null>(null);
  const [showsResults, showResults] = useState(false);
  void progress.value;
  const run = runs.get(spec.kind);
  const isBusy = !!run && [...run.results.values()].some(isOpen);
  const names = [...selection.value];
  const allowed = items?.filter(({ off }) => !off) ?? [];
  const combined = allowed[0]?.action.forSeveral?.(allowed.map(({ name }) => name));
  const button = (label: string) => {
    const { command, params } = itemOf(spec, names[0] as string, label).action;
    const off = isBusy ? "wait for the previous bulk action" : whyNone(spec, names, label);
    return (
      <button
        type="button"
        key={label}
        class={isDestructive(command) ? "destructive" : ""}
        aria-label={`${label} selected`}
        aria-disabled={!!off}
        title={off}
        onClick={() => off || setItems(names.map((name) => itemOf(spec, name, label)))}
      >
        <CommandIcon command={command} isRolling={"rolling" in params} />
        {label}
      </button>
    );
  };
  return (
    <>
      {run && (
        <div class="bulk-bar" role="group" aria-label="Last bulk action">
          <p>
            <b>{run.title}</b>: {tally(run)}
          </p>
          <button type="button" onClick={() => showResults(true)}>
            Results
          </button>
          <button
            type="button"
            aria-disabled={isBusy}
            onClick={() => isBusy || (runs.delete(spec.kind) && progress.value++)}
          >
            Dismiss
          </button>
        </div>
      )}
      {names.length > 0 && (
        <div class="bulk-bar" role="group" aria-label="Bulk actions">
          <p>
            <b>{pluralize(names.length, ...spec.nouns)}</b> selected
          </p>
          {spec.bulkActions.map(button)}
          <button
            type="button"
            aria-label="Clear selection"
            onClick={() => {
              selection.value = new Set();
            }}
          >
            Clear
          </button>
        </div>
      )}
      {combined && (
        <ActionDialog
          action={combined}
          off={disabledReason(combined)}
          end={(confirmed) => {
            setItems(null);
            if (confirmed) sendCommand(confirmed, spec.place ?? "row");
          }}
        />
      )}
      {items && !combined && (
        <Confirm
          spec={spec}
          items={items}
          end={(confirmed) => {
            setItems(null);
            showResults(!!confirmed);
            if (confirmed) start(spec, confirmed.title, items, confirmed.steps);
          }}
        />
      )}
      {run && showsResults && <Results run={run} close={() => showResults(false)} />}
    </>
  );
}
