// Moves on the map: chips that fly to their new card, and the keyboard focus.
import type { RefObject } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";

const FLIGHT_MS = 900;
const FLIGHTS_MAX = 40;
/** All chips but those that a held card keeps after their process has left. */
const CHIPS = ".chip:not(.gone.tone-rest)";
const reducedMotion = matchMedia("(prefers-reduced-motion: reduce)");

/** The position of a chip in the scrolling map, which neither scrolling nor a flight changes. */
type Spot = [x: number, y: number];

function fly(chip: HTMLElement, [fromX, fromY]: Spot, [toX, toY]: Spot): void {
  const lifted = { zIndex: 2, boxShadow: "0 6px 18px #0006" };
  chip.animate(
    [
      { ...lifted, translate: `${fromX - toX}px ${fromY - toY}px` },
      { ...lifted, translate: "0 0", offset: 0.8 },
      { zIndex: 2 },
    ],
    { duration: FLIGHT_MS, easing: "ease-in-out" },
  );
}

/** After each render, animates the chips that changed cards. The focus follows its chip. */
export function useFlights(map: RefObject<HTMLElement | null>): void {
  const last = useRef(new Map<HTMLElement, Spot>());
  // Read before the render, which may remove the focused element.
  const focused = document.activeElement as HTMLElement | null;
  const hadFocus = !!map.current?.contains(focused);
  useLayoutEffect(() => {
    const before = last.current;
    const chips = [...(map.current?.querySelectorAll<HTMLElement>(CHIPS) ?? [])];
    const now = new Map(chips.map((chip) => [chip, [chip.offsetLeft, chip.offsetTop] as Spot]));
    last.current = now;
    if (hadFocus && !focused?.isConnected) {
      const same = chips.find((chip) => chip.dataset.cursor === focused?.dataset.cursor);
      (same ?? map.current)?.focus({ preventScroll: true });
    }
    if (reducedMotion.matches) return;
    const left = new Map<string | undefined, Spot>();
    for (const [chip, spot] of before) if (!now.has(chip)) left.set(chip.dataset.cursor, spot);
    let flights = 0;
    for (const [chip, to] of now) {
      const from = !before.has(chip) && left.get(chip.dataset.cursor);
      if (from && flights++ < FLIGHTS_MAX) fly(chip, from, to);
    }
  });
}

/** Returns the link that is nearest above (-1) or below (1) another one. */
function nearest(links: HTMLElement[], from: HTMLElement, direction: number) {
  let best: HTMLElement | undefined;
  let bestDistance = Infinity;
  for (const link of links) {
    const down = (link.offsetTop - from.offsetTop) * direction;
    const distance = down + 3 * Math.abs(link.offsetLeft - from.offsetLeft);
    if (down < from.offsetHeight / 2 || distance >= bestDistance) continue;
    best = link;
    bestDistance = distance;
  }
  return best;
}

/** Moves the focus among the links of the map, which is a single stop for the Tab key. */
export function moveFocus(event: KeyboardEvent): void {
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  const links = [...(event.currentTarget as HTMLElement).querySelectorAll("a")];
  const at = links.indexOf(event.target as HTMLAnchorElement);
  const from = links[at];
  const targets: Record<string, () => HTMLElement | undefined> = {
    ArrowRight: () => links[at + 1],
    ArrowLeft: () => links[Math.max(0, at - 1)],
    ArrowDown: () => (from ? nearest(links, from, 1) : links[0]),
    ArrowUp: () => (from ? nearest(links, from, -1) : links[0]),
    Home: () => links[0],
    End: () => links.at(-1),
  };
  if (!Object.hasOwn(targets, event.key)) return;
  targets[event.key]?.()?.focus();
  event.preventDefault();
}
