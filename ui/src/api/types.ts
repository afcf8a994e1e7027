// The types that the HTTP server sends. See docs/http-api.md and supvisors/api/results.py.

export interface AddressBody {
  address_name: string;
  statename: string;
  /** Unix time in ms of the last heartbeat, on that host's clock and the local one; 0 if none. */
  remote_time: number;
  local_time: number;
  loading: number;
}

export interface ApplicationBody {
  application_name: string;
  statename: string;
  major_failure: boolean;
  minor_failure: boolean;
}

export interface ProcessBody {
  application_name: string;
  process_name: string;
  statename: string;
  expected_exit: boolean;
  /** POSIX seconds on the clock of its host; 0 for never. */
  last_event_time: number;
  addresses: string[];
}

export interface HealthBody {
  application_name: string;
  process_name: string;
  address: string;
  statecode: number;
  statename: string;
  reason: string;
}

export interface ExitFacts {
  exit_code: number | null;
  signal: number | null;
  run_time_ms: number | null;
  spawn_error: string;
  restarts: number;
}

export type Facts = ExitFacts & { reason: string };

export interface ProcessStatus {
  body: ProcessBody;
  facts: Facts | null;
  /** Unix time of publication, in ms. A snapshot does not have it. */
  t?: number;
}

export interface ProcessEvent {
  /** Unix time of publication, in ms. */
  t: number;
  source: [address: string, boot: string, number: number];
  body: {
    group: string;
    name: string;
    state: number;
    expected: boolean;
    now: number;
    address: string;
  };
  facts: Facts | null;
}

export interface Gap {
  header: string;
  from: number | null;
  to: number | null;
  source?: [address: string, boot: string];
}

export interface Plan {
  plan_id: string;
  verb: string;
  application_name: string;
  active: string[];
  waiting: string[];
  why: string;
}

export interface Intent {
  kind: string;
  name: string;
  address: string;
  wanted: string;
  by: string;
  why: string;
}

export type Copies = { running: number; expected?: number };
export type HealthStatus = "Healthy" | "Progressing" | "Degraded" | "Down";

export interface ClusterProblem {
  /** The same for as long as the problem lasts, such as "host_down:alpha". */
  id: string;
  /** See docs/health-status.md. New causes may be added. */
  cause: string;
  /** "host:NAME", "process:NAMESPEC", "application:NAME" or "". */
  subject: string;
  title: string;
  reason: string;
  /** Those that are down come first. `address` is the new host of one that has moved. */
  processes: { namespec: string; has_moved: boolean; address: string; reason: string }[];
  /** How many processes were left out. */
  more: number;
  actions: { label: string; command: string; params: Params }[];
}

export interface ClusterSummary {
  address: string;
  agent: boolean;
  stream: string;
  master: string;
  quorum: boolean;
  rules: string;
  plans: Plan[];
  intents: Intent[];
  /** The applications that the rules file defines. */
  managed: string[];
  /** By namespec. A managed process that is not listed has as many copies as it should. */
  copies: Record<string, Copies>;
  application_copies: Record<string, Copies>;
  conflicts: string[];
  fenced: string[];
  absent: string[];
  warnings: string[];
  cluster_health: HealthStatus;
  application_health: Record<string, HealthStatus>;
  /** The worst first. */
  problems: ClusterProblem[];
}

export interface Snapshot {
  supvisors: { statename: string } | null;
  summary: ClusterSummary;
  address: AddressBody[];
  application: ApplicationBody[];
  process: ProcessStatus[];
  health: HealthBody[];
}

export interface Caller {
  name: string;
  role: string;
  version: string;
  /** The required role for each command that this caller may not run. */
  needs: Record<string, string>;
}

export interface Output {
  address: string;
  text: string;
  offset: number;
  file: string;
  more: boolean;
  gap: boolean;
}

export interface Problem {
  fault: string;
  detail: string;
}

export interface Outcome {
  request: string;
  done?: boolean;
  detail?: string;
}

export interface HistoryEntry {
  date_ms: number;
  kind: string;
  who: string;
  what: string;
  why: string;
  failure: boolean;
}

export type AvailabilityPeriod = Record<
  `${"start" | "end" | "healthy" | "progressing" | "degraded" | "down" | "stopped" | "unknown"}_ms`,
  number
>;

export interface Availability {
  /** Absent if all the time was stopped or unknown. */
  percent?: number;
  total: AvailabilityPeriod;
  periods: AvailabilityPeriod[];
}

export interface DryRun {
  steps: { step: number; verb: string; namespec: string; address: string }[];
  down: string[];
  problems: string[];
  notes: string[];
}

export interface HostSample {
  date_ms: number;
  cpu_count: number;
  cpu_percent: number;
  memory_used_bytes: number;
  memory_total_bytes: number;
  load: number[];
  disks: { path: string; used_bytes: number; total_bytes: number }[];
  network_received_bytes_per_s: number;
  network_sent_bytes_per_s: number;
}

export interface ProcessSample {
  date_ms: number;
  cpu_percent: number;
  memory_bytes: number;
}

export interface Rule {
  managed: boolean;
  start_sequence: number;
  process_name?: string;
  required?: boolean;
}

export interface Why {
  addresses: string[];
  managed: boolean;
  rule: Omit<Rule, "managed">;
  wanted: string;
  wanted_why: string;
  arguments: string;
  decided: string;
  places: { address: string; refused: string }[];
  transitions: { date_ms: number; address: string; to: string; why: string }[];
}

export interface ProcessReason {
  namespec: string;
  start_sequence: number;
  required: boolean;
  wait_exit: boolean;
  /** Application names and namespecs. */
  requires: string[];
  state: string;
  reason: string;
  /** The host, process or application that the reason is about, or "". */
  subject: string;
  why: string;
}

export interface HostFacts extends ExitFacts {
  address: string;
  statename: string;
  expected: boolean;
  pid: number;
  event_time_ms: number;
  cause: string;
  health: string;
  health_reason: string;
}

/** The result types of the read-only commands. */
export interface Results {
  apply_rules: { result: { source: string; changes: string[]; warnings: string[] } };
  why: Why;
  why_application: ProcessReason[];
  get_process_facts: HostFacts[];
  get_process_rules: Rule[];
  get_application_rules: Rule;
  get_history: HistoryEntry[];
  get_availability: Availability;
  get_statistics_history: { host: HostSample[]; process: ProcessSample[] };
  [dryRun: `plan_${string}`]: DryRun;
}

export type Params = Record<string, string | number | boolean>;

interface Payloads {
  hello: Caller;
  snapshot: Snapshot;
  summary: ClusterSummary;
  supvisors: { body: { statename: string } };
  address: { t: number; body: AddressBody };
  application: { body: ApplicationBody };
  process: ProcessStatus & { t: number };
  health: { body: HealthBody };
  removed: { application: string; process: string | null };
  event: ProcessEvent;
  gap: Gap;
  output: Output;
  problem: Problem;
  result: unknown;
  error: Problem;
  end: { why: string; detail?: string };
  beat: unknown;
}

export type Message = { [E in keyof Payloads]: { event: E; data: Payloads[E] } }[keyof Payloads];
