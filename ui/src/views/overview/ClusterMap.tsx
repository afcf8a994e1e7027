// What runs where: a card for each host or application, with its processes as chips.
import { ArrowRight, Boxes, Server, ServerOff } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useMemo, useRef } from "preact/hooks";
import type { HealthStatus } from "../../api/types";
import { ApplicationState } from "../../components/HealthBadge";
import { useHeldOrder, useHold } from "../../components/held";
import { State, TONE_ICONS } from "../../components/text";
import { clusterSummary, hosts, master } from "../../state/cluster";
import { formatNumber, pluralize, SHAPES, type Tone, toneOf } from "../../state/format";
import {
  byApplication,
  byHost,
  countOf,
  hostRemark,
  type Look,
  lookOf,
  type Members,
  noMembers,
  worstNames,
  worstTone,
} from "../../state/map";
import { linkTo, linkToDetail, linkWith, query } from "../../state/route";
import { applicationState } from "../../state/summary";
import { HostMarks } from "../Hosts";
import { moveFocus, useFlights } from "./motion";
import "./ClusterMap.css";

/** With more groups, each is a tile, and only those with a failure also get a card. */
const CARDS_MAX = 24;
const FAILED_CARDS_MAX = 6;
/** With more groups, a tile has no room for a name. */
const NAMED_TILES_MAX = 120;
/** With more groups, the tiles are smaller, so that 1,000 fit on the screen. */
const FULL_TILES_MAX = 400;
/** The cards share this many chips, within the limits for one card. */
const CHIPS_MAX = 200;
const CARD_CHIPS_MIN = 8;
const CARD_CHIPS_MAX = 40;

const HEALTH_TONES: Record<HealthStatus, Tone> = {
  Healthy: "good",
  Progressing: "busy",
  Degraded: "bad",
  Down: "bad",
};
const NO_MEMBERS = noMembers();

/** A host or an application. */
interface Group {
  kind: "host" | "application";
  name: string;
  members: Members;
  tone: Tone;
  /** The state of a host, or of an application. */
  state: string;
}

function hostGroups(): Group[] {
  const { groups } = byHost.value;
  const absent = new Set(clusterSummary.value.absent);
  return hosts.names.value.map((name) => {
    const members = groups.get(name) ?? NO_MEMBERS;
    const state = hosts.peek(name)?.statename ?? "UNKNOWN";
    const worst = worstTone(members);
    let tone: Tone = worst === "rest" ? "good" : worst;
    if (state !== "RUNNING") tone = toneOf(state);
    return { kind: "host", name, members, state, tone: absent.has(name) ? "rest" : tone };
  });
}

function applicationGroups(): Group[] {
  const statuses = new Map(Object.entries(clusterSummary.value.application_health));
  return [...byApplication.value].map(([name, members]) => {
    const status = statuses.get(name);
    const tone = status ? HEALTH_TONES[status] : worstTone(members);
    return { kind: "application", name, members, state: applicationState(name), tone };
  });
}

function Chip(props: Look & { name: string; isShort: boolean }) {
  const { name, isShort, tone, note, isGone, isWide } = props;
  const ip = clusterSummary.value.floating_addresses[name];
  return useMemo(() => {
    const Icon = isGone && tone === "rest" ? ArrowRight : TONE_ICONS[tone];
    const cut = name.indexOf(":") + 1;
    return (
      <a
        class={`chip tone-${tone}${isGone ? " gone" : ""}${isWide ? " full-row" : ""}`}
        href={linkToDetail(`process:${name}`)}
        title={`${name}: ${note}`}
        data-cursor={`process:${name}`}
        tabIndex={-1}
      >
        <Icon />
        <span class="chip-name">
          <bdi>
            <span class={isShort || ip ? "unseen" : "quiet"}>{name.slice(0, cut)}</span>
            {ip ?? name.slice(cut)}
          </bdi>
        </span>{" "}
        <small>{note}</small>
      </a>
    );
  }, [name, ip, isShort, tone, note, isGone, isWide, query.value]);
}

interface CardProps {
  label: string;
  class: string;
  head: ComponentChildren;
  members: Members;
  most: number;
  /** The link to all members. */
  more: string;
  group?: Group;
}

function Card({ label, class: kind, head, members, most, more, group }: CardProps) {
  const [isHeld, handlers] = useHold();
  const names = worstNames(members, most);
  // A held card keeps the chips that have left it, so their number needs a limit too.
  const shown = useHeldOrder(names, isHeld, label).shown.slice(0, 2 * most);
  const hidden = countOf(members) - names.length;
  const host = group?.kind === "host" ? group.name : undefined;
  const remark = host && hostRemark(host, !names.length);
  return (
    <div class={`map-card ${kind}`} role="group" aria-label={label}>
      {head}
      <div class="chips" {...handlers}>
        {shown.map((name) => (
          <Chip
            key={name}
            name={name}
            isShort={group?.kind === "application"}
            {...lookOf(name, host)}
          />
        ))}
        {hidden > 0 && (
          <a class="chips-more" href={more} tabIndex={-1}>
            {formatNumber(hidden)} more
          </a>
        )}
        {(remark || !shown.length) && <p class="quiet">{remark || "No processes"}</p>}
      </div>
    </div>
  );
}

function GroupLink({ group: { kind, name } }: { group: Group }) {
  const show = `${kind}:${name}`;
  return (
    <a class="name" href={linkToDetail(show)} title={name} data-cursor={show} tabIndex={-1}>
      {name}
    </a>
  );
}

function HostHead({ group }: { group: Group }) {
  const isUp = group.state === "RUNNING";
  const loading = hosts.peek(group.name)?.loading ?? 0;
  return (
    <div class="map-head">
      <h3>
        {isUp ? <Server /> : <ServerOff />}
        <GroupLink group={group} />
      </h3>
      <State name={group.state} />
      <p>
        <HostMarks name={group.name} />
        {isUp && pluralize(countOf(group.members), "process", "processes")}
      </p>
      {isUp && loading > 0 && (
        <p title="Reserved capacity: the sum of the expected_loading of its processes">
          {loading} % reserved
        </p>
      )}
    </div>
  );
}

function ApplicationHead({ group }: { group: Group }) {
  return (
    <div class="map-head">
      <h3>
        <Boxes />
        <GroupLink group={group} />
      </h3>
      <ApplicationState name={group.name} />
      <p>{pluralize(countOf(group.members), "process", "processes")}</p>
    </div>
  );
}

function GroupCard({ group, most }: { group: Group; most: number }) {
  const { kind, name, state, members } = group;
  const isLost = kind === "host" && state !== "RUNNING";
  return (
    <Card
      label={name}
      class={isLost ? `lost tone-${group.tone}` : ""}
      head={kind === "host" ? <HostHead group={group} /> : <ApplicationHead group={group} />}
      more={linkTo("processes", isLost ? { wrong: "1" } : { [kind]: name })}
      {...{ members, most, group }}
    />
  );
}

/** The cards of the processes that are on no host. */
function Nowhere({ most }: { most: number }) {
  const { down, scheduled, stopped } = byHost.value;
  const card = (label: string, tone: Tone, members: Members, about: string, more: string) => {
    const Icon = TONE_ICONS[tone];
    const head = (
      <div class="map-head">
        <h3>
          <Icon />
          {label}
        </h3>
        <p class="map-about">
          {pluralize(countOf(members), "process", "processes")} {about}
        </p>
      </div>
    );
    return (
      countOf(members) > 0 && (
        <Card
          key={label}
          class={`nowhere tone-${tone}`}
          {...{ label, head, members, most, more }}
        />
      )
    );
  };
  return (
    <>
      {card("Not running", "bad", down, "failed or lost", linkTo("processes", { wrong: "1" }))}
      {card("Scheduled jobs", "rest", scheduled, "between runs", linkTo("processes"))}
      {card("Stopped", "rest", stopped, "stopped or finished", linkTo("processes"))}
    </>
  );
}

function Tile({ group, isNamed }: { group: Group; isNamed: boolean }) {
  const { kind, name, state, tone, members } = group;
  const isMaster = kind === "host" && name === master.value;
  const failed = members.bad.length;
  return useMemo(() => {
    const label = [`${name} ${state}`, isMaster && "master", failed && `${failed} failed`]
      .filter(Boolean)
      .join(", ");
    return (
      <a
        class={`map-tile tone-${tone}`}
        href={linkToDetail(`${kind}:${name}`)}
        title={label}
        aria-label={label}
        data-cursor={`${kind}:${name}`}
        tabIndex={-1}
      >
        {isMaster && tone === "good" ? "★" : SHAPES[tone]}
        {isNamed && <bdi>{name}</bdi>}
      </a>
    );
  }, [state, tone, isMaster, failed, isNamed, query.value]);
}

function Groups({ kind }: { kind: Group["kind"] }) {
  const map = useRef<HTMLDivElement>(null);
  useFlights(map);
  const groups = kind === "host" ? hostGroups() : applicationGroups();
  const isTiled = groups.length > CARDS_MAX;
  const isNamed = groups.length <= NAMED_TILES_MAX;
  const size = groups.length > FULL_TILES_MAX ? "dense" : "";
  const cards = isTiled
    ? groups.filter(({ tone }) => tone === "bad").slice(0, FAILED_CARDS_MAX)
    : groups;
  const share = Math.floor(CHIPS_MAX / groups.length);
  const most = Math.max(CARD_CHIPS_MIN, Math.min(CARD_CHIPS_MAX, share));
  return (
    <div
      class="scroll map"
      ref={map}
      tabIndex={0}
      role="group"
      aria-label="Map"
      aria-describedby="map-keys"
      onKeyDown={moveFocus}
    >
      {isTiled && (
        <div class={`map-tiles ${isNamed ? "named" : size}`}>
          {groups.map((group) => (
            <Tile key={`${kind}:${group.name}`} group={group} isNamed={isNamed} />
          ))}
        </div>
      )}
      <div class="map-cards">
        {cards.map((group) => (
          <GroupCard key={`${kind}:${group.name}`} group={group} most={most} />
        ))}
        {kind === "host" && <Nowhere most={most} />}
      </div>
      {!groups.length && <p class="empty">No {kind}s yet.</p>}
    </div>
  );
}

export function ClusterMap() {
  const kind = query.value.by === "application" ? "application" : "host";
  return (
    <section class="box map-box">
      <div class="box-head">
        <h2>What runs where</h2>
        <p id="map-keys">Arrow keys move, Enter opens</p>
        <div class="map-by" role="group" aria-label="Group by">
          <a href={linkWith({ by: "" })} aria-current={kind === "host"}>
            By host
          </a>
          <a href={linkWith({ by: "application" })} aria-current={kind === "application"}>
            By application
          </a>
        </div>
      </div>
      <Groups kind={kind} />
    </section>
  );
}
