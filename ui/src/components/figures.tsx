// The table columns for copies, CPU and memory. An unknown figure is a dash, never 0.

import type { Copies } from "../api/types";
import { revision } from "../state/cluster";
import { formatNumber, size } from "../state/format";
import { hostsOf, processMeter, usageOf } from "../state/usage";
import type { Column } from "./tableSpec";

export const UNKNOWN = "—";

export function copiesText(copies: Copies | undefined) {
  if (!copies) return UNKNOWN;
  const { running, expected } = copies;
  if (expected === undefined) return formatNumber(running);
  const text = `${formatNumber(running)}/${formatNumber(expected)}`;
  return running === expected ? text : <b class="busy">{text}</b>;
}

export function copiesColumn(copiesOf: (name: string) => Copies | undefined): Column {
  return {
    id: "copies",
    title: "Copies",
    isNumber: true,
    cell: (name) => {
      void revision.value;
      return copiesText(copiesOf(name));
    },
    rank: (name) => copiesOf(name)?.running,
  };
}

/** `copiesOf` returns the processes that a row adds up, and the host if only one counts. */
export function usageColumns(
  copiesOf: (row: string) => [names: string[], host?: string],
): Column[] {
  const column = (
    id: string,
    title: string,
    key: "cpu_percent" | "memory_bytes",
    text: (value: number) => string,
  ): Column => ({
    id,
    title,
    isNumber: true,
    isMeasured: true,
    cell: (row) => {
      void revision.value;
      const [names, host] = copiesOf(row);
      const usage = usageOf(names, "recent", host);
      return usage ? text(usage[key]) : UNKNOWN;
    },
    tooltip: (row) =>
      hostsOf(...copiesOf(row))
        .map((host) => processMeter.last(host)?.problem)
        .find(Boolean),
    rank: (row) => {
      const [names, host] = copiesOf(row);
      return usageOf(names, "last", host)?.[key];
    },
  });
  return [
    column("cpu", "CPU", "cpu_percent", (value) => `${value.toFixed(1)} %`),
    column("memory", "Memory", "memory_bytes", size),
  ];
}
