// Freezes the order of a list while it is hovered or has keyboard focus, so that rows do not move.
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { formatNumber } from "../state/format";

/** Returns whether an element is hovered or has keyboard focus, and the handlers to attach. */
export function useHold() {
  const [isPointed, setPointed] = useState(false);
  const [hasKeys, setKeys] = useState(false);
  const handlers = {
    onPointerEnter: () => setPointed(true),
    onPointerLeave: () => setPointed(false),
    onFocusIn: (event: FocusEvent) => setKeys((event.target as Element).matches(":focus-visible")),
    onFocusOut: () => setKeys(false),
    onKeyUp: () => setKeys(true),
  };
  return [isPointed || hasKeys, handlers] as const;
}

/**
 * Returns the keys to show, and a note on how many are out of place.
 *
 * A held (frozen) list keeps removed keys. With `appends`, new keys are added at the end, which
 * moves nothing. A new `scope` means that the user changed the filter, and applies immediately.
 */
export function useHeldOrder(
  keys: readonly string[],
  isHeld: boolean,
  scope: unknown,
  appends = true,
) {
  const last = useRef({ shown: keys, scope });
  return useMemo(() => {
    let { shown } = last.current;
    let moved = 0;
    if (!isHeld || scope !== last.current.scope || !shown.length) shown = keys;
    else if (shown.length !== keys.length || shown.some((key, index) => key !== keys[index])) {
      const known = new Set(shown);
      const fresh = keys.filter((key) => !known.has(key));
      if (appends) shown = shown.concat(fresh);
      moved = appends ? shown.filter((key, index) => key !== keys[index]).length : fresh.length;
    }
    last.current = { shown, scope };
    return {
      shown,
      note: moved
        ? `${appends ? "sorting" : "updates"} paused: ${formatNumber(moved)} ${appends ? "out of order" : "new"}`
        : "",
    };
  }, [keys, isHeld, scope]);
}

interface HeldListProps {
  label: string;
  class: string;
  items: Map<string, ComponentChildren>;
  empty?: ComponentChildren;
}

/** A short list. While it is in use, row heights are frozen and removed items are struck out. */
export function HeldList({ label, class: kind, items, empty }: HeldListProps) {
  const [isHeld, handlers] = useHold();
  const { shown, note } = useHeldOrder([...items.keys()], isHeld, label);
  const list = useRef<HTMLUListElement>(null);
  const last = useRef(items);
  last.current = new Map(shown.map((key) => [key, items.get(key) ?? last.current.get(key)]));
  useLayoutEffect(() => {
    const rows = [...(list.current?.children ?? [])] as HTMLElement[];
    const heights = rows.map((row) => (isHeld ? `${row.getBoundingClientRect().height}px` : ""));
    rows.forEach((row, index) => {
      // The last row may grow, because that moves no other row.
      row.style.height = row.nextSibling ? (heights[index] ?? "") : "";
    });
  }, [isHeld, shown.length]);
  return (
    <div class="frame">
      <div class="scroll" tabIndex={0} role="group" aria-label={label} {...handlers}>
        <ul class={kind} ref={list}>
          {shown.map((key) => (
            <li key={key} class={items.has(key) ? undefined : "over"}>
              {last.current.get(key)}
            </li>
          ))}
        </ul>
        {!shown.length && <p class="empty">{empty}</p>}
      </div>
      {note && <p class="held">{note}</p>}
    </div>
  );
}
