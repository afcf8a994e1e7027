// Plots drawn with uPlot. Each also shows its current value as text.
import { useLayoutEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import type { Entry } from "../state/entries";

const HISTORY_MS = 600_000;
/** The server samples every 5 s; an interval longer than this is drawn as a gap. */
const GAP_MS = 16_000;
const BARS = 90;
// These colours have a contrast of 3:1 in both themes.
const BLUE = "#3b82e0";
const RED = "#e5484d";

function Plot({
  options,
  data,
  label,
}: {
  options: Omit<uPlot.Options, "width" | "height">;
  data: uPlot.AlignedData;
  label: string;
}) {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  useLayoutEffect(() => {
    const element = box.current as HTMLElement;
    const made = new uPlot(
      {
        width: 1,
        height: 1,
        legend: { show: false },
        axes: [{ show: false }, { show: false }],
        padding: [1, 0, 1, 0],
        ...options,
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
  useLayoutEffect(() => plot.current?.setData(data), [data]);
  return <div class="plot" role="img" aria-label={label} ref={box} />;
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
    dates.push(dateMs - nowMs);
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
      <span class="quiet">{measure.label}</span>
      <span>{last == null ? "—" : measure.text(last)}</span>
      <Plot
        label={`${measure.label} in the last ten minutes`}
        data={[dates, values]}
        options={{
          cursor: { show: false },
          scales: {
            x: { time: false, range: [-HISTORY_MS, 0] },
            y: { range: (_plot, _min, max) => [0, Math.max(max, measure.top)] },
          },
          series: [{}, { stroke: BLUE, fill: `${BLUE}40`, width: 1.5, points: { show: false } }],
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
    const { left, width } = area.getBoundingClientRect();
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
        data={[all.map((_, bar) => bar + 0.5), all, bad]}
        options={{
          cursor: { show: false },
          scales: {
            x: { time: false, range: [0, BARS] },
            y: { range: (_plot, _min, max) => [0, Math.max(max, 4)] },
          },
          series: [{}, bars(BLUE), bars(RED)],
        }}
      />
      <div
        class="unread"
        style={{ width: `${100 * Math.max(0, Math.min(1, (completeMs - sinceMs) / spanMs))}%` }}
      />
      <div class="brush" ref={brush} />
    </div>
  );
}
