// The timeline: what happened, where, why and by whom, the newest first.
import { ChevronDown, ChevronRight } from "lucide-preact";
import { useMemo, useState } from "preact/hooks";
import { serverNowMs } from "../api/socket";
import { FilterBar, filterScope } from "../components/FilterBar";
import { Cell, Grid } from "../components/Grid";
import { HeldList } from "../components/held";
import { progressText } from "../components/plans";
import { Histogram } from "../components/plots";
import {
  Choice,
  Clock,
  clockText,
  kindOf,
  Name,
  Sentence,
  State,
  TONE_ICONS,
} from "../components/text";
import { clockAheadMs, clusterSummary, freshness } from "../state/cluster";
import { type Entry, entryTest, type Filter, foldIncidents, isInternal } from "../state/entries";
import { dateText, formatDuration, isOwn, pluralize } from "../state/format";
import { type History, useHistory } from "../state/history";
import { go, linkTo, linkWith, type Query, query } from "../state/route";
import { STATES } from "./Processes";

export const HOUR_MS = 3_600_000;
const SPANS_MS = [120_000, 900_000, 2 * HOUR_MS, 8 * HOUR_MS, 24 * HOUR_MS, 168 * HOUR_MS];
const DEFAULT_SPAN_MS = 2 * HOUR_MS;
/** An event published this long after it occurred was recovered after a downtime. */
const LATE_MS = 5000;

/** The value of `kind` in the URL that lists every entry, with nothing grouped or hidden. */
const ALL = "all";

/** Returns the incidents and other entries that match a filter. */
export function rowsOf({ entries, incidents }: History, filter: Query): Entry[] {
  const { find, wrong, application, process, kind } = filter;
  const matches = entryTest({ find, wrong });
  const hasInternal = kind === ALL || find || isOwn(process ?? application ?? "");
  const isListed = (entry: Entry) => hasInternal || !isInternal(entry);
  if (kind) return entries.filter(isListed).filter(matches);
  // A filter loads only some entries of an incident, but the agent's summary covers all.
  return foldIncidents(entries, incidents).flatMap((row) => {
    if (!row.details) return isListed(row) && matches(row) ? row : [];
    if (matches(row) && !find) return { ...row, details: row.details.filter(isListed) };
    const found = find ? row.details.filter(matches) : [];
    return found.length ? { ...row, details: found } : matches(row) ? row : [];
  });
}

interface Row {
  entry: Entry;
  isUnfolded?: boolean;
  isDetail?: boolean;
}

function IncidentCells({ entry, isUnfolded }: Row) {
  const { dateMs, who, why, tone = "rest", details = [] } = entry;
  // "shop is down now" may no longer be true.
  const isOutdated = freshness.value !== "live" && tone === "bad";
  const what = isOutdated ? `${entry.what} (last known)` : entry.what;
  const kind = kindOf(who);
  const Icon = TONE_ICONS[tone];
  return (
    <>
      <Cell>
        <Clock dateMs={dateMs} />
      </Cell>
      <div role="gridcell" class="incident" aria-colspan={3} aria-expanded={!!isUnfolded}>
        <p title={`${who} ${what}${why && ` · ${why}`}`}>
          <span class={`state ${tone}`}>
            <Icon />
          </span>
          <b>
            {kind ? <Name kind={kind} name={who} inGrid /> : who} {what}
          </b>
          {why && ` · ${why}`}
        </p>
        <span class="wide">{pluralize(details.length, "entry", "entries")}</span>
        {isUnfolded ? <ChevronDown /> : <ChevronRight />}
      </div>
    </>
  );
}

function EntryCells({ entry, isDetail }: Row) {
  const { dateMs, who, what, host, tone, hostDateMs } = entry;
  const kind = kindOf(who);
  const happenedMs = hostDateMs ? hostDateMs - clockAheadMs(host) : dateMs;
  const why =
    dateMs - happenedMs > LATE_MS
      ? `(happened at ${clockText(happenedMs)}) ${entry.why}`
      : entry.why;
  return (
    <>
      <div role="gridcell" class={isDetail ? "nested" : undefined}>
        <Clock dateMs={dateMs} />
      </div>
      <Cell title={who}>{kind ? <Name kind={kind} name={who} inGrid /> : who}</Cell>
      <Cell title={what}>
        {tone ? <State name={what} tone={tone} /> : what}
        {host && ` on ${host}`}
      </Cell>
      <Cell title={why}>{why}</Cell>
    </>
  );
}

interface EntryGridProps {
  label: string;
  history: History;
  entries: Entry[];
  /** Incidents are unfolded at first, to show what a filter has found. */
  unfolds?: boolean;
  scope?: string;
  empty?: string;
}

export function EntryGrid({
  label,
  history,
  entries,
  unfolds = false,
  scope,
  empty = "No events in this period.",
}: EntryGridProps) {
  void history.revision.value;
  const [chosen, setChosen] = useState<Record<string, boolean>>({});
  const rows = new Map<string, Row>();
  for (const entry of entries) {
    const isUnfolded = entry.details && (chosen[`${unfolds} ${entry.key}`] ?? unfolds);
    rows.set(entry.key, { entry, isUnfolded });
    for (const detail of (isUnfolded && entry.details) || [])
      rows.set(detail.key, { entry: detail, isDetail: true });
  }
  const keys = [...rows.keys()];
  // A frozen list still shows entries that the history has already dropped.
  const [kept, Cells] = useMemo(() => {
    const kept = {
      current: rows,
      frozen: rows,
      get: (key: string) => (kept.current.get(key) ?? kept.frozen.get(key)) as Row,
    };
    const Cells = ({ name }: { name: string }) => {
      const row = kept.get(name);
      return row.entry.details ? <IncidentCells {...row} /> : <EntryCells {...row} />;
    };
    return [kept, Cells] as const;
  }, []);
  kept.current = rows;
  const fold = (key: string) => {
    const { entry, isUnfolded } = kept.get(key);
    if (entry.details) setChosen({ ...chosen, [`${unfolds} ${key}`]: !isUnfolded });
    return !!entry.details;
  };
  const subjectOf = (key: string) => {
    const { who } = kept.get(key).entry;
    return kindOf(who) ? `${kindOf(who)}:${who}` : "";
  };
  const isRead = history.completeMs < Infinity;
  const isComplete = history.completeMs <= history.sinceMs;
  return (
    <>
      <Grid
        label={label}
        kind="entries"
        isFeed
        columns={["Time", "Name", "Event", "Reason"]}
        keys={keys}
        Cells={Cells}
        subjectOf={subjectOf}
        scope={`${isRead} ${scope}`}
        onShown={(shown) => shown === keys && Object.assign(kept, { frozen: rows })}
        onFold={fold}
        empty={
          isComplete
            ? empty
            : isRead
              ? `No events since ${clockText(history.completeMs)}.`
              : "Reading the journal…"
        }
      />
      {history.problem && <p class="problem">The journal cannot be read: {history.problem}</p>}
    </>
  );
}

/** The timeline of one object, in its detail panel. */
export function OwnTimeline({ filter }: { filter: Filter }) {
  const history = useHistory({ spanMs: 8 * HOUR_MS }, filter, 500);

  return (
    <>
      <p class="line padded">
        <span class="quiet">
          Since <Clock dateMs={history.firstMs} />
        </span>
        <a href={linkTo("timeline", filter)}>Open in the timeline</a>
      </p>
      <EntryGrid
        label="Related events"
        history={history}
        entries={rowsOf(history, filter)}
        unfolds
      />
    </>
  );
}

/** Parses a positive integer from the URL, or returns undefined. */
const whole = (text = "") => (/^[1-9]\d{0,13}$/.test(text) ? +text : undefined);

const linkToRange = (sinceMs: number, untilMs: number) =>
  linkWith({
    span: `${Math.max(1000, Math.round(untilMs - sinceMs))}`,
    until: untilMs < serverNowMs() ? `${Math.round(untilMs)}` : "",
  });

/** The master's plans in progress. The box has a fixed height, so that the rows below stay put. */
function RunningPlans() {
  const items = new Map(
    clusterSummary.value.plans.map((plan) => [
      plan.plan_id,
      <>
        <p>
          <b>
            <Sentence text={plan.why} />
          </b>
        </p>
        <p>{progressText(plan)}</p>
      </>,
    ]),
  );
  return (
    <div class="running-plans">
      <h2>In progress: {items.size}</h2>
      <HeldList label="Plans in progress" class="plans" items={items} empty="No starts or stops." />
    </div>
  );
}

export function Timeline() {
  const { find, state, host, application, process, span, until, kind } = query.value;
  const spanMs = whole(span) ?? DEFAULT_SPAN_MS;
  const history = useHistory(
    { spanMs, untilMs: whole(until) },
    { state, host, application, process, kind: kind === ALL ? undefined : kind },
  );
  const { sinceMs, untilMs, completeMs, firstMs, isPartial } = history;
  const rows = rowsOf(history, query.value);
  const entries = rows.flatMap((row) => row.details ?? row);
  const spans = [...new Set([...SPANS_MS, spanMs])].map(
    (each) => [each === DEFAULT_SPAN_MS ? "" : `${each}`, formatDuration(each)] as const,
  );
  return (
    <section class="box">
      <FilterBar
        states={STATES}
        hasPlaces
        hidesMore={!!(state || host || application || process || (kind && kind !== ALL))}
        shown={entries.length}
        all={history.entries.length}
        rows={() =>
          rows
            .flatMap((row) => [row, ...(row.details ?? [])])
            .map((each) => [
              `${dateText(each.dateMs, true)}Z`,
              each.who,
              each.what,
              each.host,
              each.why,
            ])
        }
      >
        <Choice
          label="Period"
          value={spanMs === DEFAULT_SPAN_MS ? "" : span}
          options={spans}
          choose={(span) => go(linkWith({ span }))}
        />
        <Choice
          label="Show"
          value={kind}
          options={[
            ["", "by incident"],
            [ALL, "every entry"],
            ["plan", "plans"],
          ]}
          choose={(kind) => go(linkWith({ kind }))}
        />
      </FilterBar>
      <Histogram
        entries={entries}
        sinceMs={sinceMs}
        untilMs={untilMs}
        completeMs={completeMs}
        choose={(from, to) => go(linkToRange(from, to))}
      />
      <div class="line padded">
        <p class="quiet">
          {isPartial && <b>Too many events; showing </b>}
          <Clock dateMs={firstMs} /> to {until ? <Clock dateMs={untilMs} /> : "now"}
          <span class="wide"> · drag in the histogram to zoom</span>
        </p>
        <a class="button small" href={linkToRange(firstMs - spanMs, firstMs)}>
          Earlier
        </a>
        {until && (
          <a class="button small" href={linkToRange(untilMs, untilMs + spanMs)}>
            Later
          </a>
        )}
        {until && (
          <a class="button small" href={linkWith({ until: "", span: "" })}>
            Now
          </a>
        )}
      </div>
      <RunningPlans />
      <EntryGrid
        label="Timeline"
        history={history}
        entries={rows}
        unfolds={!!(find || state || host || application || process)}
        scope={`${filterScope()} ${span} ${until} ${kind}`}
        empty="No events in this period match the filter."
      />
    </section>
  );
}
