// Turns the commands that the server suggests for a problem into actions with a confirmation.
import type { ClusterProblem, Command } from "../api/types";
import { type Action, hostActions, processActions } from "./catalogue";

type Confirmation = Partial<Pick<Action, "consequence" | "dryRun" | "phrase">>;

function confirmationOf(command: Command, params: Record<string, unknown>): Confirmation {
  const text = (key: string) => `${params[key] ?? ""}`;
  const [name, namespec, address] = [text("name"), text("namespec"), text("address")];
  const onHost = (action: string, consequence: string): Confirmation => ({
    consequence,
    dryRun: ["plan_on_host", { namespec, action, address }],
  });
  switch (command) {
    case "start_process":
      return {
        consequence: "The process starts on a host that its rule allows.",
        dryRun: ["plan_start", { name: namespec }],
      };
    case "start_application":
      return {
        consequence: "Processes that are already running are not affected.",
        dryRun: ["plan_start", { name }],
      };
    case "restart_application":
      return {
        consequence: "All processes stop before the first one starts again.",
        dryRun: ["plan_restart", { name }],
      };
    case "start_on_host":
      return onHost("start", `The process starts on ${address}.`);
    case "restart_on_host":
      return onHost("restart", `The process stops on ${address}, and then starts there again.`);
    case "keep_copy":
      return onHost("keep", `${namespec} keeps running on ${address}. All other copies stop.`);
    case "enable":
      return { consequence: "If the rules say that the process should run, it starts." };
    case "undrain":
      return { consequence: `Programs may start on ${name} again, including those that wait.` };
    case "absent":
      return {
        consequence: `The quorum no longer counts ${name}, but a quorum that is already lost is not restored. Do this only if the host is really switched off. The mark is removed when it returns.`,
        phrase: name,
      };
  }
  const known = [...hostActions(name), ...processActions(namespec, false)].find(
    (action) => action.command === command,
  );
  return {
    consequence: known?.consequence ?? `This sends the command ${command}.`,
    dryRun: known?.dryRun,
    phrase: known?.phrase,
  };
}

/** Problems appear without warning, possibly under the pointer, so every repair is confirmed. */
export function repairAction({ label, command, params }: ClusterProblem["actions"][0]): Action {
  // The server has chosen the command and its parameters.
  const action = { label, title: label, command, params } as Action;
  return { ...action, ...confirmationOf(action.command, params) };
}
