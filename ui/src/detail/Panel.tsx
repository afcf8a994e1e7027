// The layout of every detail panel: name, state, actions and tabs.
import { X } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { Rule } from "../api/types";
import { More } from "../components/More";
import { Pairs } from "../components/text";
import { linkToDetail, linkWith, query } from "../state/route";

interface PanelProps {
  kind: string;
  name: string;
  state: ComponentChildren;
  about: ComponentChildren;
  actions: ComponentChildren;
  /** By title; the first one is open by default. */
  tabs: Record<string, ComponentChildren>;
  /** The titles of the tabs that are behind "More" unless they are open. */
  rareTabs?: string[];
}

export function Panel({ kind, name, state, about, actions, tabs, rareTabs = [] }: PanelProps) {
  const titles = Object.keys(tabs);
  const open = titles.find((title) => title.toLowerCase() === query.value.tab) ?? titles[0] ?? "";
  const [showsAll, setShowsAll] = useState(false);
  const link = (title: string) => (
    <a key={title} href={linkWith({ tab: title.toLowerCase() })} aria-current={title === open}>
      {title}
    </a>
  );
  return (
    <>
      <div class="head">
        <div class="line">
          <h2>
            <small>{kind}</small> <bdi>{name}</bdi>
          </h2>
          <a class="button plain" href={linkToDetail("")} aria-label="Close" title="Close (Esc)">
            <X />
          </a>
        </div>
        <p>{state}</p>
        <p class="quiet">{about}</p>
        {actions}
      </div>
      <nav aria-label="Tabs">
        {titles.filter((title) => !rareTabs.includes(title)).map(link)}
        {rareTabs.length > 0 && <More noun="tabs" isOpen={showsAll} setOpen={setShowsAll} />}
        {rareTabs.filter((title) => showsAll || title === open).map(link)}
      </nav>
      <div class="tab" key={open}>
        {tabs[open]}
      </div>
    </>
  );
}

export function Sheet({ children }: { children: ComponentChildren }) {
  return (
    <div class="scroll padded prose" tabIndex={0}>
      {children}
    </div>
  );
}

/** Formats the value of a rule element. A check is an object with its attributes. */
function elementText(name: string, value: unknown): string {
  if (name === "restart_limit" && value === -1) return "—";
  if (name === "move_after" && value === -1) return "never";
  const parts =
    value instanceof Object && !Array.isArray(value)
      ? Object.entries(value).map(([key, each]) => `${key}=${each}`)
      : [value].flat();
  return parts.join(", ") || "—";
}

/** Shows a rule, labelled with the element names of the rules file. */
export function RuleText({ rule }: { rule: Rule | undefined }) {
  if (!rule?.managed)
    return (
      <p>
        This application has no option failover. Supvisors shows its state, but does not start or
        move its processes automatically.
      </p>
    );
  const elements = Object.entries(rule).filter(
    ([key]) => key !== "managed" && !key.endsWith("_name"),
  );
  return (
    <Pairs
      of={Object.fromEntries(elements.map(([key, value]) => [key, elementText(key, value)]))}
    />
  );
}
