// The log viewer, which the view `#/logs` and the detail panel of a process share.
import { ArrowDown, Braces, Download, Maximize2, Pause, Regex, WrapText } from "lucide-preact";
import type { FunctionComponent } from "preact";
import { useLayoutEffect, useMemo, useReducer, useRef, useState } from "preact/hooks";
import { missingRoleReason } from "../actions/ActionBar";
import { stored } from "../api/stored";
import { Choice, Sentence } from "../components/text";
import { hosts } from "../state/cluster";
import { formatList, formatNumber, pluralize } from "../state/format";
import { go, linkTo, linkWith, query } from "../state/route";
import { asText, droppedText, KEEPING_LOGS, type Line } from "./buffer";
import { Row } from "./Row";
import { Scroller } from "./Scroller";
import { Search } from "./search";
import { preloadSearcher } from "./searcher";
import { PROCESSES_MAX } from "./selection";
import { LogStreams } from "./streams";
import { LEVELS } from "./structure";
import { useTargets } from "./targets";
import "./Viewer.css";

/** The server polls a log at the same rate. */
const PAINT_PERIOD_MS = 250;
/** The number of `.hue-N` classes. */
export const HUES = 6;

const wrapping = stored("log-wrap");
const jsonFormat = stored("log-json");

interface ToolProps {
  label: string;
  Icon: FunctionComponent<{ size: number }>;
  isPressed?: boolean;
  press: () => void;
}

function Tool({ label, Icon, isPressed, press }: ToolProps) {
  return (
    <button type="button" title={label} aria-label={label} aria-pressed={isPressed} onClick={press}>
      <Icon size={16} />
    </button>
  );
}

function download(name: string, text: string): void {
  const href = URL.createObjectURL(new Blob([text], { type: "text/plain" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/** Returns a function that renders the component at once, and then at most once per period. */
function useThrottledRender(): () => void {
  const [, render] = useReducer<number, void>((turn) => turn + 1, 0);
  return useMemo(() => {
    let timer = 0;
    let nextMs = 0;
    return () => {
      if (timer) return;
      timer = setTimeout(() => {
        timer = 0;
        nextMs = performance.now() + PAINT_PERIOD_MS;
        render();
      }, nextMs - performance.now());
    };
  }, []);
}

interface ViewerProps {
  namespecs: readonly string[];
  /** The viewer is in a detail panel, and links to the full view. */
  isCompact?: boolean;
}

function AllowedViewer({ namespecs, isCompact }: ViewerProps) {
  const { channel = "", on = "", search: find = "", regex } = query.value;
  const isRegex = !!regex;
  const level = LEVELS.find((each) => each === query.value.level) ?? "";
  const formatsJson = !jsonFormat.value;
  const copies = useTargets(namespecs, on);
  const targets = copies.slice(0, PROCESSES_MAX);
  const [isPaused, setPaused] = useState(false);
  const [isAway, setAway] = useState(false);
  const [isSelecting, setSelecting] = useState(false);
  const render = useThrottledRender();

  const streams = useMemo(() => new LogStreams(render), []);
  const { buffer } = streams;
  // Callbacks must read the lines through these references. Hooks keep the callbacks of earlier
  // renders, which would otherwise keep the dropped lines in memory.
  const visible = useRef<readonly Line[]>([]);
  const shown = useRef({ lines: [] as readonly Line[], dropped: 0, received: 0 });
  const resume = () => {
    setPaused(false);
    setAway(false);
    if (isSelecting) getSelection()?.removeAllRanges();
  };
  useLayoutEffect(() => {
    preloadSearcher();
    return () => streams.select([], []);
  }, []);
  useLayoutEffect(() => {
    streams.select(targets, channel ? [channel] : ["stdout", "stderr"]);
    resume();
    render();
  }, [channel, JSON.stringify(targets)]);

  // The buffer keeps filling while the display is paused.
  const isHeld = isPaused || isAway || isSelecting;
  if (!isHeld)
    shown.current = {
      lines: [...buffer.lines],
      dropped: buffer.dropped,
      received: buffer.received,
    };
  const { lines: all, dropped, received } = shown.current;

  const search = useMemo(
    () => (find ? new Search(find, isRegex, formatsJson, render) : undefined),
    [find, isRegex, formatsJson],
  );
  useLayoutEffect(() => () => search?.stop(), [search]);
  useLayoutEffect(() => search?.update(shown.current.lines), [search, all]);
  useLayoutEffect(() => setAway(false), [search, level]);

  const filter = search?.problem ? undefined : search;
  visible.current = useMemo(() => {
    const levels = LEVELS.slice(LEVELS.indexOf(level));
    if (!level && !filter) return shown.current.lines;
    return shown.current.lines.filter(
      (line) => (line.isNote || levels.includes(line.level)) && (!filter || filter.matchesOf(line)),
    );
  }, [all, level, filter, filter?.searchedKey]);
  const lines = visible.current;
  const unrated = useMemo(
    () => (level ? shown.current.lines.filter((line) => !line.level && !line.isNote).length : 0),
    [all, level],
  );

  // Processes of one application are labelled without its name.
  const prefix = `${namespecs[0]?.split(":")[0]}:`;
  const skipped = namespecs.every((name) => name.startsWith(prefix)) ? prefix.length : 0;
  const labelOf = (name: string) => (namespecs.length > 1 ? name.slice(skipped) : "");
  const longest = (names: Iterable<string>) => Math.max(0, ...[...names].map((n) => n.length));
  const widths = {
    "--label": `${longest(namespecs.map(labelOf))}ch`,
    "--host": `${longest(buffer.addresses.values())}ch`,
  };

  const notes = dropped ? 1 : 0;
  const row = (index: number) => {
    const line = visible.current[index - notes];
    if (!line)
      return (
        <div class="log-row log-note" key="dropped">
          <p>{droppedText(dropped)}</p>
        </div>
      );
    return (
      <Row
        key={line.key}
        line={line}
        label={labelOf(line.source.namespec)}
        hue={namespecs.indexOf(line.source.namespec) % HUES}
        matches={filter?.matchesOf(line)}
        formatsJson={formatsJson}
      />
    );
  };

  const places = formatList(streams.hosts);
  const isSearching = filter && filter.searchedKey < (all.at(-1)?.key ?? 0);
  const waiting = buffer.received - received;
  let empty = "No line matches.";
  if (!all.length)
    empty = streams.isLoading
      ? "Loading…"
      : `There is no output on ${places} yet.${on && ` ${KEEPING_LOGS}`}`;
  else if (isSearching) empty = "No line matches so far.";

  return (
    <div class={`log-viewer${wrapping.value ? "" : " wraps"}`} style={widths}>
      <div class="log-tools bare">
        <div class="log-search">
          <input
            type="search"
            id={isCompact ? undefined : "find"}
            aria-label="Search the output"
            aria-invalid={!!search?.problem}
            placeholder={isRegex ? "Regular expression" : "Search"}
            spellcheck={false}
            value={find}
            onInput={(event) => go(linkWith({ search: event.currentTarget.value }), "replaceState")}
          />
          <Tool
            label="Regular expression"
            Icon={Regex}
            isPressed={isRegex}
            press={() => go(linkWith({ regex: isRegex ? "" : "1" }), "replaceState")}
          />
        </div>
        <Tool
          label="Pause"
          Icon={Pause}
          isPressed={isPaused}
          press={() => (isPaused ? resume() : setPaused(true))}
        />
        {isCompact && (
          <a
            class="button"
            href={linkTo("logs", { of: namespecs.join(), channel, on, search: find, regex, level })}
            title="Open in the log viewer"
            aria-label="Open in the log viewer"
          >
            <Maximize2 size={16} />
          </a>
        )}
        <Choice
          label="Level"
          value={level}
          options={[
            ["", "All levels"],
            ["info", "Info +"],
            ["warning", "Warning +"],
            ["error", "Error"],
          ]}
          choose={(level) => go(linkWith({ level }))}
        />
        <Choice
          label="Channel"
          value={channel}
          options={[["", "out + err"], "stdout", "stderr"]}
          choose={(channel) => go(linkWith({ channel }))}
        />
        <Choice
          label="Host"
          value={on}
          options={[["", "All copies"], ...hosts.names.value]}
          choose={(on) => go(linkWith({ on }))}
        />
        {!isCompact && (
          <>
            <Tool
              label="Wrap lines"
              Icon={WrapText}
              isPressed={!wrapping.value}
              press={() => {
                wrapping.value = wrapping.value ? "" : "off";
              }}
            />
            <Tool
              label="Format JSON"
              Icon={Braces}
              isPressed={formatsJson}
              press={() => {
                jsonFormat.value = jsonFormat.value ? "" : "off";
              }}
            />
            <Tool
              label="Download"
              Icon={Download}
              press={() =>
                download(
                  `${namespecs.length > 1 ? "merged" : namespecs[0]?.replace(":", "-")}.log`,
                  asText(visible.current, dropped),
                )
              }
            />
          </>
        )}
      </div>
      {copies.length > targets.length && (
        <p class="problem">
          Only {targets.length} of {formatNumber(copies.length)} copies are shown. Choose a host to
          see another.
        </p>
      )}
      {search?.problem && (
        <p class="problem" role="alert">
          {search.problem} The lines are shown without the search.
        </p>
      )}
      <div class="frame">
        <Scroller
          label={`${channel || "output"} of ${formatList(namespecs)}`}
          count={lines.length + notes}
          row={row}
          isAway={isAway}
          setAway={setAway}
          setSelecting={setSelecting}
        />
        {!lines.length && <p class="empty">{empty}</p>}
        {isHeld && (
          <button type="button" class="log-resume" onClick={resume}>
            <ArrowDown size={16} />
            {waiting ? `Show ${pluralize(waiting, "new line")}` : "Follow the output"}
          </button>
        )}
      </div>
      <p class="log-status quiet tally">
        {isHeld ? "Paused" : "Following"}
        {" · "}
        {lines.length < all.length && `${formatNumber(lines.length)} of `}
        {pluralize(all.length, "line")}
        {unrated > 0 && ` · ${formatNumber(unrated)} without a level hidden`}
        {dropped > 0 && ` · ${formatNumber(dropped)} dropped`}
        {places && ` · from ${places}`}
      </p>
    </div>
  );
}

export function Viewer(props: ViewerProps) {
  const lack = missingRoleReason("read_output");
  return lack ? (
    <p class="padded">
      <Sentence text={`Viewing the output ${lack}`} />
    </p>
  ) : (
    <AllowedViewer {...props} />
  );
}
