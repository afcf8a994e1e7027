// Statuses by name. Each has its own signal, so a change re-renders only the rows that show it.
import { computed, type Signal, signal } from "@preact/signals";
import { byName } from "./format";

export class Table<Row> {
  private readonly rows = new Map<string, Signal<Row | undefined>>();
  private readonly membership = signal(0);
  private hasOtherMembers = false;

  /** All names in order, as of the last `settle`. */
  readonly names = computed(() => {
    void this.membership.value;
    return [...this.rows.keys()].sort(byName);
  });

  /** Returns a status, and subscribes the caller to its change, addition or removal. */
  get(name: string): Row | undefined {
    const row = this.rows.get(name);
    if (!row) void this.membership.value;
    return row?.value;
  }

  /** Returns a status without subscribing. Use it in loops over many rows. */
  peek(name: string): Row | undefined {
    return this.rows.get(name)?.peek();
  }

  set(name: string, value: Row | undefined): void {
    const row = this.rows.get(name);
    if (!value) this.rows.delete(name);
    else if (!row) this.rows.set(name, signal(value));
    if (row) row.value = value;
    this.hasOtherMembers ||= !row || !value;
  }

  replace(values: Row[], nameOf: (row: Row) => string): void {
    const fresh = new Map(values.map((value) => [nameOf(value), value]));
    for (const name of this.rows.keys()) if (!fresh.has(name)) this.set(name, undefined);
    for (const [name, value] of fresh) this.set(name, value);
  }

  /** Updates `names`. This is batched, because sorting after every new name would be too slow. */
  settle(): void {
    if (this.hasOtherMembers) this.membership.value = this.membership.peek() + 1;
    this.hasOtherMembers = false;
  }
}
