// Turns the commands that the server suggests for a problem into actions with a confirmation.
import type { ClusterProblem, Command } from "../api/types";
import { type Action, hostActions, processActions, RESUMES } from "./catalogue";

type Confirmation = Partial<Pick<Action, "consequence" | "dryRun" | "phrase">>;

function confirmationOf(command: Command, params: Record<string, unknown>): Confirmation {
  const text = (key: string) => `${params[key] ?? ""}`;
  const [name, namespec, address] = [text("name"), text("namespec"), text("address")];
  switch (command) {
    case "start_programs":
      return {
        consequence: name.includes(":")
          ? `The process starts on ${address || "a host that its rule allows"}.`
          : "Processes that are already running are not affected.",
        dryRun: ["plan_start", { name, address }],
      };
    case "restart_programs":
      return {
        consequence: address
          ? `The process stops on ${address}, and then starts there again.`
          : "All processes stop before the first one starts again.",
        dryRun: ["plan_restart", { name, address }],
      };
    case "stop_programs":
      return {
        consequence: "The process stays stopped until an operator starts it.",
        dryRun: ["plan_stop", { name, address }],
      };
    case "resume":
      return { consequence: RESUMES };
    case "keep_copy":
      return {
        consequence: `${namespec} keeps running on ${address}. All other copies stop.`,
        dryRun: ["plan_on_host", { namespec, action: "keep", address }],
      };
    case "move_process":
      return {
        consequence: `The programs stop, and start on ${address}. Their local data stays behind.`,
        dryRun: ["plan_on_host", { namespec, action: "move", address }],
      };
    case "pause":
      return {
        consequence:
          "Until you resume it, the application does not fail over, and only Supervisor's own autorestart applies.",
      };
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
