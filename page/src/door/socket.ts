// The one WebSocket of a tab. It comes back by itself, and never sends an order twice.
import { batch, signal } from "@preact/signals";
import { CUT, Refusal, token } from "./session";
import type { Caller, Message, Params, Results } from "./types";

const PING_PERIOD_MS = 1000;
/** A cable that is pulled closes nothing: so many periods without any message count as a cut. */
const SILENT_PERIODS_MAX = 10;
const RETRY_MAX_MS = 5000;
/** The door takes 16 requests at a time; the rest is for streams and orders. */
const QUESTIONS_MAX = 4;
const UNAUTHORIZED = 4401;

export const phase = signal<"connecting" | "open" | "cut" | "locked">("connecting");
export const caller = signal<Caller | null>(null);
/** The reason of the last cut, and the time of the next try. */
export const retry = signal({ why: "", atMs: 0 });
/** The door has refused the token that worked before. */
export const isTokenLost = signal(false);
/** When the last answered ping was sent. So a backlog on a slow line counts as age. */
export const confirmedMs = signal(0);
/** The clock of the browser, once a second. */
export const tickMs = signal(Date.now());

const handlers = new Map<number, (message: Message) => void>();
const waiting: (() => void)[] = [];
let socket: WebSocket | null = null;
let lastId = 0;
let questions = 0;
let failures = 0;
let silentPeriods = 0;
let aheadMs = 0;
let retryTimer = 0;

/** Returns the POSIX ms of the door's host, whatever the clock of the browser says. */
export const siteNowMs = () => Date.now() + aheadMs;

/** Connects, and again for every other token. */
export function keepConnected(): void {
  token.subscribe(connect);
  document.addEventListener("visibilitychange", ping);
  setInterval(() => {
    tickMs.value = Date.now();
    if (socket && ++silentPeriods > SILENT_PERIODS_MAX) retryLater("");
    ping();
  }, PING_PERIOD_MS);
}

/** Opens a new connection now. */
export function connect(): void {
  drop(phase.peek() === "cut" ? "cut" : "connecting");
  const url = new URL("api/v1/live", location.href).href.replace(/^http/, "ws");
  const auth = token.peek();
  socket = new WebSocket(url, "supvisors.v1");
  socket.onopen = () => send(auth ? { auth } : { anonymous: true });
  socket.onmessage = ({ data }) => batch(() => JSON.parse(data).forEach(hear));
  socket.onclose = ({ code, reason }) => {
    if (code !== UNAUTHORIZED || !reason.includes("valid token")) retryLater(reason);
    else if (!auth) drop("locked");
    else {
      isTokenLost.value = true;
      token.value = "";
    }
  };
}

function hear(message: Message & { id: number }): void {
  silentPeriods = 0;
  if (message.event === "hello") {
    failures = 0;
    caller.value = message.data;
    phase.value = "open";
    if (token.peek()) isTokenLost.value = false;
    ping();
    return;
  }
  const handle = handlers.get(message.id);
  if (message.event === "result" || message.event === "error" || message.event === "end")
    handlers.delete(message.id);
  handle?.(message);
}

function ping(): void {
  const sentMs = Date.now();
  request({ ping: true }, ({ event, data }) => {
    if (event !== "result") return;
    confirmedMs.value = sentMs;
    // the door read its clock between question and answer: keep our guess unless it contradicts that
    const { t } = data as { t: number };
    aheadMs = Math.min(Math.max(aheadMs, t - Date.now()), t - sentMs);
  });
}

function drop(next: "connecting" | "cut" | "locked"): void {
  clearTimeout(retryTimer);
  if (socket) socket.onopen = socket.onmessage = socket.onclose = null;
  socket?.close();
  socket = null;
  silentPeriods = 0;
  phase.value = next;
  for (const handle of handlers.values()) handle({ event: "error", data: CUT });
  handlers.clear();
}

function retryLater(why: string): void {
  drop("cut");
  const delayMs = Math.min(RETRY_MAX_MS, 500 * 2 ** failures++) * (1 - Math.random() / 4);
  retry.value = { why, atMs: Date.now() + delayMs };
  retryTimer = setTimeout(connect, delayMs);
}

function send(value: object): void {
  if (socket?.readyState === WebSocket.OPEN) socket.send(JSON.stringify(value));
}

/** Sends a request, whose last message is `result`, `error` or `end`. Returns how to end a stream. */
function request(body: object, handle: (message: Message) => void): () => void {
  const id = ++lastId;
  if (phase.peek() === "open") {
    handlers.set(id, handle);
    send({ id, ...body });
  } else {
    handle({ event: "error", data: CUT });
  }
  return () => handlers.delete(id) && send({ id, end: true });
}

/** Keeps a stream open: after `error` or `end` it is asked for again. Returns how to end it. */
export function follow(body: () => object, handle: (message: Message) => void): () => void {
  let timer = 0;
  let end: () => void;
  const begin = () => {
    end = request(body(), (message) => {
      if (message.event === "error" || message.event === "end") timer = setTimeout(begin, 1000);
      handle(message);
    });
  };
  begin();
  return () => {
    clearTimeout(timer);
    end();
  };
}

/** Returns the result of a command; throws `Refusal`. */
export function perform<T>(command: string, params: Params): Promise<T> {
  return new Promise((resolve, reject) => {
    request({ do: command, params }, (message) =>
      message.event === "error" ? reject(new Refusal(message.data)) : resolve(message.data as T),
    );
  });
}

/** The same for a question, which waits for its turn. An aborted one is not sent. */
export async function ask<C extends keyof Results>(
  command: C,
  params: Params,
  abort: AbortSignal,
): Promise<Results[C]> {
  while (questions >= QUESTIONS_MAX) await new Promise<void>((go) => waiting.push(go));
  questions++;
  try {
    abort.throwIfAborted();
    return await perform(command, params);
  } finally {
    questions--;
    waiting.pop()?.(); // the newest first: a click does not wait behind the plots of many hosts
  }
}
