// The tab's WebSocket connection. It reconnects automatically, and never resends a command.
import { batch, signal } from "@preact/signals";
import { ApiError, CONNECTION_LOST, token } from "./session";
import type { Caller, Command, Message, ParamsOf, Results } from "./types";

const PING_PERIOD_MS = 1000;
/** Reconnect after this many periods of silence, as a network failure may not close the socket. */
const SILENT_PERIODS_MAX = 10;
const RETRY_MAX_MS = 5000;
/** The server allows 40 concurrent requests; the rest are reserved for streams and commands. */
const QUERIES_MAX = 4;
const UNAUTHORIZED = 4401;

export const phase = signal<"connecting" | "open" | "cut" | "locked">("connecting");
export const caller = signal<Caller | null>(null);
/** The reason for the last disconnection, and the time of the next attempt. */
export const retry = signal({ why: "", atMs: 0 });
/** The server has rejected a token that was valid before. */
export const isTokenLost = signal(false);
/** When the last answered ping was sent, so that a backlog on a slow link counts as staleness. */
export const confirmedMs = signal(0);
/** The browser's time, updated once a second. */
export const tickMs = signal(Date.now());

const handlers = new Map<number, (message: Message) => void>();
const waiting: (() => void)[] = [];
let socket: WebSocket | null = null;
let lastId = 0;
let runningQueries = 0;
let failures = 0;
let silentPeriods = 0;
let aheadMs = 0;
let retryTimer = 0;

/** Returns the server's estimated Unix time in ms, even if the browser's clock is wrong. */
export const serverNowMs = () => Date.now() + aheadMs;

/** Connects, reconnects whenever the token changes, and starts the ping timer. */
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
  socket.onmessage = ({ data }) => batch(() => JSON.parse(data).forEach(handleMessage));
  socket.onclose = ({ code, reason }) => {
    if (code !== UNAUTHORIZED) retryLater(reason);
    else if (!auth) drop("locked");
    else {
      isTokenLost.value = true;
      token.value = "";
    }
  };
}

function handleMessage(message: Message & { id: number }): void {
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
    // The server read its clock during the round trip. Clamp the estimated offset to that range.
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
  for (const handle of handlers.values()) handle({ event: "error", data: CONNECTION_LOST });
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

/** Sends a request, which ends with `result`, `error` or `end`. Returns a cancel function. */
function request(body: object, handle: (message: Message) => void): () => void {
  const id = ++lastId;
  if (phase.peek() === "open") {
    handlers.set(id, handle);
    send({ id, ...body });
  } else {
    handle({ event: "error", data: CONNECTION_LOST });
  }
  return () => handlers.delete(id) && send({ id, end: true });
}

/** Keeps a stream open, requesting it again after `error` or `end`. Returns a cancel function. */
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

/** Runs a command and returns its result. Throws `ApiError` on failure. */
export function perform<C extends Command>(command: C, params: ParamsOf<C>): Promise<Results[C]> {
  return new Promise((resolve, reject) => {
    request({ do: command, params }, (message) =>
      message.event === "error"
        ? reject(new ApiError(message.data))
        : resolve(message.data as Results[C]),
    );
  });
}

/** Runs a read-only command, with limited concurrency. It is not sent if aborted while queued. */
export async function ask<C extends Command>(
  command: C,
  params: ParamsOf<C>,
  abort: AbortSignal,
): Promise<Results[C]> {
  while (runningQueries >= QUERIES_MAX) await new Promise<void>((go) => waiting.push(go));
  runningQueries++;
  try {
    abort.throwIfAborted();
    return await perform(command, params);
  } finally {
    runningQueries--;
    waiting.pop()?.(); // the newest first: a click does not wait behind the plots of many hosts
  }
}
