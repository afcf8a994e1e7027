// A virtualised list that sticks to its end. Wrapped rows can have any height, so the rows near the
// viewport are laid out normally, and every other row is assumed to take one line.
import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useReducer, useRef } from "preact/hooks";

/** The height of a row of one line; see `.log-row`. */
const ROW_PX = 1.25 * Number.parseFloat(getComputedStyle(document.documentElement).fontSize);
const OVERSCAN_ROWS = 12;

interface ScrollerProps {
  label: string;
  count: number;
  row: (index: number) => ComponentChildren;
  /** The user has scrolled away from the end. */
  isAway: boolean;
  setAway: (isAway: boolean) => void;
  setSelecting: (isSelecting: boolean) => void;
}

const isAtEnd = ({ scrollTop, scrollHeight, clientHeight }: HTMLElement) =>
  scrollHeight - scrollTop - clientHeight < 2;

export function Scroller({ label, count, row, isAway, setAway, setSelecting }: ScrollerProps) {
  const box = useRef<HTMLDivElement>(null);
  const rows = useRef<HTMLDivElement>(null);
  const [, render] = useReducer<number, void>((turn) => turn + 1, 0);
  /** The first visible row, and how far its top is above the top of the viewport. */
  const anchor = useRef({ index: 0, abovePx: 0 }).current;
  const last = useRef({ topPx: 0, heightPx: 0, start: 0, isAway }).current;

  const fitting = Math.ceil(last.heightPx / ROW_PX);
  const first = Math.min(isAway ? anchor.index : count - fitting, count - 1);
  const start = Math.max(0, first - OVERSCAN_ROWS);
  const end = Math.min(count, first + fitting + OVERSCAN_ROWS);

  const hasLeftEnd = () =>
    !last.isAway && !!box.current && box.current.scrollTop < last.topPx && !isAtEnd(box.current);
  // A scroll event comes up to a frame after the scroll, and a render before it must not undo it.
  const isLeaving = hasLeftEnd();

  useLayoutEffect(() => {
    last.start = start;
    if (isLeaving && !isAway) return;
    const element = box.current as HTMLElement;
    const top = rows.current?.children[first - start] as HTMLElement | undefined;
    // Setting the position ends a smooth scroll, so do it only if the rows have moved.
    if (!isAway) element.scrollTop = element.scrollHeight;
    else if (top && Math.abs(top.offsetTop + anchor.abovePx - last.topPx) > 1)
      element.scrollTop = top.offsetTop + anchor.abovePx;
    Object.assign(last, { isAway, topPx: isAway ? last.topPx : element.scrollTop });
  });

  useEffect(() => {
    const observer = new ResizeObserver(() => {
      last.heightPx = box.current?.clientHeight ?? 0;
      render();
    });
    observer.observe(box.current as Element);
    const onSelect = () => {
      const selection = getSelection();
      setSelecting(selection?.type === "Range" && !!box.current?.contains(selection.anchorNode));
    };
    document.addEventListener("selectionchange", onSelect);
    return () => {
      observer.disconnect();
      document.removeEventListener("selectionchange", onSelect);
    };
  }, []);

  const onScroll = () => {
    if (!last.isAway && !hasLeftEnd()) return;
    const element = box.current as HTMLElement;
    const { scrollTop } = element;
    const shown = [...(rows.current?.children ?? [])] as HTMLElement[];
    const found = shown.findLastIndex(({ offsetTop }) => offsetTop <= scrollTop);
    const top = shown[found];
    const belowPx = scrollTop - (top ? top.offsetTop + top.offsetHeight : 0);
    if (top && belowPx < 0) {
      anchor.index = last.start + found;
      anchor.abovePx = scrollTop - top.offsetTop;
    } else {
      anchor.index = (top ? last.start + found + 1 : 0) + Math.floor(belowPx / ROW_PX);
      anchor.abovePx = belowPx % ROW_PX;
    }
    last.topPx = scrollTop;
    setAway(!isAtEnd(element));
    render();
  };

  // The browser would scroll smoothly, towards a position that changes on the way.
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.key === "End") setAway(false);
    else if (event.key === "Home") box.current?.scrollTo(0, 0);
    else return;
    event.preventDefault();
  };

  return (
    <div
      class="log-lines"
      role="log"
      aria-live="off"
      aria-label={label}
      tabIndex={0}
      ref={box}
      onScroll={onScroll}
      onKeyDown={onKeyDown}
    >
      <div
        ref={rows}
        style={{ paddingBlock: `${start * ROW_PX}px ${Math.max(0, count - end) * ROW_PX}px` }}
      >
        {Array.from({ length: Math.max(0, end - start) }, (_, index) => row(start + index))}
      </div>
    </div>
  );
}
