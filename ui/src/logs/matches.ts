// Finds the matches of a search in a line, and divides the line at them.

/** Further matches in a line are not highlighted. */
const MATCHES_MAX = 50;

/** Returns a search as a pattern that ignores case. Throws `SyntaxError` if it is invalid. */
export const patternOf = (find: string, isRegex: boolean) =>
  new RegExp(isRegex ? find : find.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"), "gi");

/** Returns the start and the end of each match in one list, or null if nothing matches. */
export function findMatches(pattern: RegExp, text: string): number[] | null {
  let bounds: number[] | null = null;
  for (const { 0: found, index } of text.matchAll(pattern)) {
    bounds ??= [];
    if (found && bounds.push(index, index + found.length) >= 2 * MATCHES_MAX) break;
  }
  return bounds;
}

/** Divides the text from `start` to `end` into parts. Those at odd indexes are matches. */
export function divide(text: string, start: number, end: number, bounds: readonly number[]) {
  const cuts = [start, ...bounds.map((at) => Math.max(start, Math.min(end, at)))];
  return cuts.map((cut, index) => text.slice(cut, cuts[index + 1] ?? end));
}
