// This browser's session token, and the calls that use plain HTTP instead of the WebSocket.
import { stored } from "./stored";
import type { Problem, Session } from "./types";

export const token = stored("session");

const WRONG_TOKEN =
  "this token is invalid, has expired, or belongs to another host; check 'supvisors tokens list'";

/** The error for a call whose connection was lost. A command may still have run. */
export const CONNECTION_LOST: Problem = {
  fault: "NO_ANSWER",
  detail: "the connection to the HTTP server was lost",
};

/** The server rejected a call or did not respond. */
export class ApiError extends Error {
  readonly fault: string;

  constructor({ fault, detail }: Problem) {
    super(detail);
    this.fault = fault;
  }
}

/** Calls a route under `api/v1/` and returns its JSON. Throws `ApiError` on failure. */
export async function call<T>(
  path: string,
  init: RequestInit = {},
  secret = token.peek(),
): Promise<T> {
  const headers = {
    "Content-Type": "application/json",
    ...(secret && { Authorization: `Bearer ${encodeURI(secret)}` }),
  };
  const cut = () => Promise.reject(new ApiError(CONNECTION_LOST));
  const response = await fetch(`api/v1/${path}`, { ...init, headers }).catch(cut);
  const body = response.status === 204 ? null : await response.json().catch(cut);
  if (!response.ok) throw new ApiError(body);
  return body;
}

/** Signs in with a token, or the ticket of a link. An invalid one throws and changes nothing. */
export async function signIn(secret: string, isTicket = false): Promise<void> {
  if (isTicket) {
    const body = JSON.stringify({ ticket: secret });
    token.value = (await call<Session>("session", { method: "POST", body })).token;
  } else {
    await call("me", {}, secret).catch(({ fault, message }) => {
      throw new ApiError({ fault, detail: fault === "UNAUTHORIZED" ? WRONG_TOKEN : message });
    });
    token.value = secret;
  }
}

/** Discards the token, then ends the session on the server. Throws `ApiError` on failure. */
export async function signOut(): Promise<void> {
  const secret = token.value;
  token.value = "";
  await call("session", { method: "DELETE" }, secret);
}
