// The detail panel of an application: its processes in start order, and the current plan.
import { useCallback, useMemo } from "preact/hooks";
import { ActionBar } from "../actions/ActionBar";
import { applicationActions, builtInReason } from "../actions/catalogue";
import { Cell, Grid } from "../components/Grid";
import { Answered, Name, State } from "../components/text";
import { applications, processes, rulesDigest } from "../state/cluster";
import { useQuery } from "../state/query";
import { Failure, planText } from "../views/Applications";
import { ProcessState, placesText, useProcessNames } from "../views/Processes";
import { OwnTimeline } from "../views/Timeline";
import { Panel, RuleText, Sheet } from "./Panel";

function Ranks({ application }: { application: string }) {
  const names = useProcessNames({ application });
  const rules = useQuery(
    "get_process_rules",
    { namespec: `${application}:*` },
    { version: `${rulesDigest.value} ${names}` },
  );
  const ranks = useMemo(
    () =>
      new Map(
        rules.value
          ?.filter((rule) => rule.start_sequence > 0)
          .map((rule) => [`${application}:${rule.process_name}`, rule.start_sequence]),
      ),
    [rules.value],
  );
  const Cells = useCallback(
    ({ name }: { name: string }) => {
      const body = processes.get(name)?.body;
      return (
        <>
          <Cell>{ranks.get(name) ?? "—"}</Cell>
          <Cell title={name}>
            <Name kind="process" name={name} inGrid />
          </Cell>
          <Cell>
            <ProcessState body={body} />
          </Cell>
          <Cell>{placesText(body)}</Cell>
        </>
      );
    },
    [ranks],
  );
  const rankOf = (name: string) => ranks.get(name) ?? Number.MAX_SAFE_INTEGER;
  return (
    <Answered answer={rules}>
      {() => (
        <Grid
          label="Start sequence"
          kind="ranks"
          columns={["Order", "Name", "State", "Hosts"]}
          keys={names.toSorted((a, b) => rankOf(a) - rankOf(b))}
          Cells={Cells}
          subjectOf={(name) => `process:${name}`}
          empty="This application has no processes."
        />
      )}
    </Answered>
  );
}

export function ApplicationDetail({ name }: { name: string }) {
  const body = applications.get(name);
  const rule = useQuery(
    "get_application_rules",
    { name },
    { version: `${rulesDigest.value} ${!body}` },
  );
  return (
    <Panel
      kind="Application"
      name={name}
      state={
        <>
          <State name={body?.statename ?? "removed"} /> <Failure name={name} />
        </>
      }
      about={planText(name) || "no starts or stops in progress"}
      actions={
        <ActionBar
          place={`application:${name}`}
          actions={applicationActions(name, !!rule.value?.managed)}
          off={body ? builtInReason(name) || rule.problem : "no host has this application"}
          isLoading={!rule.value && !rule.problem}
        />
      }
      tabs={{
        Processes: <Ranks application={name} />,
        Rules: (
          <Sheet>
            <Answered answer={rule}>{(rule) => <RuleText rule={rule} />}</Answered>
          </Sheet>
        ),
        Timeline: <OwnTimeline filter={{ application: name }} />,
      }}
    />
  );
}
