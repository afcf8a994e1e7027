// Charts drawn with uPlot. The pointer or the arrow keys select a point, which is shown as text.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import type { Entry } from "../state/entries";
import { dateText, formatNumber } from "../state/format";
import { look, zone } from "../state/route";
import { clockText } from "./text";
import "./plots.css";

const HISTORY_MS = 600_000;
/** The server samples at least every 30 s; an interval longer than this is drawn as a gap. */
const GAP_MS = 50_000;
const BARS = 90;
// These colours have a contrast of 3:1 in both themes.
const BLUE = "#3b82e0";
const RED = "#e5484d";
const GRID = { stroke: "#8883", width: 1 };
/** The room for the labels of the axes. */
const LEFT_PX = 64;
const BOTTOM_PX = 22;
const TOP_PX = 8;
const RIGHT_PX = 24;
const DAY_MS = 86_400_000;

function timeLabel(dateMs: number, stepMs: number): string {
  const text = dateText(dateMs, zone.peek() === "utc");
  return stepMs >= DAY_MS ? text.slice(5, 10) : text.slice(11, stepMs < 60_000 ? 19 : 16);
}

/** Doubles `top` until it reaches `max`, so that the labels are round and rarely change. */
const axisTop = (max: number, top: number) =>
  top * 2 ** Math.max(0, Math.ceil(Math.log2(max / top)));

interface PlotProps {
  label: string;
  /** The x values are POSIX ms. */
  data: uPlot.AlignedData;
  series: uPlot.Series[];
  rangeMs: [number, number];
  /** The y axis extends at least to this value. */
  top: number;
  text: (value: number) => string;
  /** Returns the tooltip for an index of `data`. */
  tip: (index: number) => string;
}

function Plot(props: PlotProps) {
  const { label, data, series, rangeMs, tip } = props;
  const latest = useRef(props);
  latest.current = props;
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const [index, setIndex] = useState<number | null>(null);
  useLayoutEffect(() => {
    const element = box.current as HTMLElement;
    const axis = {
      stroke: () => getComputedStyle(element).color,
      font: "11px system-ui, sans-serif",
      grid: GRID,
      ticks: { show: false },
      gap: 4,
    };
    const made = new uPlot(
      {
        width: 1,
        height: 1,
        ms: 1,
        legend: { show: false },
        padding: [TOP_PX, RIGHT_PX, 0, 0],
        cursor: { y: false, points: { show: false }, drag: { x: false, y: false } },
        hooks: { setCursor: [({ cursor }) => setIndex(cursor.idx ?? null)] },
        scales: {
          x: { range: () => latest.current.rangeMs },
          y: { range: (_plot, _min, max) => [0, axisTop(max ?? 0, latest.current.top)] },
        },
        axes: [
          {
            ...axis,
            size: BOTTOM_PX,
            space: 70,
            values: (_plot, ticks, _axis, _space, stepMs) =>
              ticks.map((each) => timeLabel(each, stepMs)),
          },
          {
            ...axis,
            size: LEFT_PX,
            splits: (_plot, _axis, _min, max) => [0, Math.round(max / 2), max],
            values: (_plot, ticks) => ticks.map((each) => latest.current.text(each)),
          },
        ],
        series: [{}, ...series],
      },
      data,
      element,
    );
    const observer = new ResizeObserver(([entry]) => entry && made.setSize(entry.contentRect));
    observer.observe(element);
    plot.current = made;
    return () => {
      observer.disconnect();
      made.destroy();
    };
  }, []);
  useLayoutEffect(() => plot.current?.setData(data), [data, look.value, zone.value]);

  const step = (event: KeyboardEvent) => {
    const by = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    if (!by || !plot.current || !data[0].length) return;
    event.preventDefault();
    const next = Math.max(0, Math.min(data[0].length - 1, (index ?? data[0].length) + by));
    plot.current.setCursor({ left: plot.current.valToPos(data[0][next] ?? 0, "x"), top: 1 });
  };
  const dateMs = index === null ? undefined : data[0][index];
  // The tooltip is in the other half, so that it never covers the selected point.
  const isLeft = (dateMs ?? 0) < (rangeMs[0] + rangeMs[1]) / 2;
  return (
    <div
      class="chart"
      role="group"
      aria-label={label}
      tabIndex={0}
      onKeyDown={step}
      onBlur={() => plot.current?.setCursor({ left: -10, top: -10 })}
    >
      <div class="plot quiet" role="img" aria-label={label} ref={box} />
      <p
        class="chart-tip"
        aria-live="polite"
        style={isLeft ? { right: "var(--space-2)" } : { left: `${LEFT_PX}px` }}
      >
        {dateMs === undefined ? null : tip(index as number)}
      </p>
    </div>
  );
}

/** One plotted quantity of a sample. The y axis extends at least to `top`. */
export interface Measure<Sample> {
  label: string;
  of: (sample: Sample) => number;
  text: (value: number) => string;
  top: number;
}

/**
 * Plots ten minutes of a quantity, with its last value if recent. `nowMs` is on the samples' clock.
 */
export function Sparkline<Sample extends { date_ms: number }>({
  measure,
  samples,
  nowMs,
}: {
  measure: Measure<Sample>;
  samples: Sample[];
  nowMs: number;
}) {
  const dates: number[] = [];
  const values: (number | null)[] = [];
  const add = (dateMs: number, value: number | null) => {
    dates.push(dateMs);
    values.push(value);
  };
  let lastMs = 0;
  for (const sample of samples) {
    if (lastMs && sample.date_ms - lastMs > GAP_MS) add(lastMs + 1, null);
    lastMs = sample.date_ms;
    add(lastMs, measure.of(sample));
  }
  const last = nowMs - lastMs < GAP_MS ? values.at(-1) : null;
  return (
    <div class="spark">
      <p class="line">
        <span class="quiet">{measure.label}</span>
        <b>{last == null ? "—" : measure.text(last)}</b>
      </p>
      <Plot
        label={`${measure.label} in the last ten minutes`}
        data={[dates, values]}
        rangeMs={[nowMs - HISTORY_MS, nowMs]}
        top={measure.top}
        text={measure.text}
        series={[{ stroke: BLUE, fill: `${BLUE}30`, width: 1.5, points: { size: 3, space: 0 } }]}
        tip={(index) => {
          const value = values[index];
          return `${clockText(dates[index] ?? 0)}: ${value == null ? "no data" : measure.text(value)}`;
        }}
      />
    </div>
  );
}

interface HistogramProps {
  entries: Entry[];
  sinceMs: number;
  untilMs: number;
  completeMs: number;
  choose: (sinceMs: number, untilMs: number) => void;
}

/** Entries over time, failures in red. A drag with mouse or finger chooses a range. */
export function Histogram({ entries, sinceMs, untilMs, completeMs, choose }: HistogramProps) {
  const spanMs = untilMs - sinceMs;
  const startMs = (bar: number) => sinceMs + (bar * spanMs) / BARS;
  const [all, bad] = [new Array(BARS).fill(0), new Array(BARS).fill(0)];
  for (const { dateMs, tone } of entries) {
    const bar = Math.max(0, Math.min(BARS - 1, Math.floor(((dateMs - sinceMs) / spanMs) * BARS)));
    all[bar]++;
    if (tone === "bad") bad[bar]++;
  }
  const bars = (fill: string) => ({
    fill,
    width: 0,
    paths: uPlot.paths.bars?.({ size: [0.8] }),
    points: { show: false },
  });

  const brush = useRef<HTMLDivElement>(null);
  const began = useRef<number | null>(null);
  const drag = (event: PointerEvent) => {
    const area = event.currentTarget as HTMLElement;
    const { left, width } = (brush.current?.parentElement ?? area).getBoundingClientRect();
    const share = Math.max(0, Math.min(1, (event.clientX - left) / width));
    if (event.type === "pointerdown" && !event.button) {
      area.setPointerCapture(event.pointerId);
      began.current = share;
    }
    if (began.current === null || !brush.current) return;
    const [from, to] = [Math.min(began.current, share), Math.max(began.current, share)];
    const isOver = event.type === "pointerup" || event.type === "pointercancel";
    brush.current.style.left = `${100 * from}%`;
    brush.current.style.width = `${isOver ? 0 : 100 * (to - from)}%`;
    if (isOver) began.current = null;
    if (event.type === "pointerup" && (to - from) * width > 3)
      choose(sinceMs + from * spanMs, sinceMs + to * spanMs);
  };
  return (
    <div
      class="histogram"
      onPointerDown={drag}
      onPointerMove={drag}
      onPointerUp={drag}
      onPointerCancel={drag}
    >
      <Plot
        label="Entries over time"
        data={[all.map((_, bar) => startMs(bar + 0.5)), all, bad]}
        rangeMs={[sinceMs, untilMs]}
        top={4}
        text={formatNumber}
        series={[bars(BLUE), bars(RED)]}
        tip={(bar) =>
          `${clockText(startMs(bar))} to ${clockText(startMs(bar + 1))}: ` +
          (startMs(bar + 1) <= completeMs
            ? "not loaded"
            : `${formatNumber(all[bar])} in all, ${formatNumber(bad[bar])} failed`)
        }
      />
      <div
        class="histogram-area"
        style={{ inset: `${TOP_PX}px ${RIGHT_PX}px ${BOTTOM_PX}px ${LEFT_PX}px` }}
      >
        <div
          class="unread"
          style={{ width: `${100 * Math.max(0, Math.min(1, (completeMs - sinceMs) / spanMs))}%` }}
        />
        <div class="brush" ref={brush} />
      </div>
    </div>
  );
}
