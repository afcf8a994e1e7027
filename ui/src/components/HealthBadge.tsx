// The health status of the cluster or of an application, as icon, word and colour.
import {
  CircleCheck,
  CircleHelp,
  CircleMinus,
  CircleX,
  RefreshCw,
  TriangleAlert,
} from "lucide-preact";
import { applicationState, isPaused } from "../state/summary";
import "./HealthBadge.css";

const ICONS = {
  Healthy: CircleCheck,
  Progressing: RefreshCw,
  Degraded: TriangleAlert,
  Down: CircleX,
  Stopped: CircleMinus,
  Unknown: CircleHelp,
};

/** Renders nothing while the status is not known. */
export function HealthBadge({ status }: { status: keyof typeof ICONS | undefined }) {
  if (!status) return null;
  const Icon = ICONS[status];
  return (
    <span class={`health-badge health-${status.toLowerCase()}`}>
      <Icon />
      {status}
    </span>
  );
}

export function PauseMark({ application }: { application: string }) {
  return isPaused(application) ? (
    <span class="mark" title={`${application} does not fail over until it is resumed`}>
      paused
    </span>
  ) : null;
}

export function ApplicationState({ name }: { name: string }) {
  return (
    <>
      <HealthBadge status={applicationState(name)} />
      <PauseMark application={name} />
    </>
  );
}
