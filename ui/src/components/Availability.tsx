// The health of an application over the last 24 hours, as one bar for each half hour.
import type { AvailabilityPeriod, Availability as Day } from "../api/types";
import { formatDuration } from "../state/format";
import { type Answer, useQuery } from "../state/query";
import { clockText } from "./text";
import "./Availability.css";

/** A period has the colour of the first of these that occurred in it. */
const WORST_FIRST = ["down", "degraded", "healthy", "progressing", "stopped"] as const;
/** A period with little data is still drawn this high, so that its colour can be seen. */
const HEIGHT_MIN_PERCENT = 30;

const durationText = (ms: number) => (ms < 1000 ? "under 1 s" : formatDuration(ms));

function summary(period: AvailabilityPeriod): string {
  const known = WORST_FIRST.filter((each) => period[`${each}_ms`]).map(
    (each) => `${each} ${durationText(period[`${each}_ms`])}`,
  );
  if (period.unknown_ms) known.push(`no data for ${durationText(period.unknown_ms)}`);
  return known.join(", ");
}

function Period({ period }: { period: AvailabilityPeriod }) {
  const { start_ms, end_ms, unknown_ms } = period;
  const worst = WORST_FIRST.find((each) => period[`${each}_ms`]);
  const percent = Math.max(HEIGHT_MIN_PERCENT, 100 - (100 * unknown_ms) / (end_ms - start_ms || 1));
  return (
    <span title={`${clockText(start_ms)} to ${clockText(end_ms)}: ${summary(period)}`}>
      {worst && <span class={worst} style={{ height: `${percent}%` }} />}
    </span>
  );
}

function Bar({ answer: { value, problem } }: { answer: Answer<Day> }) {
  const label = value ? `Last 24 hours: ${summary(value.total)}` : (problem ?? "Loading");
  return (
    <div class="availability" title={label}>
      <span class="availability-bar" role="img" aria-label={label}>
        {value?.periods.map((period) => (
          <Period key={period.start_ms} period={period} />
        ))}
      </span>
      <span title="The share of the time in which the application was not Down">
        {value?.percent === undefined ? "—" : `${value.percent} %`}
      </span>
    </div>
  );
}

const useDay = (name: string, everyMs: number) =>
  useQuery("get_availability", { name }, { everyMs });

/** The bar alone, for a table cell. */
export function AvailabilityBar({ name }: { name: string }) {
  return <Bar answer={useDay(name, 30_000)} />;
}

/** The bar with its totals as text. */
export function Availability({ name }: { name: string }) {
  const answer = useDay(name, 5000);
  return (
    <div class="availability-day">
      <p class="quiet">
        <b>Availability, last 24 hours:</b>{" "}
        {answer.value ? summary(answer.value.total) : (answer.problem ?? "…")}
      </p>
      <Bar answer={answer} />
      <p class="availability-axis quiet" aria-hidden="true">
        <span>24 h ago</span>
        <span>12 h ago</span>
        <span>now</span>
      </p>
    </div>
  );
}
