// A `Grid` with sorting, row actions, and a selection for bulk actions.
import { type Signal, useComputed, useSignal } from "@preact/signals";
import { ArrowDown, ArrowUp } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useCallback, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { ActionDialog, disabledReason, isDeliberate } from "../actions/ActionBar";
import { BulkBar } from "../actions/BulkBar";
import type { Action } from "../actions/catalogue";
import { sendCommand } from "../actions/commands";
import { CommandIcon, isDestructive } from "../actions/look";
import { tickMs } from "../api/socket";
import { hosts, revision, showNotice } from "../state/cluster";
import { isReachable } from "../state/copies";
import { formatNumber } from "../state/format";
import { go, linkWith, query } from "../state/route";
import { sortedBy } from "../state/sorting";
import { type Meter, useMeter } from "../state/usage";
import { Grid } from "./Grid";
import type { Column, TableSpec } from "./tableSpec";
import "./DataTable.css";

interface DataTableProps {
  spec: TableSpec;
  label: string;
  keys: readonly string[];
  /** Changes with the filter. */
  scope?: string;
  empty: ComponentChildren;
  /** This is the table of the view, so its order is part of the URL. */
  isMain?: boolean;
}

type Selection = Signal<ReadonlySet<string>>;

interface SelectBoxProps {
  name: string;
  selection: Selection;
  toggle: (name: string, isRange: boolean) => void;
}

function SelectBox({ name, selection, toggle }: SelectBoxProps) {
  const isSelected = useComputed(() => selection.value.has(name)).value;
  return (
    <label class="pick">
      <input
        type="checkbox"
        tabIndex={-1}
        aria-label={`Select ${name}`}
        checked={isSelected}
        onClick={(event) => toggle(name, event.shiftKey)}
      />
    </label>
  );
}

interface RowActionsProps {
  spec: TableSpec;
  name: string;
  isCursor?: boolean;
  ask: (asked: { name: string; label: string }) => void;
}

function RowActions({ spec, name, isCursor, ask }: RowActionsProps) {
  // The buttons are rendered again only if one of these reasons changes.
  const reasons = useComputed(() => {
    void revision.value;
    const actions = spec.actionsOf(name).filter(({ label }) => spec.rowActions.includes(label));
    return JSON.stringify(
      actions.map((action) => [action.label, disabledReason(action), action.command]),
    );
  }).value;
  return (
    <div role="gridcell" class="col-actions">
      {(JSON.parse(reasons) as [string, string, Action["command"]][]).map(
        ([label, off, command]) => (
          <button
            type="button"
            key={label}
            class={isDestructive(command) ? "destructive" : undefined}
            tabIndex={isCursor ? 0 : -1}
            aria-label={`${label} ${spec.nouns[0]} ${name}`}
            aria-disabled={!!off}
            title={off ? `${label} is unavailable: ${off}` : label}
            onClick={(event) => {
              if (off) showNotice(`${label} is unavailable for ${name}: ${off}`);
              else if (isDeliberate(event)) ask({ name, label });
            }}
          >
            <CommandIcon command={command} />
          </button>
        ),
      )}
    </div>
  );
}

const classOf = ({ id, isNumber }: Column) => `col-${id}${isNumber ? " number" : ""}`;

interface DataCellProps {
  column: Column;
  name: string;
  children: ComponentChildren;
}

/** A component of its own, so that a change renders only the cells that have read it. */
function DataCell({ column, name, children }: DataCellProps) {
  return (
    <div role="gridcell" class={classOf(column)} title={column.tooltip?.(name)}>
      {children}
      {column.cell(name)}
    </div>
  );
}

/** Shows how many hosts have yet to be measured, because until then the order is incomplete. */
function SweepNote({ meter }: { meter: Meter<unknown> }) {
  const reachable = hosts.names.value.filter(isReachable);
  const measured = reachable.filter((host) => meter.last(host)).length;
  return measured < reachable.length ? (
    <p class="sweep">
      measured {formatNumber(measured)} of {formatNumber(reachable.length)} hosts
    </p>
  ) : null;
}

export function DataTable({ spec, label, keys, scope, empty, isMain }: DataTableProps) {
  const { columns } = spec;
  const [ownSort, setOwnSort] = useState("");
  const columnOf = (sort = "") =>
    columns.find(({ id, rank }, index) => id === sort.replace(/^-/, "") && (rank || !index));
  const chosen = isMain ? query.value.sort : ownSort;
  const sort = chosen && columnOf(chosen) ? chosen : spec.sort;
  const sorted = columnOf(sort);
  const isDescending = sort.startsWith("-");
  const rank = sorted?.rank;
  const sortedKeys = useMemo(
    () => (rank ? sortedBy(keys, rank, isDescending) : isDescending ? keys.toReversed() : keys),
    // The tick brings in new readings and summaries.
    [keys, sort, rank && revision.value, rank && tickMs.value],
  );

  const rows = useRef({ shown: keys, visible: [] as string[] });
  useMeter(
    spec.meter,
    () => rows.current.visible.map(spec.hostsOf),
    !!sorted?.isMeasured,
    !!isMain,
  );

  const selection: Selection = useSignal(new Set());
  const anchor = useRef("");
  const canSelect = spec.bulkActions.length > 0;
  useLayoutEffect(() => {
    if (selection.peek().size) selection.value = new Set();
  }, [scope]);
  // A row also leaves a filter by changing its state.
  useLayoutEffect(() => {
    if (!selection.peek().size) return;
    const listed = new Set(keys);
    const kept = [...selection.peek()].filter((name) => listed.has(name));
    if (kept.length < selection.peek().size) selection.value = new Set(kept);
  }, [keys]);
  const toggle = useCallback((name: string, isRange: boolean) => {
    const { shown } = rows.current;
    const next = new Set(selection.peek());
    const ends = [shown.indexOf(name), shown.indexOf(anchor.current)];
    const isAdded = !next.has(name);
    const range = isRange && !ends.includes(-1);
    for (const each of range ? shown.slice(Math.min(...ends), Math.max(...ends) + 1) : [name])
      next[isAdded ? "add" : "delete"](each);
    anchor.current = name;
    selection.value = next;
  }, []);

  const [asked, ask] = useState<{ name: string; label: string } | null>(null);
  const action = asked && spec.actionsOf(asked.name).find((each) => each.label === asked.label);

  const Cells = useCallback(
    ({ name, isCursor }: { name: string; isCursor?: boolean }) => (
      <>
        {columns.map((column, index) => (
          <DataCell column={column} name={name}>
            {!index && canSelect && <SelectBox name={name} selection={selection} toggle={toggle} />}
          </DataCell>
        ))}
        <RowActions spec={spec} name={name} isCursor={isCursor} ask={ask} />
      </>
    ),
    [spec],
  );

  const selectedCount = selection.value.size;
  const heading = (column: Column, index: number) => {
    const isSorted = column === sorted;
    const next = `${(isSorted ? !isDescending : column.isNumber) ? "-" : ""}${column.id}`;
    const Arrow = isDescending ? ArrowDown : ArrowUp;
    return (
      <div
        role="columnheader"
        key={column.id}
        class={classOf(column)}
        aria-sort={isSorted ? (isDescending ? "descending" : "ascending") : undefined}
      >
        {!index && canSelect && (
          <label class="pick">
            <input
              type="checkbox"
              aria-label="Select all"
              checked={selectedCount > 0 && selectedCount >= keys.length}
              indeterminate={selectedCount > 0 && selectedCount < keys.length}
              onClick={() => {
                selection.value = new Set(selectedCount ? [] : sortedKeys);
              }}
            />
          </label>
        )}
        {column.rank || !index ? (
          <button
            type="button"
            onClick={() => (isMain ? go(linkWith({ sort: next })) : setOwnSort(next))}
          >
            {column.title}
            {isSorted && <Arrow />}
          </button>
        ) : (
          column.title
        )}
      </div>
    );
  };

  return (
    <>
      <Grid
        label={label}
        kind={`data-table ${spec.kind}`}
        columns={[
          ...columns.map(heading),
          <div role="columnheader" class="col-actions" key="actions">
            Actions
          </div>,
        ]}
        keys={sortedKeys}
        Cells={Cells}
        subjectOf={spec.subjectOf}
        scope={`${scope} ${sort}`}
        empty={empty}
        onShown={(shown, visible) => {
          rows.current = { shown, visible };
        }}
        onSpace={canSelect ? toggle : undefined}
      >
        {sorted?.isMeasured && <SweepNote meter={spec.meter} />}
      </Grid>
      {canSelect && <BulkBar spec={spec} selection={selection} />}
      {action && (
        <ActionDialog
          action={action}
          off={disabledReason(action)}
          end={(confirmed) => {
            ask(null);
            if (confirmed) sendCommand(confirmed, spec.place ?? "row");
          }}
        />
      )}
    </>
  );
}
