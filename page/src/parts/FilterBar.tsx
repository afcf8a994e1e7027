// The filter of a view. It is a part of the link, always in sight, and says how much it hides.
import type { ComponentChildren } from "preact";
import type { Filter } from "../state/entries";
import { go, linkWith, query } from "../state/route";
import { applications, hosts, tell } from "../state/site";
import { counted, figure, printable } from "../state/words";
import { Choice } from "./text";

const NO_FILTER: Required<Filter> = {
  find: "",
  state: "",
  host: "",
  application: "",
  process: "",
  wrong: "",
};
const FILTER_KEYS = Object.keys(NO_FILTER) as (keyof Filter)[];

/** Returns a text that changes exactly when the filter does. */
export const filterScope = () => FILTER_KEYS.map((key) => query.value[key] ?? "").join("\n");

export const toggleWrong = () => go(linkWith({ wrong: query.value.wrong ? "" : "1" }));

function Key({
  name,
  label,
  options,
}: {
  name: keyof Filter;
  label: string;
  options: readonly string[];
}) {
  return (
    <Choice
      label={label}
      value={query.value[name]}
      options={[["", "any"], ...options]}
      choose={(value) => go(linkWith({ [name]: value }))}
    />
  );
}

async function copy(rows: unknown[][]): Promise<void> {
  try {
    await navigator.clipboard.writeText(printable(rows.map((row) => row.join("\t")).join("\n")));
    tell(`${counted(rows.length, "row")} copied.`);
  } catch (error) {
    tell(`Could not copy to the clipboard: ${error}`);
  }
}

interface FilterBarProps {
  states: readonly string[];
  /** Rows have a host and an application to filter by. */
  hasPlaces?: boolean;
  shown: number;
  all: number;
  /** The door has filtered too, and nobody has counted the rest. */
  hidesMore?: boolean;
  /** Returns all rows that pass, for the clipboard: the browser can only select those in sight. */
  rows: () => unknown[][];
  children?: ComponentChildren;
}

export function FilterBar({
  states,
  hasPlaces,
  shown,
  all,
  hidesMore,
  rows,
  children,
}: FilterBarProps) {
  const { find = "", wrong, process } = query.value;
  return (
    <div class="filter" role="search">
      <div class="controls">
        <input
          type="search"
          id="find"
          aria-label="Search"
          placeholder="Search  /"
          class={find && "set"}
          value={find}
          onInput={(event) => go(linkWith({ find: event.currentTarget.value }), "replaceState")}
        />
        {children}
        <Key name="state" label="State" options={states} />
        {hasPlaces && <Key name="host" label="Host" options={hosts.names.value} />}
        {hasPlaces && (
          <Key name="application" label="Application" options={applications.names.value} />
        )}
        {process && <Key name="process" label="Process" options={[]} />}
      </div>
      <div class="line">
        <p class="tally">
          {figure(shown)} {hidesMore ? "matching" : `of ${figure(all)}`}
          {(hidesMore || shown < all) && (
            <b> · {hidesMore ? "all others" : figure(all - shown)} hidden</b>
          )}
        </p>
        {filterScope().trim() && (
          <a class="button small" href={linkWith(NO_FILTER)}>
            Clear filter
          </a>
        )}
        <button type="button" class="small" aria-pressed={!!wrong} onClick={toggleWrong}>
          Only problems
        </button>
        <button type="button" class="small" onClick={() => copy(rows())}>
          Copy
        </button>
      </div>
    </div>
  );
}
