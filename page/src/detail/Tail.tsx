// The live output of a process on any host. It resumes after a pause or a disconnection.
import { useEffect, useLayoutEffect, useMemo, useReducer, useRef, useState } from "preact/hooks";
import { missingRoleReason } from "../actions/ActionBar";
import { follow } from "../api/socket";
import { Choice, Sentence } from "../components/text";
import { hosts, processes } from "../state/cluster";
import { searchMatcher } from "../state/entries";
import { pluralize } from "../state/format";
import { OutputLines } from "../state/output";
import { go, linkWith, query } from "../state/route";
import { hasFailed } from "../state/summary";

const PAINT_PERIOD_MS = 100;

interface LinesProps {
  namespec: string;
  channel: string;
  address: string;
  find: string;
  isPaused: boolean;
  /** Called when the log is empty. */
  onEmpty: () => void;
}

function Lines({ namespec, channel, address, find, isPaused, onEmpty }: LinesProps) {
  const output = useMemo(() => new OutputLines(), []);
  const [, render] = useReducer<number, void>((count) => count + 1, 0);
  const box = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    if (isPaused) return;
    let timer = 0;
    const { skips } = output;
    return follow(
      () => ({ tail: { namespec, channel, address, ...output.place } }),
      ({ event, data }) => {
        if (skips !== output.skips) return; // the next render closes this stream
        if (event === "output") output.apply(data);
        else if (event === "problem" || event === "error") output.fail(data.detail);
        if (output.isBehind) output.skip();
        if (!output.address || !output.lines.length) onEmpty();
        if (timer) return;
        timer = setTimeout(() => {
          timer = 0;
          render();
        }, PAINT_PERIOD_MS);
      },
    );
  }, [isPaused, output.skips]);

  // Do not scroll while the user has scrolled back or is selecting text.
  const { scrollTop = 0, scrollHeight = 0, clientHeight = 0 } = box.current ?? {};
  const isSelecting =
    getSelection()?.type === "Range" && box.current?.contains(getSelection()?.anchorNode ?? null);
  const lastTop = useRef(0);
  const follows =
    !isSelecting &&
    (scrollTop >= lastTop.current - 2 || scrollHeight - scrollTop - clientHeight < 8);
  useLayoutEffect(() => {
    if (follows) box.current?.scrollTo(0, box.current.scrollHeight);
    lastTop.current = follows ? (box.current?.scrollTop ?? 0) : Infinity;
  });

  useEffect(() => {
    if (!isSelecting) return;
    const look = () => render();
    document.addEventListener("selectionchange", look);
    return () => document.removeEventListener("selectionchange", look);
  }, [isSelecting]);

  const finds = searchMatcher(find);
  const kept = useRef(output.lines);
  if (follows) kept.current = [...output.lines];
  const isHeld = kept.current.at(-1) !== output.lines.at(-1);
  const lines = kept.current.filter((line) => line.isNote || finds(line.text));
  const hidden = kept.current.length - lines.length;
  return (
    <>
      <div
        class="scroll output"
        role="log"
        aria-live="off"
        aria-label={`${channel} of ${namespec}`}
        tabIndex={0}
        ref={box}
        onScroll={() => isHeld && render()}
      >
        {output.hasEarlier && <p class="note">earlier output is in the log on {output.address}</p>}
        {lines.map(({ key, text, truncatedChars, isNote }) => (
          <p key={key} class={isNote ? "note" : undefined}>
            {text}
            {truncatedChars > 0 && (
              <span class="note">truncated: {pluralize(truncatedChars, "more character")}</span>
            )}
          </p>
        ))}
        {!output.lines.length && (
          <p class="note">
            {output.address ? `the ${channel} log on ${output.address} is empty` : "Loading…"}
          </p>
        )}
      </div>
      <p class="quiet padded tally">
        {channel}
        {output.address && ` on ${output.address}`}
        {isPaused && " · paused"}
        {isHeld && " · scroll to the end to see new lines"}
        {output.skips > 0 && " · some output was skipped"}
        {hidden > 0 && ` · ${pluralize(hidden, "line")} hidden`}
      </p>
    </>
  );
}

export function Tail({ namespec }: { namespec: string }) {
  // A failed process usually writes its last messages to stderr.
  const process = processes.peek(namespec);
  const [usual, setUsual] = useState(process && hasFailed(process) ? "stderr" : "stdout");
  const { channel = usual, on = "" } = query.value;
  const [find, setFind] = useState("");
  const [pausedLog, pause] = useState("");
  const log = `${channel} ${on}`;
  const isPaused = pausedLog === log;
  const lack = missingRoleReason("read_output");
  if (lack)
    return (
      <p class="padded">
        <Sentence text={`Viewing the output ${lack}`} />
      </p>
    );
  return (
    <>
      <div class="controls padded bare">
        <Choice
          label="Channel"
          value={channel}
          options={["stdout", "stderr"]}
          choose={(channel) => go(linkWith({ channel }))}
        />
        <Choice
          label="Host"
          value={on}
          options={[["", "auto"], ...hosts.names.value]}
          choose={(on) => go(linkWith({ on }))}
        />
        <input
          type="search"
          aria-label="Filter the output"
          placeholder="Filter"
          onInput={(event) => setFind(event.currentTarget.value)}
        />
        <button type="button" aria-pressed={isPaused} onClick={() => pause(isPaused ? "" : log)}>
          Pause
        </button>
      </div>
      <Lines
        key={log}
        namespec={namespec}
        channel={channel}
        onEmpty={() => setUsual("stdout")}
        address={on}
        find={find}
        isPaused={isPaused}
      />
    </>
  );
}
