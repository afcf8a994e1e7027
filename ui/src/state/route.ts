// The address bar holds view, filter and selection: `#/processes?state=FATAL&show=host:beta`.
import { computed, signal } from "@preact/signals";
import { signIn } from "../api/session";
import { stored } from "../api/stored";
import { notice, showNotice } from "./cluster";
import type { Filter } from "./entries";

/** Each view with its title, and its key after `g` if it has one. */
export const VIEWS = {
  overview: ["Overview", "o"],
  hosts: ["Hosts", "h"],
  applications: ["Applications", "a"],
  processes: ["Processes", "p"],
  timeline: ["Timeline", "t"],
  logs: ["Logs", "l"],
  settings: ["Settings", "s"],
  application: ["Application", ""],
  api: ["HTTP API", ""],
} as const;

/** The views in the tab bar. */
export const TABS = ["overview", "hosts", "applications", "processes", "timeline", "logs"] as const;

/** Where the content of former views is now, so that bookmarks keep working. */
const MOVED = new Map<string, View>([
  ["plans", "timeline"],
  ["conflicts", "overview"],
  ["what-if", "hosts"],
]);

export type View = keyof typeof VIEWS;
export type Kind = "host" | "application" | "process";

/** The settings of the log viewer, which apply to one process or selection. */
const NO_LOG = { channel: "", on: "", search: "", regex: "", level: "" };

/** `show` is "cluster" or KIND:NAME; `span` and `until` are in ms. */
export type Query = Filter & { name?: string; section?: string; group?: string } & Partial<
    Record<
      | "by"
      | "sort"
      | "show"
      | "tab"
      | "span"
      | "kind"
      | "until"
      | "case"
      | "of"
      | keyof typeof NO_LOG,
      string
    >
  >;

export const look = stored("look");
export const zone = stored("zone");
export const singleKeys = stored("keys");

const hash = signal("");

export const view = computed(() => {
  const name = hash.value.slice(2).split("?")[0] ?? "";
  return (Object.hasOwn(VIEWS, name) ? name : (MOVED.get(name) ?? "overview")) as View;
});

export const query = computed<Query>(() =>
  Object.fromEntries(new URLSearchParams(hash.value.replace(/^[^?]*/, ""))),
);

/** Identifies the current view as the `place` of its action buttons. */
export const viewPlace = computed(() =>
  view.value === "application" ? `application:${query.value.name}` : view.value,
);

/** Returns the link of a view; empty keys are left out. */
export function linkTo(to: View, keys: Query = {}): string {
  const text = `${new URLSearchParams(Object.entries(keys).filter(([, value]) => value))}`;
  return `#/${to}${text && `?${text.replaceAll("%3A", ":")}`}`;
}

/** Returns the link to the current view with some query keys changed. */
export const linkWith = (keys: Query) => linkTo(view.value, { ...query.value, ...keys });

/** Returns the link to an object's detail panel, or to an application's view; "" closes the panel. */
export const linkToDetail = (show: string, tab = "") =>
  show.startsWith("application:")
    ? linkTo("application", { name: show.slice("application:".length) })
    : linkWith({ show, tab, ...NO_LOG });

/** Navigates to a link. Typing uses replaceState, so that Back does not undo single letters. */
export function go(link: string, how: "pushState" | "replaceState" = "pushState"): void {
  if (link !== hash.value) history[how](null, "", link);
  hash.value = link;
}

/** Reads the URL. If it contains a token or ticket, removes it and signs in with it. */
export async function readAddress(): Promise<void> {
  const [, kind, secret] = /^#(t|token)=(.+)/.exec(location.hash) ?? [];
  if (!secret) {
    hash.value = location.hash;
    notice.value = null;
    return;
  }
  history.replaceState(null, "", hash.value || location.pathname);
  await signIn(secret, kind === "t").catch((error) =>
    showNotice(`Sign-in failed: ${error.message}`),
  );
}
