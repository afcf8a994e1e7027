// How the button of a command looks.
import {
  ArrowRightLeft,
  Ban,
  CircleCheck,
  FileCheck,
  LogIn,
  LogOut,
  type LucideIcon,
  Pause,
  Play,
  Power,
  RefreshCcwDot,
  RotateCw,
  Scaling,
  ScrollText,
  Shield,
  ShieldOff,
  Square,
} from "lucide-preact";
import type { Command } from "../api/types";

const ICONS: Partial<Record<Command, LucideIcon>> = {
  start_programs: Play,
  restart_sequence: Play,
  restart_programs: RotateCw,
  restart: RotateCw,
  stop_programs: Square,
  stop_all_applications: Square,
  start_any_process: Play,
  move_process: ArrowRightLeft,
  change_log_level: ScrollText,
  scale: Scaling,
  enable: CircleCheck,
  disable: Ban,
  pause: Pause,
  resume: Play,
  drain: LogOut,
  undrain: LogIn,
  fence: Shield,
  unfence: ShieldOff,
  apply_rules: FileCheck,
  shutdown: Power,
};

export function CommandIcon({ command, isRolling }: { command: Command; isRolling?: boolean }) {
  const Icon = isRolling ? RefreshCcwDot : ICONS[command];
  return Icon ? <Icon /> : null;
}

/** Returns whether a command leaves a program stopped or a host fenced, or interrupts the cluster. */
export const isDestructive = (command: Command) =>
  command.startsWith("stop_") ||
  ["disable", "drain", "fence", "conciliate", "keep_copy", "restart", "shutdown"].includes(command);
