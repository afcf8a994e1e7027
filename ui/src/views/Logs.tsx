// The full-width log viewer, with the list of its processes.
import { Plus, X } from "lucide-preact";
import { useMemo, useState } from "preact/hooks";
import { Dialog } from "../components/Dialog";
import { expand, PROCESSES_MAX, parseSelection, wildcardOf } from "../logs/selection";
import { HUES, Viewer } from "../logs/Viewer";
import { applications, processes } from "../state/cluster";
import { searchMatcher } from "../state/entries";
import { formatList, formatNumber } from "../state/format";
import { go, linkWith, query } from "../state/route";
import { listedProcesses } from "../state/summary";

const CHOICES_MAX = 50;

const isKnown = (entry: string) =>
  !!(entry.endsWith(":*") ? applications.peek(entry.slice(0, -2)) : processes.peek(entry));

interface PickerProps {
  isChosen: (entry: string) => boolean;
  toggle: (entry: string) => void;
  close: () => void;
}

function Picker({ isChosen, toggle, close }: PickerProps) {
  const [find, setFind] = useState("");
  const names = find ? processes.names.value : listedProcesses.value;
  const found = useMemo(
    () =>
      [...new Set(names.flatMap((name) => [wildcardOf(name), name]))].filter(searchMatcher(find)),
    [names, find],
  );
  return (
    <Dialog title="Choose processes" close={close}>
      <div class="controls">
        <input
          type="search"
          aria-label="Find a process"
          placeholder="Find a process"
          onInput={(event) => setFind(event.currentTarget.value)}
        />
        <button type="button" onClick={close}>
          Done
        </button>
      </div>
      <div class="log-choices">
        {found.slice(0, CHOICES_MAX).map((entry) => (
          <label key={entry} class={entry.endsWith(":*") ? "whole" : undefined}>
            <input type="checkbox" checked={isChosen(entry)} onChange={() => toggle(entry)} />
            <bdi>{entry}</bdi>
          </label>
        ))}
        {found.length > CHOICES_MAX && (
          <p class="quiet">Search to see the other {formatNumber(found.length - CHOICES_MAX)}.</p>
        )}
        {!found.length && <p class="quiet">No process matches.</p>}
      </div>
    </Dialog>
  );
}

export function Logs() {
  const [isPicking, setPicking] = useState(false);
  const { of = "" } = query.value;
  const names = processes.names.value;
  const entries = useMemo(() => parseSelection(of, isKnown), [of, names]);
  const chosen = useMemo(() => expand(entries, names), [entries]);
  const namespecs = chosen.slice(0, PROCESSES_MAX);

  const isChosen = (entry: string) => entries.includes(entry) || chosen.includes(entry);
  const toggle = (entry: string) => {
    const covered = expand([entry], names);
    // Removing one process of `APP:*` leaves the other processes, listed by name.
    const others = entries
      .flatMap((each) => (each === wildcardOf(entry) ? expand([each], names) : each))
      .filter((each) => !covered.includes(each));
    go(linkWith({ of: (isChosen(entry) ? others : [...others, entry]).join() }), "replaceState");
  };

  return (
    <section class="box" aria-label="Log viewer">
      <div class="log-sources">
        <button type="button" class="small" onClick={() => setPicking(true)}>
          <Plus size={16} />
          Processes
        </button>
        {namespecs.map((name, index) => (
          <button
            key={name}
            type="button"
            class={`small log-chip hue-${index % HUES}`}
            aria-label={`Remove ${name}`}
            title={`Remove ${name}`}
            onClick={(event) => {
              event.currentTarget.parentElement?.querySelector("button")?.focus();
              toggle(name);
            }}
          >
            <bdi>{name}</bdi>
            <X size={14} />
          </button>
        ))}
      </div>
      {chosen.length > PROCESSES_MAX && (
        <p class="problem">
          The viewer merges at most {PROCESSES_MAX} processes. Remove some to see{" "}
          {formatList(chosen.slice(PROCESSES_MAX))}.
        </p>
      )}
      {namespecs.length ? (
        <Viewer namespecs={namespecs} />
      ) : (
        <div class="frame">
          <div class="empty prose">
            <p>
              {of && `No process matches ${of}. `}Choose the processes whose output you want to see.
            </p>
            <p>
              <button type="button" class="primary" onClick={() => setPicking(true)}>
                Choose processes
              </button>
            </p>
          </div>
        </div>
      )}
      {isPicking && <Picker isChosen={isChosen} toggle={toggle} close={() => setPicking(false)} />}
    </section>
  );
}
