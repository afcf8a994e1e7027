// The header of every view: the health of the cluster, the host that supplies the data, and its age.
import { computed } from "@preact/signals";
import {
  Boxes,
  CircleX,
  Cpu,
  History,
  Info,
  LayoutDashboard,
  Network,
  ScrollText,
  Server,
  Settings,
  Star,
  TriangleAlert,
} from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { caller, connect, isTokenLost, retry, tickMs } from "./api/socket";
import { HealthBadge } from "./components/HealthBadge";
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
import { deploymentsText } from "./state/deployments";
import { formatDuration, pluralize, type Tone } from "./state/format";
import { linkTo, linkToDetail, TABS, VIEWS, view } from "./state/route";
import { hostsDown } from "./state/summary";
import "./Header.css";

const ANNOUNCE_PERIOD_MS = 5000;

/** In these states of the cluster, its health status is all that an operator needs to know. */
const USUAL_STATES = ["OPERATION", "DEPLOYMENT"];

const FRESHNESS = {
  live: ["live", "good"],
  quiet: ["no updates", "busy"],
  behind: ["behind", "busy"],
  cut: ["disconnected", "bad"],
  "no agent": ["no agent", "bad"],
  connecting: ["connecting", "busy"],
  locked: ["signed out", "rest"],
} as const;

const TAB_ICONS = {
  overview: LayoutDashboard,
  hosts: Server,
  applications: Boxes,
  processes: Cpu,
  timeline: History,
  logs: ScrollText,
};

// The summary changes often, and most changes do not concern the header.
const clusterHealth = computed(() => clusterSummary.value.cluster_health);
const problemCount = computed(() => clusterSummary.value.problems.length);
const worstProblem = computed(() => clusterSummary.value.problems[0]?.title);
const updates = computed(() => deploymentsText());

const problemsText = () =>
  problemCount.value ? pluralize(problemCount.value, "problem") : "No problems";

/** Returns a short cluster status, for the tab title and for screen readers. */
export const headline = () =>
  freshness.value === "live"
    ? `${clusterHealth.value}: ${problemsText().toLowerCase()}`
    : `Not live: ${FRESHNESS[freshness.value][0]}`;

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
    <p class="cluster">
      {seenBy.value && (
        <>
          {!USUAL_STATES.includes(clusterState.value) && (
            <State
              name={clusterState.value}
              tone={freshness.value === "live" ? undefined : "unknown"}
            />
          )}
          <span>
            {master.value ? (
              <>
                <Star /> master {master.value}
              </>
            ) : (
              <State name="no master" tone="bad" />
            )}
          </span>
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

const problemTone = () => (clusterHealth.value === "Down" ? "bad" : "busy");

type Message = [tone: Tone, text: ComponentChildren, button?: ComponentChildren, fades?: boolean];

const closeNotice = () => {
  notice.value = null;
};

/** Returns the most urgent message about the web UI or its connection, if there is one. */
function urgentMessage(): Message | undefined {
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
  const tone = problemCount.value ? problemTone() : "busy";
  const wrong = problemCount.value > 0 && <b>{problemsText()}. </b>;
  if (isTokenLost.value)
    return [
      tone,
      <>
        {wrong}Your session or token is no longer valid. Run <code>supvisors ui</code> to sign in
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
      notice.value.isSuccess && !wrong ? "good" : tone,
      <>
        {wrong}
        <Clock dateMs={notice.value.atMs} /> {notice.value.text}
      </>,
      button("OK", closeNotice),
      notice.value.isSuccess,
    ];
}

/** Returns the message that is shown when there is no urgent one. */
function routineMessage(): Message {
  if (freshness.value === "locked") return ["rest", "Sign in to see the cluster."];
  if (!problemCount.value || view.value === "overview")
    return ["rest", `${problemsText()}. ${updates.value}`.trimEnd()];
  return [
    problemTone(),
    <>
      <b>{problemsText()}. </b>
      {worstProblem.value}
    </>,
    <a class="button small" href={linkTo("overview")}>
      Show
    </a>,
  ];
}

/** The status banner. It has a place of its own, so that messages do not shift the layout. */
function Banner() {
  const urgent = urgentMessage();
  const [tone, text, action, fades] = urgent ?? routineMessage();
  const Icon = tone === "bad" ? CircleX : tone === "busy" ? TriangleAlert : Info;
  return (
    <div
      class={`banner edge-${tone}${urgent ? "" : " routine"}${fades ? " fades" : ""}`}
      onAnimationEnd={closeNotice}
    >
      {tone !== "rest" && <Icon />}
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
  const current = view.value === "application" ? "applications" : view.value;
  return (
    <nav aria-label="Views">
      {TABS.map((name) => {
        const Icon = TAB_ICONS[name];
        return (
          <a key={name} href={linkTo(name)} aria-current={name === current && "page"}>
            <Icon />
            {VIEWS[name][0]}
          </a>
        );
      })}
    </nav>
  );
}

export function Header() {
  const me = freshness.value !== "locked" && caller.value;
  return (
    <header>
      <div class="top">
        <b class="brand logo">
          <span>Supvisors</span>
        </b>
        <div class={`vitals${freshness.value === "live" ? "" : " outdated"}`}>
          {seenBy.value && (
            <a href={linkTo("overview")}>
              <HealthBadge status={clusterHealth.value} />
            </a>
          )}
          <ClusterLine />
          <p class="eyes">
            <Freshness />
            {seenBy.value && <span>data from {seenBy.value}</span>}
          </p>
        </div>
        <a class="button plain" href={linkToDetail("cluster")}>
          <Network />
          <span>Cluster</span>
        </a>
        <a class="button plain" href={linkTo("settings")} title="Settings">
          <Settings />
          <span class="unseen">Settings, </span>
          <span class="who">{me ? `${me.name}: ${me.role}` : "Sign in"}</span>
        </a>
      </div>
      <Views />
      <Banner />
      <Announcer />
    </header>
  );
}
