// A virtualised table. Only visible rows are rendered, and the cursor is a row key, not an index.

import { signal } from "@preact/signals";
import {
  elementScroll,
  observeElementOffset,
  observeElementRect,
  Virtualizer,
} from "@tanstack/virtual-core";
import type { ComponentChildren, FunctionComponent, JSX } from "preact";
import { useId, useLayoutEffect, useMemo, useReducer, useRef, useState } from "preact/hooks";
import { go, linkToDetail, query, singleKeys } from "../state/route";
import { useHeldOrder, useHold } from "./held";

const touch = matchMedia("(pointer: coarse), (max-width: 720px)");
const isTouch = signal(touch.matches);
touch.onchange = () => {
  isTouch.value = touch.matches;
};
const REM_PX = Number.parseFloat(getComputedStyle(document.documentElement).fontSize);
/** Up to this width the style sheet gives an entry of a feed two lines. */
const NARROW_REM = 56;

interface GridProps {
  label: string;
  /** The class that gives the columns their widths. */
  kind: string;
  /** Titles, or elements with the role `columnheader`. */
  columns: readonly (string | JSX.Element)[];
  keys: readonly string[];
  Cells: FunctionComponent<{ name: string; isCursor?: boolean }>;
  /** Returns the `show` value of the detail panel that a row opens, or "" for none. */
  subjectOf: (key: string) => string;
  /** Changes with the filter. */
  scope?: string;
  empty: ComponentChildren;
  isTall?: boolean;
  /**
   * New rows appear at the top, but not while the list is in use or scrolled. The row under the
   * cursor shows its full text.
   */
  isFeed?: boolean;
  /** Called with the keys in their displayed order, and with those that are rendered. */
  onShown?: (keys: readonly string[], visible: string[]) => void;
  /** Called when the user presses Space on a row. */
  onSpace?: (key: string, withShift: boolean) => void;
  /** Folds or unfolds a row after a click or Enter. Returns false if the row has no details. */
  onFold?: (key: string) => boolean;
  /** Notes that float above the rows. */
  children?: ComponentChildren;
}

export function Cell({ children, title }: { children?: ComponentChildren; title?: string }) {
  return (
    <div role="gridcell" title={title}>
      {children}
    </div>
  );
}

/** Returns the scrolling element, the visible row indexes, and the row height in pixels. */
function useWindow(count: number, rowRem: (isNarrow: boolean) => number) {
  const box = useRef<HTMLDivElement>(null);
  const [isNarrow, setNarrow] = useState(true);
  const rowPx = REM_PX * rowRem(isNarrow);
  const [, render] = useReducer<number, void>((turn) => turn + 1, 0);
  const options = {
    count,
    overscan: 4,
    getScrollElement: () => box.current,
    estimateSize: () => rowPx,
    onChange: () => render(),
    scrollToFn: elementScroll,
    observeElementRect,
    observeElementOffset,
  };
  const virtualizer = useMemo(() => new Virtualizer<HTMLDivElement, Element>(options), []);
  virtualizer.setOptions(options);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(() =>
      setNarrow((box.current?.offsetWidth ?? 0) <= NARROW_REM * REM_PX),
    );
    observer.observe(box.current as Element);
    const unmount = virtualizer._didMount();
    virtualizer._willUpdate();
    return () => {
      observer.disconnect();
      unmount();
    };
  }, []);
  useLayoutEffect(() => virtualizer.measure(), [rowPx]);
  return [box, virtualizer.getVirtualItems().map((item) => item.index), rowPx] as const;
}

export function Grid({
  label,
  kind,
  columns,
  keys,
  Cells,
  subjectOf,
  scope,
  empty,
  isTall,
  isFeed,
  onShown,
  onSpace,
  onFold,
  children,
}: GridProps) {
  const id = useId();

  const [isHeld, handlers] = useHold();
  const [isScrolled, setScrolled] = useState(false);
  const [cursor, setCursor] = useState("");
  const [releases, release] = useReducer<number, void>((count) => count + 1, 0);
  const { shown, note } = useHeldOrder(
    keys,
    isHeld || (!!isFeed && isScrolled),
    `${releases} ${scope}`,
    !isFeed,
  );
  const [box, inSight, rowPx] = useWindow(shown.length, (isNarrow) =>
    isTall || isTouch.value || (isFeed && isNarrow) ? 3 : 2,
  );
  const at = useMemo(() => shown.indexOf(cursor), [shown, cursor]);
  const indexes = at < 0 || inSight.includes(at) ? inSight : [...inSight, at].sort((a, b) => a - b);
  onShown?.(
    shown,
    inSight.map((index) => shown[index] ?? ""),
  );

  // Keep the visible rows in place when rows are added or removed above them.
  const before = useRef(shown);
  useLayoutEffect(() => {
    if (box.current && isScrolled) {
      const first = Math.floor(box.current.scrollTop / rowPx);
      const now = shown.indexOf(before.current[first] ?? "");
      if (now >= 0 && now !== first) box.current.scrollTop += (now - first) * rowPx;
    }
    before.current = shown;
  }, [shown]);
  useLayoutEffect(() => void box.current?.scrollTo(0, 0), [scope]);

  useLayoutEffect(() => {
    const chosen = !isFeed && shown.find((key) => subjectOf(key) === query.value.show);
    if (chosen) setCursor(chosen);
  }, [query.value.show]);

  const open = (key: string) => {
    setCursor(key);
    if (onFold?.(key)) release();
    else if (subjectOf(key)) go(linkToDetail(subjectOf(key)));
  };
  const onClick = (key: string, target: Element) => {
    setCursor(key);
    if (target.closest("a") || getSelection()?.type === "Range") return;
    if (onFold?.(key)) release();
    else if (!isFeed && !target.closest("button, label")) open(key);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const element = box.current;
    if (!element || event.ctrlKey || event.metaKey || event.altKey) return;
    const page = Math.max(1, Math.floor(element.clientHeight / rowPx) - 1);
    const steps: Record<string, number> = {
      ArrowDown: 1,
      ArrowUp: -1,
      PageDown: page,
      PageUp: -page,
      End: Infinity,
      Home: -Infinity,
      ...(singleKeys.value !== "off" && { j: 1, k: -1 }),
    };
    const step = steps[event.key];
    if (event.key === "Enter" && at >= 0 && event.target === element) open(cursor);
    else if (event.key === " " && onSpace && at >= 0 && event.target === element)
      onSpace(cursor, event.shiftKey);
    else if (step) {
      const from = at < 0 ? Math.ceil(element.scrollTop / rowPx) - 1 : at;
      const to = Math.max(0, Math.min(shown.length - 1, from + step));
      if (event.key === "Home") release();
      setCursor((event.key === "Home" ? keys[0] : shown[to]) ?? "");
      element.focus();
      element.scrollTop = Math.min(
        to * rowPx,
        Math.max(element.scrollTop, (to + 1 - page) * rowPx),
      );
    } else return;
    event.preventDefault();
  };

  return (
    <div class="frame">
      <div
        role="grid"
        class={`scroll ${kind}`}
        ref={box}
        tabIndex={0}
        aria-label={label}
        aria-rowcount={shown.length + 1}
        aria-activedescendant={at < 0 ? undefined : `${id}-${at}`}
        data-cursor={at < 0 ? undefined : subjectOf(cursor)}
        onKeyDown={onKeyDown}
        onScroll={(event) => setScrolled(event.currentTarget.scrollTop > 0)}
        {...handlers}
      >
        <div role="row" aria-rowindex={1}>
          {columns.map((title) =>
            typeof title !== "string" ? (
              title
            ) : (
              <div role="columnheader" key={title}>
                {title}
              </div>
            ),
          )}
        </div>
        <div role="rowgroup" style={{ height: `${shown.length * rowPx}px` }}>
          {indexes.map((index) => {
            const key = shown[index] ?? "";
            return (
              <div
                role="row"
                key={key}
                id={`${id}-${index}`}
                aria-rowindex={index + 2}
                aria-selected={!isFeed && subjectOf(key) === query.value.show}
                class={index === at ? "cursor" : undefined}
                style={{ top: `${index * rowPx}px`, "--height": `${rowPx}px` }}
                onClick={(event) => onClick(key, event.target as Element)}
              >
                <Cells name={key} isCursor={index === at} />
              </div>
            );
          })}
        </div>
      </div>
      {!shown.length && <p class="empty">{empty}</p>}
      {children}
      {note && <p class="held">{note}</p>}
    </div>
  );
}
