// Counts and troubles, derived from the mirror.
import { computed, untracked } from "@preact/signals";
import type { ApplicationBody, ProcessStatus } from "../door/types";
import { type Filter, finder } from "./entries";
import { applications, board, hosts, processes, revision } from "./site";
import type { Table } from "./table";
import { exitText, toneOf } from "./words";

export interface Counts {
  all: number;
  running: number;
  /** They have exited as expected. */
  done: number;
  failed: number;
  /** They ran on hosts that are not heard now. */
  unheard: number;
}

/** The wishes of operators by kind and name: "process shop:web", "address beta". */
export const intents = computed(
  () => new Map(board.value.intents.map((each) => [`${each.kind} ${each.name}`, each])),
);

export const hasFailed = ({ body }: ProcessStatus) =>
  toneOf(body.statename, body.expected_exit) === "bad";

/** One pass over all processes. */
export const census = computed(() => {
  void revision.value;
  const names = processes.names.value;
  const byHost = new Map<string, number>();
  const byApplication = new Map<string, Counts>();
  const failed: string[] = [];
  const down = new Set(hostsDown.value);
  untracked(() => {
    for (const name of names) {
      const process = processes.get(name);
      if (!process) continue;
      const { application_name, addresses, statename } = process.body;
      const counts = byApplication.get(application_name) ?? {
        all: 0,
        running: 0,
        done: 0,
        failed: 0,
        unheard: 0,
      };
      if (!counts.all++) byApplication.set(application_name, counts);
      if (down.size && addresses.length && addresses.every((host) => down.has(host)))
        counts.unheard++;
      else if (statename === "RUNNING") counts.running++;
      for (const host of addresses) byHost.set(host, (byHost.get(host) ?? 0) + 1);
      if (hasFailed(process)) {
        failed.push(name);
        counts.failed++;
      } else if (statename === "EXITED") counts.done++;
    }
  });
  return { byHost, byApplication, failed };
});

export const hostsDown = computed(() => {
  void revision.value;
  return hosts.names.value.filter((name) => hosts.peek(name)?.statename !== "RUNNING");
});

export function failureText(body: ApplicationBody | undefined): string {
  return body?.major_failure ? "major failure" : body?.minor_failure ? "minor failure" : "";
}

/** Returns why a process is in its state. The cause of a start does not explain a crash. */
export function reasonOf({ body, facts }: ProcessStatus): string {
  return (
    (body.statename === "EXITED" && exitText(facts) && `the process exited (${exitText(facts)})`) ||
    facts?.reason ||
    ""
  );
}

const subjectOf = (sentence: string) =>
  sentence.replace(/^the \w+ (of|on) /, "").split(/:? /, 1)[0] ?? "";

/**
 * The sentences of "What is wrong", by a key that stays while their durations grow.
 * They are the warnings of `supvisors status`, and failed states that no warning names yet.
 */
export const troubles = computed(() => {
  const { warnings, absent } = board.value;
  const warned = new Set(warnings.map(subjectOf));
  const found = new Map<string, string>();
  const add = (sentence: string) => {
    let key = subjectOf(sentence);
    while (found.has(key)) key += " ";
    found.set(key, sentence);
  };
  for (const name of hostsDown.value) {
    if (!warned.has(name) && !absent.includes(name))
      add(`${name} is ${hosts.peek(name)?.statename}`);
  }
  warnings.forEach(add);
  for (const name of census.value.failed) {
    const process = processes.peek(name);
    if (!process || warned.has(name) || intents.value.has(`process ${name}`)) continue;
    add([`${name} is ${process.body.statename}`, reasonOf(process)].filter(Boolean).join(": "));
  }
  for (const name of applications.names.value) {
    const failure = failureText(applications.peek(name));
    if (failure) add(`${name} has a ${failure}`);
  }
  return found;
});

/** The names that "only what is wrong" lets pass. */
export const wrongNames = computed(() => {
  const names = [...troubles.value.keys()];
  return new Set([...names, ...names.map((name) => name.split(":")[0])]);
});

/** Returns the hosts or the applications that pass a filter, and wakes the reader after changes. */
export function namesPassing<Row extends { statename: string }>(
  table: Table<Row>,
  { find, state, wrong }: Filter,
): string[] {
  const [finds, troubled] = [finder(find), wrongNames.value];
  return table.names.value.filter(
    (name) =>
      finds(name) &&
      (!state || table.peek(name)?.statename === state) &&
      (!wrong || troubled.has(name)),
  );
}
