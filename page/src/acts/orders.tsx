// The orders of this tab. Each shows its progress, then its outcome, until the reader closes it.
import { effect, type Signal, signal } from "@preact/signals";
import { CUT, type Refusal } from "../door/session";
import { perform } from "../door/socket";
import type { Outcome, Plan } from "../door/types";
import { progressText } from "../parts/plans";
import { State } from "../parts/text";
import { board, isJoined, siteState } from "../state/site";
import { pieces, type Tone } from "../state/words";
import type { Act } from "./catalogue";

type Result = [tone: Tone, word: string, detail: string];

interface Order {
  key: number;
  act: Act;
  place: string;
  result: Signal<Result>;
}

const orders = signal<Order[]>([]);
let lastKey = 0;

/** Sends an order, once. `place` names the part of the page where it was given. */
export async function give(act: Act, place: string): Promise<void> {
  const isUnderWay = (each: Order) =>
    each.act.title === act.title && each.result.value[0] === "busy";
  if (orders.value.some(isUnderWay)) return; // a double click
  const streamBefore = board.value.stream;
  const result = signal<Result>(["busy", "in progress", ""]);
  orders.value = [{ key: ++lastKey, act, place, result }, ...orders.value];
  result.value = await perform<Outcome>(act.command, act.params).then(answered, refused);
  const [, word, detail] = result.value;
  if (word !== "accepted") return;
  // these commands answer when they have begun, and the site tells the rest
  const stop = effect(() => {
    const end = isJoined.value && endOf(act, streamBefore);
    if (!end) return;
    result.value = ["good", "done", `${end} · ${detail}`];
    queueMicrotask(() => stop());
  });
}

function endOf({ command }: Act, streamBefore: string): string | false {
  const { conflicts, plans, stream } = board.value;
  if (command === "conciliate")
    return !conflicts.length && !plans.length && "all conflicts are resolved";
  return (
    command === "restart" &&
    stream !== streamBefore &&
    siteState.value === "OPERATION" &&
    "the cluster is back in the OPERATION state"
  );
}

function answered({ done, detail, request }: Outcome): Result {
  const text = `${detail ? `${detail} · ` : ""}request ${request}`;
  return done === false ? ["bad", "failed", text] : ["good", done ? "done" : "accepted", text];
}

function refused({ fault, message }: Refusal): Result {
  if (fault !== CUT.fault) return ["bad", "rejected", message];
  return [
    "unknown",
    "outcome unknown",
    `${message}. The command may still have run; check the timeline.`,
  ];
}

/** The id of a request comes only with its outcome, so a plan is recognised by its cause. */
function isPlanOf({ command, params }: Act, { why }: Plan): boolean {
  if (command === "conciliate") return why.startsWith(`${params.strategy}:`);
  const target = `${params.name ?? params.namespec}`;
  const words = pieces(why);
  return (
    words.includes(command) &&
    words.some((word) => word === target || word.replace(/:.*/, ":*") === target)
  );
}

function OrderCard({ order }: { order: Order }) {
  const [tone, word, detail] = order.result.value;
  const plan =
    (tone === "busy" || word === "accepted") &&
    board.value.plans.find((each) => isPlanOf(order.act, each));
  const close = (event: Event) => {
    (event.target as Element).closest<HTMLElement>("aside, main")?.focus();
    orders.value = orders.value.filter((each) => each !== order);
  };
  return (
    <li class="order">
      <div class="scroll" tabIndex={0}>
        <p role="status">
          <b>{order.act.title}</b> <State name={word} tone={tone} />
        </p>
        <p>{plan ? progressText(plan) : detail}</p>
      </div>
      <button type="button" class="small" aria-label={`Close: ${order.act.title}`} onClick={close}>
        Close
      </button>
    </li>
  );
}

/** The orders that were given at some places. */
export function Orders({ at }: { at: (place: string) => boolean }) {
  return (
    <ul class="orders">
      {orders.value
        .filter(({ place }) => at(place))
        .map((order) => (
          <OrderCard key={order.key} order={order} />
        ))}
    </ul>
  );
}
