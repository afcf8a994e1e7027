// The buttons of one subject, and their confirmations. An act keeps the name that it was pressed for.
import { signal } from "@preact/signals";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { caller } from "../door/socket";
import { Dialog } from "../parts/Dialog";
import { Steps } from "../parts/plans";
import { Answered, Sentence } from "../parts/text";
import { useQuery } from "../state/query";
import { board, freshness, isJoined } from "../state/site";
import type { Act } from "./catalogue";
import { give, Orders } from "./orders";

/** A key has pressed a button of a place. A link never does: it could come from anybody. */
export const pressedByKey = signal<{ place: string; label: string } | null>(null);

/** Returns why this caller cannot give a command, else "". */
export function lackOfRole(command: string): string {
  const role = caller.value?.needs[command];
  return role
    ? `requires the role ${role}, but you have ${caller.value?.role}; sign in with 'supvisors page --role ${role}'`
    : "";
}

/** The second half of a double click may land on a button that the first half brought there. */
const isDeliberate = (event: MouseEvent) => event.detail < 2;

interface ActBarProps {
  place: string;
  acts: Act[];
  /** Why none of them can be done. */
  off?: string | false;
  /** The acts are not final yet; a key waits for that. */
  isLoading?: boolean;
}

export function ActBar({ place, acts, off, isLoading }: ActBarProps) {
  const [asked, setAsked] = useState("");
  const [tried, setTried] = useState("");
  const whyOff = (act: Act) =>
    (!isJoined.value && "not connected to the agent") ||
    lackOfRole(act.command) ||
    off ||
    (isLoading && "the rules are still loading") ||
    act.off ||
    "";
  const find = (label: string) => acts.find((act) => act.label === label);
  // a letter is pressed by mistake more easily than a button, so even a start asks then
  const press = (act: Act, asks = !!act.follows) => {
    setTried(whyOff(act) && act.label);
    if (whyOff(act)) return;
    setAsked(asks ? act.label : "");
    if (!asks) give(act, place);
  };
  useLayoutEffect(() => {
    const pressed = pressedByKey.value;
    if (pressed?.place !== place || (isLoading && isJoined.value)) return;
    pressedByKey.value = null;
    const act = find(pressed.label);
    if (act && !asked) press(act, true);
  }, [pressedByKey.value, isLoading, isJoined.value]);
  useLayoutEffect(
    () => () => {
      if (pressedByKey.value?.place === place) pressedByKey.value = null;
    },
    [],
  );

  const confirming = find(asked);
  const offs = acts.filter(whyOff);
  const blocked =
    offs.find((act) => act.label === tried) ?? offs.find((act) => whyOff(act) !== act.off);
  const reason = blocked && whyOff(blocked);
  const labels = acts.filter((act) => whyOff(act) === reason).map((act) => act.label);
  const Confirmation = confirming?.dryRun || confirming?.phrase ? InDialog : InPlace;
  return (
    <div
      class="acts"
      onKeyDownCapture={(event) => event.repeat && event.key === "Enter" && event.preventDefault()}
    >
      <div class="controls">
        {acts.map((act) => (
          <button
            type="button"
            key={act.label}
            aria-disabled={!!whyOff(act)}
            title={whyOff(act)}
            onClick={(event) => isDeliberate(event) && press(act)}
          >
            {act.label}
          </button>
        ))}
      </div>
      <p class="reason">
        {reason && (
          <Sentence
            text={`${labels.length < acts.length ? `${labels.join(", ")} unavailable` : "Unavailable"}: ${reason}`}
          />
        )}
      </p>
      {confirming && (
        <Confirmation
          key={asked}
          act={confirming}
          off={whyOff(confirming)}
          end={(act) => {
            setAsked("");
            if (act) give(act, place);
          }}
        />
      )}
      <Orders at={(each) => each === place} />
    </div>
  );
}

interface ConfirmationProps {
  act: Act;
  off: string;
  /** Takes the confirmed act, or nothing. */
  end: (act?: Act) => void;
}

function Buttons({ act, off, end }: ConfirmationProps) {
  return (
    <div class="controls">
      <button type="button" autofocus={!!act.dryRun} onClick={() => end()}>
        Cancel
      </button>
      <button
        type="button"
        class="danger"
        aria-disabled={!!off}
        title={off}
        onClick={(event) => !off && isDeliberate(event) && end(act)}
      >
        {act.title}
      </button>
    </div>
  );
}

function InPlace(props: ConfirmationProps) {
  const box = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const before = document.activeElement as HTMLElement | null;
    box.current?.querySelector("button")?.focus();
    return () => before?.focus();
  }, []);
  const onKeyDown = (event: KeyboardEvent) => {
    event.stopPropagation();
    if (event.key === "Escape") props.end();
  };
  return (
    <div
      class="confirm"
      role="alertdialog"
      aria-label={`${props.act.title}?`}
      aria-describedby="follows"
      ref={box}
      onKeyDown={onKeyDown}
    >
      <p id="follows">
        {props.act.follows ?? "The process starts on a host that its rule allows."}
      </p>
      <Buttons {...props} />
    </div>
  );
}

function InDialog({ act, off, end }: ConfirmationProps) {
  const [typed, setTyped] = useState("");
  const [more, setMore] = useState({});
  const [command = "plan_", params] = act.dryRun ?? [];
  const { conflicts, intents, master, rules } = board.value;
  const version = JSON.stringify([conflicts, intents, master, rules]);
  const steps = useQuery(command, params ? { ...params, ...more } : null, {
    everyMs: 5000,
    version,
  });
  const [conflictsSeen] = useState(conflicts);
  const hasGrown =
    act.command === "conciliate" && conflicts.some((name) => !conflictsSeen.includes(name));
  const whyNot =
    off ||
    (hasGrown && "a new conflict has appeared; cancel and review the list again") ||
    (params && !steps.value && !steps.problem && "the preview is still loading") ||
    (typed.trim() === (act.phrase ?? "") ? "" : `type ${act.phrase} first`);
  return (
    <Dialog title={`${act.title}?`} close={() => end()}>
      <p>{act.follows}</p>
      {"at_a_time" in act.params && (
        <label>
          Processes at a time
          <input
            type="number"
            min={1}
            defaultValue="1"
            onInput={(event) =>
              setMore({ at_a_time: Math.max(1, Math.floor(+event.currentTarget.value)) })
            }
          />
        </label>
      )}
      {params && (
        <div class="scroll preview" tabIndex={0}>
          <Answered answer={steps}>{(run) => <Steps run={run} />}</Answered>
        </div>
      )}
      {act.phrase && (
        <label class="phrase">
          <span>
            Type <code>{act.phrase}</code> to confirm
          </span>
          <input
            autocomplete="off"
            autocapitalize="off"
            spellcheck={false}
            onKeyDown={(event) => {
              if (event.key !== "Enter" || whyNot) return;
              event.preventDefault();
              end(act);
            }}
            onInput={(event) => setTyped(event.currentTarget.value)}
          />
        </label>
      )}
      <Buttons act={{ ...act, params: { ...act.params, ...more } }} off={whyNot} end={end} />
      <p class="reason">
        {whyNot
          ? `Unavailable: ${whyNot}`
          : freshness.value !== "live" && (
              <b class="busy">
                No recent updates from the cluster. This preview may be out of date.
              </b>
            )}
      </p>
    </Dialog>
  );
}
