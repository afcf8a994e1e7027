// Global keyboard shortcuts, which match `supvisors top`. `Grid` handles the keys of a table.
import { signal } from "@preact/signals";
import { pressedByKey } from "./actions/ActionBar";
import { Dialog } from "./components/Dialog";
import { toggleProblemsOnly } from "./components/FilterBar";
import { Pairs } from "./components/text";
import {
  go,
  linkTo,
  linkToDetail,
  query,
  singleKeys,
  VIEWS,
  type View,
  view,
  viewPlace,
} from "./state/route";

export const isKeyListOpen = signal(false);

const ACTIONS: Record<string, string> = { s: "Start", x: "Stop", r: "Restart" };
const TABS: Record<string, string> = { l: "tail", w: "why" };

const first = (selector: string) => document.querySelector<HTMLElement>(selector);

let isAfterG = false;

/** Forwards a navigation key to the first table of the view, which then takes the focus. */
function enterGrid(key: string): void {
  first("main [role=grid]")?.dispatchEvent(new KeyboardEvent("keydown", { key }));
}

/** Runs an action on the filter, after switching to the processes view if this view has none. */
function withFilter(action: () => void): void {
  if (!first("#find")?.offsetParent) go(linkTo("processes"));
  queueMicrotask(action);
}

/** Handles a single-key shortcut, and returns whether the key is bound. */
function pressSingle(key: string, target: HTMLElement): boolean {
  const chosen =
    target.dataset.cursor ?? query.value.show ?? (view.value === "application" && viewPlace.value);
  const [action, tab] = [ACTIONS[key], TABS[key]];
  if (isAfterG) {
    isAfterG = key === "g";
    const to = (Object.keys(VIEWS) as View[]).find((name) => VIEWS[name][1] === key);
    if (to) go(linkTo(to));
    if (to) queueMicrotask(() => first("main")?.focus());
  } else if (key === "g") isAfterG = true;
  else if (key === "?") isKeyListOpen.value = true;
  else if (key === "/") withFilter(() => first("#find")?.focus());
  else if (key === "e") withFilter(toggleProblemsOnly);
  else if (key === "j" || key === "k") enterGrid(key);
  else if (tab && chosen) go(linkToDetail(chosen, tab));
  else if (action && chosen) {
    if (chosen !== query.value.show) go(linkToDetail(chosen));
    pressedByKey.value = { place: chosen, label: action };
  } else return false;
  return true;
}

export function onKeyDown(event: KeyboardEvent): void {
  const { key } = event;
  const target = event.target as HTMLElement;
  if (
    event.defaultPrevented ||
    event.repeat ||
    event.ctrlKey ||
    event.metaKey ||
    event.altKey ||
    first("dialog")
  )
    return;
  if (target.matches("input:not([type=checkbox]), select")) {
    if (key === "Escape") target.closest<HTMLElement>("aside, main")?.focus();
    else if (target.id === "find" && (key === "Enter" || key === "ArrowDown")) enterGrid("Home");
    else return;
  } else if (key === "Escape") go(linkToDetail(""));
  else if (singleKeys.value === "off" || !pressSingle(key, target)) return;
  event.preventDefault();
}

export function KeyList() {
  const close = () => {
    isKeyListOpen.value = false;
  };
  return isKeyListOpen.value ? (
    <Dialog title="Keyboard shortcuts" close={close}>
      <Pairs
        of={{
          "g, then": Object.values(VIEWS)
            .filter(([, key]) => key)
            .map(([title, key]) => (
              <span class="key" key={key}>
                <kbd>{key}</kbd> {title}
              </span>
            )),
          "/": "search; Enter selects the first row",
          e: "show only problems",
          "j k ↓ ↑": "next and previous row; also Page Up, Page Down, Home, End",
          Enter: "show the details of the selected row",
          Space: "select the row for a bulk action; with Shift, a range of rows",
          Esc: "cancel, or close the details",
          "l w": "follow the log of a process; explain its state",
          "s x r": "start, stop, restart; each asks for confirmation",
          "?": "show this list",
        }}
      />
      <div class="controls choices">
        <button type="button" onClick={close}>
          Close
        </button>
      </div>
    </Dialog>
  ) : null;
}
