// The filter bar of a view. The filter is stored in the URL, and the bar counts the hidden rows.
import { Copy, SlidersHorizontal, TriangleAlert } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { applications, hosts, showNotice } from "../state/cluster";
import type { EntryFilter, Filter } from "../state/entries";
import { formatNumber, pluralize, printable } from "../state/format";
import { go, linkWith, query } from "../state/route";
import { Choice } from "./text";

const NO_FILTER: Required<EntryFilter> = {
  find: "",
  state: "",
  host: "",
  application: "",
  process: "",
  wrong: "",
  kind: "",
};
const FILTER_KEYS = Object.keys(NO_FILTER) as (keyof EntryFilter)[];

/** Returns a text that changes exactly when the filter does. */
export const filterScope = () => FILTER_KEYS.map((key) => query.value[key] ?? "").join("\n");

export const toggleProblemsOnly = () => go(linkWith({ wrong: query.value.wrong ? "" : "1" }));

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
    showNotice(`${pluralize(rows.length, "row")} copied.`, true);
  } catch (error) {
    showNotice(`Could not copy to the clipboard: ${error}`);
  }
}

interface FilterBarProps {
  states: readonly string[];
  /** Rows have a host and an application to filter by. */
  hasPlaces?: boolean;
  shown: number;
  all: number;
  /** The server has filtered too, so the number of hidden rows is unknown. */
  hidesMore?: boolean;
  /** Returns all matching rows for the clipboard, as the browser can only select rendered rows. */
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
  const [isOpen, setOpen] = useState(false);
  return (
    <div class={isOpen ? "filter" : "filter folded"} role="search">
      <div class="controls">
        <input
          type="search"
          id="find"
          aria-label="Search"
          placeholder="Search"
          title="Search (/)"
          class={find && "set"}
          value={find}
          onInput={(event) => go(linkWith({ find: event.currentTarget.value }), "replaceState")}
        />
        <button
          type="button"
          class="unfold"
          aria-expanded={isOpen}
          onClick={() => setOpen(!isOpen)}
        >
          <SlidersHorizontal />
          Filters
        </button>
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
          {formatNumber(shown)} {hidesMore ? "matching" : `of ${formatNumber(all)}`}
          {(hidesMore || shown < all) && (
            <b> · {hidesMore ? "all others" : formatNumber(all - shown)} hidden</b>
          )}
        </p>
        {filterScope().trim() && (
          <a class="button small" href={linkWith(NO_FILTER)}>
            Clear filter
          </a>
        )}
        <button type="button" class="small" aria-pressed={!!wrong} onClick={toggleProblemsOnly}>
          <TriangleAlert />
          Only problems
        </button>
        <button type="button" class="small" onClick={() => copy(rows())}>
          <Copy />
          Copy
        </button>
      </div>
    </div>
  );
}
