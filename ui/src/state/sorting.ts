// Sorts the rows of a table by one column.
import { byName } from "./format";

/** The value by which a row is sorted; undefined if it is unknown. */
export type Rank = number | string | undefined;

/** Returns the keys by rank. Equal ranks keep their order, and unknown ones always come last. */
export function sortedBy(
  keys: readonly string[],
  rankOf: (key: string, index: number) => Rank,
  isDescending: boolean,
): string[] {
  // Many rows share a rank, so only the distinct ranks are compared.
  const groups = new Map<Rank, string[]>();
  keys.forEach((key, index) => {
    const rank = rankOf(key, index);
    if (!groups.get(rank)?.push(key)) groups.set(rank, [key]);
  });
  const ranks = [...groups.keys()].filter((rank) => rank !== undefined);
  ranks.sort((a, b) => (typeof a === "string" ? byName(a, `${b}`) : a - +b));
  if (isDescending) ranks.reverse();
  const sorted: string[] = [];
  for (const rank of [...ranks, undefined])
    for (const key of groups.get(rank) ?? []) sorted.push(key);
  return sorted;
}
