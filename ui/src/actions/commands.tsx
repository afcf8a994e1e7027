// The commands sent from this tab. Each shows its progress and outcome. A success fades; others stay.
import { effect, type Signal, signal } from "@preact/signals";
import { X } from "lucide-preact";
import { type ApiError, CONNECTION_LOST } from "../api/session";
import { perform } from "../api/socket";
import type { Plan, Results } from "../api/types";
import { progressText } from "../components/plans";
import { State } from "../components/text";
import { clusterState, clusterSummary, isJoined, processes } from "../state/cluster";
import { formatList, isOwn, type Tone } from "../state/format";
import type { Action } from "./catalogue";

export type Result = [tone: Tone, word: string, detail: string];

interface SentCommand {
  key: number;
  action: Action;
  place: string;
  result: Signal<Result>;
}

const sentCommands = signal<SentCommand[]>([]);
let lastKey = 0;

/** Sends a command once. `place` identifies the part of the UI that shows its progress. */
export async function sendCommand(action: Action, place: string): Promise<void> {
  const isUnderWay = (each: SentCommand) =>
    each.action.title === action.title && each.result.value[0] === "busy";
  if (sentCommands.value.some(isUnderWay)) return; // a double click
  const streamBefore = clusterSummary.value.stream;
  const result = signal<Result>(["busy", "in progress", ""]);
  sentCommands.value = [{ key: ++lastKey, action, place, result }, ...sentCommands.value];
  result.value = await resultOf(action);
  const [, word, detail] = result.value;
  if (word !== "accepted") return;
  // This command returns as soon as it starts, so watch the cluster state for its completion.
  const stop = effect(() => {
    const end = isJoined.value && endOf(action, streamBefore);
    if (!end) return;
    result.value = ["good", "done", `${end} · ${detail}`];
    queueMicrotask(() => stop());
  });
}

/** Sends a command, and describes its outcome. */
export async function resultOf(action: Action): Promise<Result> {
  const result = await perform(action.command, action.params).then(answered, refused);
  return action.command === "drain" ? withStaying(result, action.params.name) : result;
}

/** Adds what still runs on drained hosts, which a reboot would interrupt. */
function withStaying([tone, word, detail]: Result, hosts: string): Result {
  const drained = hosts.split(",");
  const isThere = (name: string) =>
    !isOwn(name) && processes.peek(name)?.body.addresses.some((host) => drained.includes(host));
  const staying = word === "done" ? processes.names.peek().filter(isThere) : [];
  const text = staying.length ? `still running there: ${formatList(staying, 10)} · ` : "";
  return [tone, word, text + detail];
}

function endOf({ command }: Action, streamBefore: string): string | false {
  const { conflicts, plans, stream } = clusterSummary.value;
  if (command === "conciliate")
    return !conflicts.length && !plans.length && "all conflicts are resolved";
  return (
    command === "restart" &&
    stream !== streamBefore &&
    clusterState.value === "OPERATION" &&
    "the cluster is back in the OPERATION state"
  );
}

function answered({ done, detail, request, result }: Results[Action["command"]]): Result {
  const isObject = result && typeof result === "object";
  const messages =
    isObject && "changed" in result && "message" in result ? [result.message, ...result.notes] : [];
  const text = [detail, ...messages, `request ${request}`].filter(Boolean).join(" · ");
  return done === false ? ["bad", "failed", text] : ["good", done ? "done" : "accepted", text];
}

function refused({ fault, message }: ApiError): Result {
  if (fault !== CONNECTION_LOST.fault) return ["bad", "rejected", message];
  return [
    "unknown",
    "outcome unknown",
    `${message}. The command may still have run; check the timeline.`,
  ];
}

/** Matches a plan by its cause and target, because the request ID arrives only with the outcome. */
function isPlanOf({ command, params }: Action, plan: Plan): boolean {
  if (command === "conciliate") return plan.cause === "conflict";
  if (command === "scale") return plan.cause === command;
  if (command === "drain")
    return plan.cause === command && params.name.split(",").includes(plan.address);
  const target = "name" in params ? params.name : "namespec" in params && params.namespec;
  const isTarget = (name: string) =>
    [name, name.replace(/:.*/, ""), name.replace(/:.*/, ":*")].some((each) => each === target);
  const verbOf = (name: string) => name.split("_")[0];
  const isCause =
    "rolling" in params ? plan.cause === "rolling_restart" : verbOf(plan.cause) === verbOf(command);
  return isCause && [...plan.active, ...plan.waiting].some(isTarget);
}

function CommandCard({ sent }: { sent: SentCommand }) {
  const [tone, word, detail] = sent.result.value;
  const plan =
    (tone === "busy" || word === "accepted") &&
    clusterSummary.value.plans.find((each) => isPlanOf(sent.action, each));
  const remove = () => {
    sentCommands.value = sentCommands.value.filter((each) => each !== sent);
  };
  const close = (event: Event) => {
    (event.target as Element).closest<HTMLElement>("aside, main")?.focus();
    remove();
  };
  return (
    <li class={`order edge-${tone}${word === "done" ? " fades" : ""}`} onAnimationEnd={remove}>
      <div class="scroll" tabIndex={0}>
        <p role="status">
          <b>{sent.action.title}</b> <State name={word} tone={tone} />
        </p>
        <p>{plan ? progressText(plan) : detail}</p>
      </div>
      <button
        type="button"
        class="small plain"
        aria-label={`Close: ${sent.action.title}`}
        onClick={close}
      >
        <X />
      </button>
    </li>
  );
}

/** Lists the commands that were sent from the places that `at` accepts. */
export function SentCommands({ at }: { at: (place: string) => boolean }) {
  return (
    <ul class="orders">
      {sentCommands.value
        .filter(({ place }) => at(place))
        .map((sent) => (
          <CommandCard key={sent.key} sent={sent} />
        ))}
    </ul>
  );
}
