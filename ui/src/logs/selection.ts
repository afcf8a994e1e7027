// The processes that the log viewer shows: `#/logs?of=shop:db,web:*`.

/** Each process needs two streams, and the server limits the requests on a connection. */
export const PROCESSES_MAX = 12;

export const wildcardOf = (namespec: string) => `${namespec.split(":")[0]}:*`;

/** Splits the value of `of` at its commas, except at those within a known name. */
export function parseSelection(of: string, isKnown: (entry: string) => boolean): string[] {
  const parts = of.split(",", 100);
  const entries = new Set<string>();
  while (parts.length) {
    const last = parts.findLastIndex((_, end) => isKnown(parts.slice(0, end + 1).join()));
    entries.add(parts.splice(0, Math.max(last, 0) + 1).join());
  }
  entries.delete("");
  return [...entries];
}

/** Replaces each `APP:*` with the processes of that application. */
export function expand(entries: readonly string[], names: readonly string[]): string[] {
  const all = entries.flatMap((entry) =>
    entry.endsWith(":*") ? names.filter((name) => name.startsWith(entry.slice(0, -1))) : entry,
  );
  return [...new Set(all)];
}
