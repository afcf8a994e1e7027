// Small text components: states, names, times and messages.
import { CircleDashed, CircleDot, CircleHelp, CircleMinus, CircleX } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { serverNowMs, tickMs } from "../api/socket";
import { applications, hosts, isJoined, processes } from "../state/cluster";
import { dateText, formatDuration, pieces, SHAPES, type Tone, toneOf } from "../state/format";
import type { Answer } from "../state/query";
import { type Kind, linkToDetail, zone } from "../state/route";

export const TONE_ICONS = {
  good: CircleDot,
  busy: CircleDashed,
  rest: CircleMinus,
  bad: CircleX,
  unknown: CircleHelp,
};

/** A state as icon, word and colour. In copied text, a character stands in for the icon. */
export function State({ name, tone = toneOf(name) }: { name: string; tone?: Tone }) {
  const Icon = TONE_ICONS[tone];
  return (
    <span class={`state ${tone}`}>
      <Icon />
      <span aria-hidden="true">{SHAPES[tone]}</span> {name}
    </span>
  );
}

/** A link to a detail panel. In a grid, Tab skips it because the arrow keys navigate there. */
export function Name({ kind, name, inGrid }: { kind: Kind; name: string; inGrid?: boolean }) {
  return (
    <a class="name" href={linkToDetail(`${kind}:${name}`)} tabIndex={inGrid ? -1 : undefined}>
      {name}
    </a>
  );
}

export function kindOf(word: string): Kind | undefined {
  if (processes.peek(word)) return "process";
  if (hosts.peek(word)) return "host";
  return applications.peek(word) && "application";
}

/** A message from the agent, with names as links and shell commands as code. */
export function Sentence({ text }: { text: string }) {
  return (
    <>
      {text.split(/'((?:supvisors|supervisorctl) [^']*)'/).map((part, index) =>
        index % 2 ? (
          <code>{part}</code>
        ) : (
          pieces(part).map((word, place) => {
            const kind = kindOf(word);
            // An application may be named "start" or "rules", so link one only as the first word.
            return kind && (kind !== "application" || !place) ? (
              <Name kind={kind} name={word} />
            ) : (
              word
            );
          })
        ),
      )}
    </>
  );
}

/** Returns a date in the chosen zone; the day is left out when it is today. */
export function clockText(dateMs: number): string {
  const isUtc = zone.value === "utc";
  const text = dateText(dateMs, isUtc);
  return (
    text.slice(text.startsWith(dateText(serverNowMs(), isUtc).slice(0, 10)) ? 11 : 5) +
    (isUtc ? "Z" : "")
  );
}

export function Clock({ dateMs }: { dateMs: number }) {
  return <time title={`${dateText(dateMs, true)} UTC`}>{clockText(dateMs)}</time>;
}

/** The time elapsed since a timestamp. Renders nothing for 0, which means never. */
export function Age({ dateMs }: { dateMs: number }) {
  void tickMs.value;
  return dateMs ? (
    <time title={`${dateText(dateMs, true)} UTC`}>{formatDuration(serverNowMs() - dateMs)}</time>
  ) : null;
}

/** Renders a query result, its error, or a loading message. */
export function Answered<T>({
  answer,
  children,
}: {
  answer: Answer<T>;
  children: (value: T) => ComponentChildren;
}) {
  if (answer.problem)
    return (
      <p class="problem">
        <Sentence text={answer.problem} />
      </p>
    );
  if (answer.value !== undefined) return <>{children(answer.value)}</>;
  return <p class="quiet">{isJoined.value ? "Loading…" : "Not connected to the agent."}</p>;
}

/** Labels with their values; empty values are left out. */
export function Pairs({ of }: { of: Record<string, ComponentChildren> }) {
  return (
    <dl>
      {Object.entries(of).map(
        ([label, value]) =>
          value !== "" && (
            <div key={label}>
              <dt>{label}</dt>
              <dd>{value}</dd>
            </div>
          ),
      )}
    </dl>
  );
}

interface ChoiceProps {
  label: string;
  value: string | undefined;
  options: readonly (string | readonly [value: string, text: string])[];
  choose: (value: string) => void;
}

/** A labelled select. A value from the URL is shown even if it is not one of the options. */
export function Choice({ label, value = "", options, choose }: ChoiceProps) {
  const pairs = options.map((each) => (typeof each === "string" ? [each, each] : each));
  if (!pairs.some(([key]) => key === value)) pairs.push([value, value]);
  return (
    <label>
      <span>{label}</span>
      <select
        aria-label={label}
        class={value && pairs[0]?.[0] === "" ? "set" : ""}
        value={value}
        onChange={(event) => choose(event.currentTarget.value)}
      >
        {pairs.map(([key, text]) => (
          <option key={key} value={key}>
            {text}
          </option>
        ))}
      </select>
    </label>
  );
}
