// The definition of a table, which DataTable and BulkBar both read.
import type { ComponentChildren } from "preact";
import type { Action } from "../actions/catalogue";
import type { Rank } from "../state/sorting";
import type { Meter } from "../state/usage";

export interface Column {
  /** The value of `sort` in the URL, and the suffix of the class of the cells. */
  id: string;
  title: string;
  cell: (name: string) => ComponentChildren;
  tooltip?: (name: string) => string | undefined;
  /** Makes the column sortable. The first column needs none, as the keys come in its order. */
  rank?: (name: string) => Rank;
  /** Aligned to the right, and sorted in descending order first. */
  isNumber?: boolean;
  /** The values come from the meter, so sorting needs a reading of every host. */
  isMeasured?: boolean;
}

/** The definition of a table. It must not be rebuilt at each render. */
export interface TableSpec {
  /** The class that gives the columns their widths. */
  kind: string;
  /** What one row is, and what several are: "process", "processes". */
  nouns: [one: string, many: string];
  columns: Column[];
  /** The initial order, as a column ID. A minus sign in front means descending. */
  sort: string;
  subjectOf: (name: string) => string;
  actionsOf: (name: string) => Action[];
  /** The labels of the actions that each row offers. */
  rowActions: string[];
  /** The labels of the actions that apply to a selection. Without any, rows cannot be selected. */
  bulkActions: string[];
  /** Where the progress of a row action appears; by default at the bottom of the page. */
  place?: string;
  meter: Meter<unknown>;
  /** Returns the hosts whose readings a row shows. */
  hostsOf: (name: string) => string[];
}
