// The token of this browser, and the few calls that go over plain HTTP.
import { stored } from "./stored";
import type { Problem } from "./types";

export const token = stored("session");

const WRONG_TOKEN =
  "this token is invalid, has expired, or belongs to another host; check 'supvisors tokens list'";

/** The fault of a call whose connection broke. An order may have been carried out all the same. */
export const CUT: Problem = {
  fault: "NO_ANSWER",
  detail: "the connection to the HTTP server was lost",
};

/** A call that the door refused, or did not answer. */
export class Refusal extends Error {
  readonly fault: string;

  constructor({ fault, detail }: Problem) {
    super(detail);
    this.fault = fault;
  }
}

/** Returns the JSON of a route below `api/v1/`; throws `Refusal`. */
export async function call<T>(
  path: string,
  init: RequestInit = {},
  secret = token.peek(),
): Promise<T> {
  const headers = {
    "Content-Type": "application/json",
    ...(secret && { Authorization: `Bearer ${encodeURI(secret)}` }),
  };
  const cut = () => Promise.reject(new Refusal(CUT));
  const response = await fetch(`api/v1/${path}`, { ...init, headers }).catch(cut);
  const body = response.status === 204 ? null : await response.json().catch(cut);
  if (!response.ok) throw new Refusal(body);
  return body;
}

/** Signs in with a token, or with the ticket of a link. A wrong one throws, and changes nothing. */
export async function signIn(secret: string, isTicket = false): Promise<void> {
  if (isTicket) {
    const body = JSON.stringify({ ticket: secret });
    token.value = (await call<{ token: string }>("session", { method: "POST", body })).token;
  } else {
    await call("me", {}, secret).catch(({ fault, message }) => {
      throw new Refusal({ fault, detail: fault === "UNAUTHORIZED" ? WRONG_TOKEN : message });
    });
    token.value = secret;
  }
}

/** Forgets the token at once, then ends the session in the door; throws `Refusal`. */
export async function signOut(): Promise<void> {
  const secret = token.value;
  token.value = "";
  await call("session", { method: "DELETE" }, secret);
}
