// The types of the API. `npm run types` generates their definitions from the OpenAPI document.
import type { components, operations } from "../../../build/openapi";

type Schemas = components["schemas"];

export type AddressBody = Schemas["AddressBody"];
export type ApplicationBody = Schemas["ApplicationBody"];
export type ProcessBody = Schemas["ProcessBody"];
export type HealthBody = Schemas["HealthBody"];
export type Plan = Schemas["PlanBody"];
export type ClusterProblem = Schemas["ClusterProblemBody"];
export type Output = Schemas["OutputBody"];
export type Outcome = Omit<Schemas["OutcomeBody"], "result">;
export type HistoryEntry = Schemas["HistoryEntryBody"];
export type Incident = Schemas["IncidentBody"];
export type Job = Schemas["JobBody"];
export type Availability = Schemas["AvailabilityBody"];
export type DryRun = Schemas["DryRunBody"];
export type HostSample = Schemas["HostStatistics"];
export type ProcessSample = Schemas["ProcessStatistics"];
export type Why = Schemas["WhyBody"];
export type ProcessReason = Schemas["ProcessReasonBody"];
export type HostFacts = Schemas["FactsBody"];
export type Copies = Schemas["CopyCountsBody"];
export type AvailabilityPeriod = Schemas["AvailabilityPeriod"];
export type Session = Schemas["SessionBody"];
export type Rule = Schemas["ApplicationRuleBody" | "ProcessRuleBody"] & { managed: boolean };
export type HealthStatus = Schemas["SummaryBody"]["cluster_health"];
export type Problem = Pick<Schemas["ProblemBody"], "fault" | "detail">;
export type Params = Schemas["ActionBody"]["params"];

type Json<Body> = { content: { "application/json": Body } };
type Given<Part> = [NonNullable<Part>] extends [never] ? unknown : NonNullable<Part>;

export type Command = keyof operations;

/** The parameters of a command. Those of the path, query and body are one object on a WebSocket. */
export type ParamsOf<C extends Command> = {
  [K in Command]: object &
    Given<operations[K]["parameters"]["path"]> &
    Given<operations[K]["parameters"]["query"]> &
    (operations[K] extends { requestBody: Json<infer Body> }
      ? string extends keyof Body
        ? unknown
        : Body
      : unknown);
}[C];

export type Results = {
  [C in Command]: operations[C]["responses"] extends
    | { 200: Json<infer Body> }
    | { 202: Json<infer Body> }
    ? Body
    : unknown;
};

/** The commands that have a certain type of result. */
export type Returning<Result> = { [C in Command]: Results[C] extends Result ? C : never }[Command];

// The messages of the WebSocket, which OpenAPI cannot describe. See docs/http-api.md.

export type ClusterSummary = Schemas["SummaryBody"] & { agent: boolean };
export type ExitFacts = Pick<
  HostFacts,
  "exit_code" | "signal" | "run_time_ms" | "spawn_error" | "restarts"
>;

export type Facts = ExitFacts & { reason: string; cause?: string; previous_address?: string };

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
  /** Unix time in ms. Only a gap in the history has it. */
  t?: number;
  header: string;
  from: number | null;
  to: number | null;
  source?: [address: string, boot: string];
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
