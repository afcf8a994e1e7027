// The action buttons of one object, and their confirmations. An action keeps its original target.
import { signal } from "@preact/signals";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { caller } from "../api/socket";
import type { Params } from "../api/types";
import { Dialog } from "../components/Dialog";
import { More } from "../components/More";
import { Steps } from "../components/plans";
import { Answered, Choice, Sentence } from "../components/text";
import { clusterSummary, freshness, isJoined } from "../state/cluster";
import { useQuery } from "../state/query";
import type { Action } from "./catalogue";
import { SentCommands, sendCommand } from "./commands";
import { Dependents } from "./Dependents";
import { CommandIcon, isDestructive } from "./look";

/** The action requested by a keyboard shortcut. Links never trigger one, as they are untrusted. */
export const pressedByKey = signal<{ place: string; label: string } | null>(null);

/** Returns why the user's role does not permit a command, or "" if it does. */
export function missingRoleReason(command: string): string {
  const role = caller.value?.needs[command];
  return role
    ? `requires the role ${role}, but you have ${caller.value?.role}; sign in with 'supvisors ui --role ${role}'`
    : "";
}

/** Returns why an action cannot be run now, or "". `off` is a reason that overrides its own. */
export function disabledReason(action: Action, off?: string | false): string {
  return (
    (!isJoined.value && "not connected to the agent") ||
    missingRoleReason(action.command) ||
    off ||
    action.off ||
    ""
  );
}

/** Ignores the second click of a double click, which may hit a button that has just appeared. */
export const isDeliberate = (event: MouseEvent) => event.detail < 2;

interface ActionBarProps {
  place: string;
  actions: Action[];
  /** Why all actions are disabled. */
  off?: string | false;
  /** The actions may still change, so a keyboard shortcut waits. */
  isLoading?: boolean;
}

export function ActionBar({ place, actions, off, isLoading }: ActionBarProps) {
  const [asked, setAsked] = useState("");
  const [tried, setTried] = useState("");
  const [showsAll, setShowsAll] = useState(false);
  const whyOff = (action: Action) =>
    disabledReason(action, off || (isLoading && "the rules are still loading"));
  const find = (label: string) => actions.find((action) => action.label === label);
  // Keys are easy to press by accident, so a shortcut always asks for confirmation.
  const press = (action: Action, asks = !!action.consequence) => {
    setTried(whyOff(action) && action.label);
    if (whyOff(action)) return;
    setAsked(asks ? action.label : "");
    if (!asks) sendCommand(action, place);
  };
  useLayoutEffect(() => {
    const pressed = pressedByKey.value;
    if (pressed?.place !== place || (isLoading && isJoined.value)) return;
    pressedByKey.value = null;
    const action = find(pressed.label);
    if (action && !asked) press(action, true);
  }, [pressedByKey.value, isLoading, isJoined.value]);
  useLayoutEffect(
    () => () => {
      if (pressedByKey.value?.place === place) pressedByKey.value = null;
    },
    [],
  );

  const confirming = find(asked);
  const common = actions.filter((action) => !action.isRare);
  const rare = actions.filter((action) => action.isRare);
  const shown = showsAll ? actions : common;
  const offs = shown.filter(whyOff);
  const blocked =
    offs.find((action) => action.label === tried) ??
    offs.find((action) => whyOff(action) !== action.off || offs.length === shown.length);
  const reason = blocked && whyOff(blocked);
  const labels = shown.filter((action) => whyOff(action) === reason).map((action) => action.label);
  const button = (action: Action) => (
    <button
      type="button"
      key={action.label}
      class={isDestructive(action.command) ? "destructive" : ""}
      aria-disabled={!!whyOff(action)}
      title={whyOff(action)}
      onClick={(event) => isDeliberate(event) && press(action)}
    >
      <CommandIcon command={action.command} isRolling={"rolling" in action.params} />
      {action.label}
    </button>
  );
  const Confirmation = confirming ? confirmationOf(confirming) : InPlace;
  return (
    <div
      class="acts"
      onKeyDownCapture={(event) => event.repeat && event.key === "Enter" && event.preventDefault()}
    >
      <div class="controls">
        {common.map(button)}
        {rare.length > 0 && <More noun="actions" isOpen={showsAll} setOpen={setShowsAll} />}
        {showsAll && rare.map(button)}
      </div>
      <p class="reason">
        {reason && (
          <Sentence
            text={`${labels.length < shown.length ? `${labels.join(", ")} unavailable` : "Unavailable"}: ${reason}`}
          />
        )}
      </p>
      {confirming && (
        <Confirmation
          key={asked}
          action={confirming}
          off={whyOff(confirming)}
          end={(action) => {
            setAsked("");
            if (action) sendCommand(action, place);
          }}
        />
      )}
      <SentCommands at={(each) => each === place} />
    </div>
  );
}

interface ConfirmationProps {
  action: Action;
  off: string;
  /** Called with the confirmed action, or without an argument on cancel. */
  end: (action?: Action) => void;
}

function confirmationOf({ command, dryRun, phrase, field }: Action) {
  if (command === "apply_rules") return RulesDialog;
  return dryRun || phrase || field ? ActionDialog : InPlace;
}

function Buttons({ action, off, end }: ConfirmationProps) {
  return (
    <div class="controls choices">
      <button type="button" autofocus={!!action.dryRun && !action.field} onClick={() => end()}>
        Cancel
      </button>
      <button
        type="button"
        class={isDestructive(action.command) ? "danger" : "primary"}
        aria-disabled={!!off}
        title={off}
        onClick={(event) => !off && isDeliberate(event) && end(action)}
      >
        {action.title}
      </button>
    </div>
  );
}

function InPlace(props: ConfirmationProps) {
  const { action } = props;
  const stopped = action.command === "stop_programs" ? { names: action.params.name } : null;
  const dependencies = useQuery("get_dependencies", stopped);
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
      aria-label={`${props.action.title}?`}
      aria-describedby="follows"
      ref={box}
      onKeyDown={onKeyDown}
    >
      <p id="follows">
        {props.action.consequence ?? "The process starts on a host that its rule allows."}
      </p>
      <Dependents found={dependencies.value} />
      <Buttons {...props} />
    </div>
  );
}

function RulesDialog({ action, off, end }: ConfirmationProps) {
  const version = JSON.stringify(clusterSummary.value.rules);
  const preview = useQuery("apply_rules", { dry_run: true }, { version });
  const whyNot = off || preview.problem || (preview.value ? "" : "the preview is still loading");
  return (
    <Dialog title={`${action.title}?`} close={() => end()}>
      <p>{action.consequence}</p>
      <div class="scroll preview" tabIndex={0}>
        <Answered answer={preview}>
          {({ result }) =>
            result && (
              <div class="steps">
                <p class="quiet">Rules from {result.source}</p>
                {result.warnings.map((text) => (
                  <p class="problem" key={text}>
                    {text}
                  </p>
                ))}
                {result.changes.map((text) => (
                  <p key={text}>
                    <code>{text}</code>
                  </p>
                ))}
                {!result.changes.length && <p>No rule would change.</p>}
              </div>
            )
          }
        </Answered>
      </div>
      <Buttons action={action} off={whyNot} end={end} />
    </Dialog>
  );
}

const withParams = <A extends Action>(action: A, more: object): A => ({
  ...action,
  params: { ...action.params, ...more },
});

export function ActionDialog({ action, off, end }: ConfirmationProps) {
  const [typed, setTyped] = useState("");
  const { field, option } = action;
  const [entered, setMore] = useState<Params>({});
  const [hasOption, setOption] = useState(false);
  const more: Params = { ...entered, ...(hasOption && option?.params) };
  const isMissing = !!field && (more[field.param] ?? "") === "";
  const [command = "plan_start", params] = action.dryRun ?? [];
  const { conflicts, intents, master, rules } = clusterSummary.value;
  const version = JSON.stringify([conflicts, intents, master, rules]);
  const steps = useQuery(command, params && !isMissing ? { ...params, ...more } : null, {
    everyMs: 5000,
    version,
  });
  const [conflictsSeen] = useState(conflicts);
  const hasGrown =
    action.command === "conciliate" && conflicts.some((name) => !conflictsSeen.includes(name));
  const whyNot =
    off ||
    (hasGrown && "a new conflict has appeared; cancel and review the list again") ||
    (isMissing && `${field.options ? "choose" : "enter"} the ${field.label.toLowerCase()} first`) ||
    (params && !steps.value && !steps.problem && "the preview is still loading") ||
    (typed.trim() === (action.phrase ?? "") ? "" : `type ${action.phrase} first`);
  return (
    <Dialog title={`${action.title}?`} close={() => end()}>
      <p>{action.consequence}</p>
      {"rolling" in action.params && (
        <label>
          Processes at a time
          <input
            type="number"
            min={1}
            defaultValue="1"
            onInput={(event) =>
              setMore({ rolling: Math.max(1, Math.floor(+event.currentTarget.value)) })
            }
          />
        </label>
      )}
      {field?.options ? (
        <div class="roomy">
          <Choice
            label={field.label}
            value={`${more[field.param] ?? ""}`}
            options={[["", "choose…"], ...field.options()]}
            choose={(value) => setMore({ [field.param]: value && (field.parse?.(value) ?? value) })}
          />
        </div>
      ) : (
        field && (
          <label>
            <span>{field.label}</span>
            <input
              autocomplete="off"
              autocapitalize="off"
              spellcheck={false}
              onInput={(event) => setMore({ [field.param]: event.currentTarget.value })}
            />
          </label>
        )
      )}
      {option && (
        <label class="option">
          <input type="checkbox" onChange={(event) => setOption(event.currentTarget.checked)} />
          {option.label}
        </label>
      )}
      {params && (
        <div class="scroll preview" tabIndex={0}>
          {!isMissing && <Answered answer={steps}>{(run) => <Steps run={run} />}</Answered>}
        </div>
      )}
      {action.phrase && (
        <label class="phrase">
          <span>
            Type <code>{action.phrase}</code> to confirm
          </span>
          <input
            autocomplete="off"
            autocapitalize="off"
            spellcheck={false}
            onKeyDown={(event) => {
              if (event.key !== "Enter" || whyNot) return;
              event.preventDefault();
              end(action);
            }}
            onInput={(event) => setTyped(event.currentTarget.value)}
          />
        </label>
      )}
      <Buttons action={withParams(action, more)} off={whyNot} end={end} />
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
