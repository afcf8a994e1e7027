// The header of every view: the cluster state, the host that supplies the data, and its age.
import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { caller, connect, isTokenLost, retry, tickMs } from "./api/socket";
import { Clock, State } from "./components/text";
import {
  clusterState,
  clusterSummary,
  freshMs,
  freshness,
  hosts,
  isOutdated,
  lastStatus,
  master,
  notice,
  seenBy,
  streamProblem,
} from "./state/cluster";
import { formatDuration, pluralize, type Tone } from "./state/format";
import { linkTo, linkToDetail, VIEWS, type View, view } from "./state/route";
import { hostsDown, problems } from "./state/summary";

const ANNOUNCE_PERIOD_MS = 5000;

const FRESHNESS = {
  live: ["live", "good"],
  quiet: ["no updates", "busy"],
  behind: ["behind", "busy"],
  cut: ["disconnected", "bad"],
  "no agent": ["no agent", "bad"],
  connecting: ["connecting", "busy"],
  locked: ["signed out", "rest"],
} as const;

const problemsText = () =>
  problems.value.size ? pluralize(problems.value.size, "problem") : "No problems";

/** Returns a short cluster status, for the tab title and for screen readers. */
export const headline = () =>
  freshness.value === "live" ? problemsText() : `Not live: ${FRESHNESS[freshness.value][0]}`;

function ageText(): string {
  const ageMs = tickMs.value - freshMs.value;
  if (freshness.value === "behind") return ` by ${formatDuration(lastStatus.lagMs)}`;
  return freshMs.value ? ` for ${formatDuration(ageMs)}` : "";
}

function Freshness() {
  const [word, tone] = FRESHNESS[freshness.value];
  return (
    <span class="freshness">
      <State name={word + (tone === "good" || tone === "rest" ? "" : ageText())} tone={tone} />
    </span>
  );
}

function ClusterLine() {
  const count = hosts.names.value.length;
  return (
    <p class="site">
      {seenBy.value && (
        <>
          <State
            name={clusterState.value}
            tone={freshness.value === "live" ? undefined : "unknown"}
          />
          <span>{master.value ? `★ ${master.value}` : <State name="no master" tone="bad" />}</span>
          <span>
            {count - hostsDown.value.length}/{count} hosts
          </span>
        </>
      )}
    </p>
  );
}

const button = (label: string, press: () => void) => (
  <button type="button" class="small" onClick={press}>
    {label}
  </button>
);

/** Returns the tone, text and optional button of the most urgent message. */
function bannerOf(): [Tone, ComponentChildren, ComponentChildren?] {
  const old = seenBy.value && "Showing the last known state.";
  switch (freshness.value) {
    case "cut": {
      const waitMs = retry.value.atMs - tickMs.value;
      return [
        "bad",
        `Disconnected${ageText()}. ${old} ${waitMs > 0 ? `Retrying in ${formatDuration(waitMs + 999)}.` : "Reconnecting…"} ${retry.value.why}`,
        button("Retry now", connect),
      ];
    }
    case "no agent":
      return [
        "bad",
        `The agent${seenBy.value && ` on ${seenBy.value}`} is not responding. ${old} ${streamProblem.value || "Run 'supervisorctl status supvisors' on that host."}`,
      ];
    case "quiet":
      return ["busy", `No updates${ageText()}: the network or the HTTP server is slow. ${old}`];
    case "behind":
      return [
        "busy",
        `Behind${ageText()}: events arrive faster than the HTTP server can forward them. ${old}`,
      ];
    case "connecting":
      return ["busy", "Connecting…"];
  }
  const tone = problems.value.size ? "bad" : "busy";
  const wrong = problems.value.size > 0 && <b>{problemsText()}. </b>;
  if (isTokenLost.value)
    return [
      tone,
      <>
        {wrong}Your session or token is no longer valid. Run <code>supvisors page</code> to sign in
        again.
      </>,
      button("OK", () => {
        isTokenLost.value = false;
      }),
    ];
  if (isOutdated.value)
    return [
      tone,
      <>{wrong}Supvisors was updated on this host.</>,
      button("Reload", () => location.reload()),
    ];
  if (notice.value)
    return [
      tone,
      <>
        {wrong}
        <Clock dateMs={notice.value.atMs} /> {notice.value.text}
      </>,
      button("OK", () => {
        notice.value = null;
      }),
    ];
  if (freshness.value === "locked") return ["rest", "Sign in to see the cluster."];
  if (!wrong) return ["good", `${problemsText()}.`];
  if (view.value === "overview") return ["bad", wrong];
  return [
    "bad",
    <>
      {wrong}
      {problems.value.values().next().value}
    </>,
    <a class="button small" href={linkTo("overview")}>
      Show
    </a>,
  ];
}

/** The status banner. Its height is fixed, so that messages do not shift the layout. */
function Banner() {
  const [tone, text, action] = bannerOf();
  return (
    <div class={`banner line edge-${tone}`}>
      <p>{text}</p>
      {action}
    </div>
  );
}

/** Announces status changes to screen readers, at most once every five seconds. */
function Announcer() {
  const [text, setText] = useState("");
  useEffect(() => {
    // Not setInterval, which would catch up after a delay and announce twice.
    let timer = 0;
    const wait = () => {
      timer = setTimeout(() => {
        setText(headline());
        queueMicrotask(wait);
      }, ANNOUNCE_PERIOD_MS);
    };
    wait();
    return () => clearTimeout(timer);
  }, []);
  return (
    <p class="unseen" aria-live="polite">
      {text}
    </p>
  );
}

function Views() {
  const counts: Partial<Record<View, number>> = {
    plans: clusterSummary.value.plans.length,
    conflicts: clusterSummary.value.conflicts.length,
  };
  const nav = useRef<HTMLElement>(null);
  useEffect(() => {
    // On a phone the row scrolls sideways, so bring the current view into sight.
    const current = nav.current?.querySelector<HTMLElement>("[aria-current=page]");
    if (current) nav.current?.scrollTo(current.offsetLeft - innerWidth / 3, 0);
  }, [view.value]);
  return (
    <nav aria-label="Views" ref={nav}>
      {(Object.keys(VIEWS) as View[]).map((name) => (
        <a key={name} href={linkTo(name)} aria-current={name === view.value && "page"}>
          {VIEWS[name][0]}
          {counts[name] ? <sup> {counts[name]}</sup> : ""}
        </a>
      ))}
    </nav>
  );
}

export function Header() {
  const me = freshness.value !== "locked" && caller.value;
  return (
    <header>
      <div class="top">
        <b class="brand wide">Supvisors</b>
        <ClusterLine />
        <p class="eyes">
          <Freshness />
          {seenBy.value && <span>data from {seenBy.value}</span>}
        </p>
        <a class="button small wide" href={linkTo("settings")}>
          {me ? `${me.name}: ${me.role}` : "Sign in"}
        </a>
        <a class="button small" href={linkToDetail("site")}>
          Cluster
        </a>
      </div>
      <Banner />
      <Views />
      <Announcer />
    </header>
  );
}
