"""The result types of the commands, for OpenAPI and for type checkers.

Actual responses must have exactly these keys.
"""

from __future__ import annotations

from typing import Any, Final, Literal, NotRequired, TypedDict

HealthLevelName = Literal["Healthy", "Progressing", "Degraded", "Down"]


class StateBody(TypedDict):
    """A state as a numeric code and a name. This is also the body of a `supvisors` event."""

    statecode: int
    statename: str


class AddressBody(StateBody):
    """The status of a host, as in an `address` event."""

    address_name: str
    remote_time: int
    local_time: int
    loading: int


class ApplicationBody(StateBody):
    """The status of an application, as in an `application` event."""

    application_name: str
    major_failure: bool
    minor_failure: bool


class ProcessBody(StateBody):
    """The status of a process, as in a `process` event."""

    application_name: str
    process_name: str
    expected_exit: bool
    last_event_time: int
    addresses: list[str]


class HealthBody(StateBody):
    """The health of a process on one host, as in a `health` event."""

    application_name: str
    process_name: str
    address: str
    reason: str


class StrategiesBody(TypedDict):
    """The configured strategies, and the names of all available strategies.

    `conciliation_strategy` is USER if that option is not set.
    """

    auto_fence: bool
    starting_strategy: str
    conciliation_strategy: str
    conciliation_strategy_is_set: bool
    starting_strategies: list[str]
    conciliation_strategies: list[str]


class PlanBody(TypedDict):
    """A plan in progress: a sequence of starts and stops that the master is executing.

    `cause` is the kind of command or event, such as `stop_process`, `drain` or `host_lost`, and
    `address` is the host that it names, or empty. `waits` repeats the readiness checks,
    requirements and self-fencing that `why` lists after the cause.
    """

    plan_id: str
    cause: str
    address: str
    verb: str
    application_name: str
    active: list[str]
    waiting: list[str]
    why: str
    waits: list[str]


class IntentBody(TypedDict):
    """A state that an operator has requested for a process or a host.

    `address` is empty unless the request applies only to the copy of a process on that host.
    """

    kind: str
    name: str
    address: str
    wanted: str
    by: str
    why: str
    date_ms: int


class LeaseBody(TypedDict):
    """The master lease in NATS mode.

    `holder` is empty after the master has resigned. `age_ms` is the time since the last renewal.
    """

    holder: str
    token: int
    age_ms: int


class ClusterBody(TypedDict):
    """The topology, role and connection of the called agent, in the star and NATS topologies.

    `server` is the NATS server that it is connected to, or empty. If the agent is a member,
    `through` is the director that answered on its behalf.
    """

    topology: str
    host: str
    role: str
    server: str
    through: str
    directors: list[str]
    lease: NotRequired[LeaseBody]


class CopyBody(TypedDict):
    """A process on one host. `pid` and `started_ms` are 0 if they are unknown.

    `started_ms` is a POSIX time in ms, on the same clock as `now_ms` of the status.
    """

    address: str
    statename: str
    pid: int
    started_ms: int


class CopyCountsBody(TypedDict):
    """How many copies are RUNNING, and how many are expected, if that is known.

    An application has the sums over its processes. A process without an expected number, such as an
    init job, adds its RUNNING copies to both. An application without rules has no `expected`.
    """

    running: int
    expected: NotRequired[int]


class CopiesBody(CopyCountsBody):
    """The copies of a process.

    `hosts` lists the copies that are starting, running or stopping, unless there are more than 5.
    """

    hosts: list[CopyBody]


class AffectedProcessBody(TypedDict):
    """A process that a problem affects. `address` is its new host if it has moved."""

    namespec: str
    has_moved: bool
    is_moving: bool
    address: str
    reason: str


class ActionBody(TypedDict):
    """A command that would help with a problem, and its parameters by name."""

    label: str
    command: str
    params: dict[str, str | int | bool]


class _ProblemPart(TypedDict, total=False):
    problem: str


class WarningBody(_ProblemPart):
    """Identifies the text at the same position in `warnings`.

    `id`, `code` and `subject` are as in a problem. `problem` is the ID of the problem that includes
    the warning, unless that has the cause `other`.
    """

    id: str
    code: str
    subject: str


class ClusterProblemBody(TypedDict):
    """The warnings that have one cause, such as a host that is down and its processes.

    `id` stays the same while the problem lasts. `subject` is `host:NAME`, `process:NAMESPEC`,
    `application:NAME` or empty. `more` is the number of processes that are not listed. `code` and
    `hint` are those of the warning that explains the others. `applications` names all that have a
    process which still suffers from the problem, even if that process is not listed. `caused_by`
    is the ID of an earlier problem that explains this one, and is absent if there is none.
    """

    id: str
    cause: str
    code: str
    subject: str
    title: str
    reason: str
    hint: str
    processes: list[AffectedProcessBody]
    more: int
    applications: list[str]
    actions: list[ActionBody]
    caused_by: NotRequired[str]


class SuspensionBody(TypedDict):
    """A process that the host `address` has kept suspended since `since_ms`. `why` is the cause.

    Its state remains RUNNING or STARTING, although it does no work.
    """

    namespec: str
    address: str
    since_ms: int
    why: str


class AssessmentBody(TypedDict):
    """The health statuses, and the problems that explain them. `suspensions` may be absent."""

    cluster_health: HealthLevelName
    application_health: dict[str, HealthLevelName]
    problems: list[ClusterProblemBody]
    warning_details: list[WarningBody]
    suspensions: NotRequired[list[SuspensionBody]]


class JobBody(TypedDict):
    """A scheduled job. `why` is a summary for people.

    `result` is that of its last run, which ended at `ended_ms`: `succeeded`, `failed`, `stopped`,
    `interrupted`, or empty. `failed` is true from a failed run until one succeeds. `next_ms` is 0
    while the job is suspended. `skipped` counts the due times that had no run.
    """

    namespec: str
    result: str
    failed: bool
    ended_ms: int
    next_ms: int
    skipped: int
    why: str


class UnreadyHostBody(TypedDict):
    """A host that is not a ready standby. `text` is a phrase that follows its name.

    `reason` is unfit, outdated, no_quorum, down, drained, full, apart, lacks_programs or excluded.
    Later versions may add reasons.
    """

    address: str
    reason: str
    text: str


class StandbysBody(TypedDict):
    """The hosts that could take over an application now, and the others.

    Each list has at most 20 hosts, and its count includes those that it omits.
    """

    ready: list[str]
    ready_count: int
    others: list[UnreadyHostBody]
    other_count: int


class StandbysPart(TypedDict, total=False):
    """The standbys of the applications with `failover` that should run, if there are any."""

    standbys: dict[str, StandbysBody]


class ExaminationBody(TypedDict):
    """Whether a host has examined its programs, and has reported the result."""

    is_finished: bool


class DeploymentStatusBody(TypedDict):
    """The progress or the result of a deployment. `DeploymentBody` describes the keys.

    `has_warning` means that one of the `warnings` repeats its `summary`.
    """

    number: int
    state: str
    has_ended: bool
    summary: str
    groups: list[str]
    ended_at: int
    has_warning: bool


class DeploymentsPart(TypedDict, total=False):
    """The deployments that are running or have a warning, and the latest one for ten minutes."""

    deployments: list[DeploymentStatusBody]


class OverviewBody(AssessmentBody, StandbysPart, DeploymentsPart):
    """The keys that the status and the summary share."""

    master: str
    plans: list[PlanBody]
    intents: list[IntentBody]
    jobs: list[JobBody]
    absent: list[str]
    warnings: list[str]


class TopologyBody(TypedDict, total=False):
    """The part of the status that a mesh does not have."""

    cluster: ClusterBody


class StatusBody(OverviewBody, TopologyBody):
    """A consistent snapshot of the whole cluster.

    `absent` lists the hosts that are switched off, `rules` has the digest of each RUNNING host's
    rules, and `notes` has information that needs no action.
    """

    supvisors: StateBody
    addresses: list[AddressBody]
    applications: list[ApplicationBody]
    processes: list[ProcessBody]
    health: list[HealthBody]
    rules: dict[str, str]
    notes: list[str]
    application_copies: dict[str, CopyCountsBody]
    copies: dict[str, CopiesBody]
    now_ms: int


class SummaryBody(OverviewBody):
    """The master, quorum, ongoing work, conflicts and warnings, which events do not cover.

    `stream` identifies the event publisher. `managed` lists the applications that the rules file
    defines. `copies` leaves out the processes that have as many copies as they should.
    `floating_addresses` has the IP address of each process that `floating_address` has added.
    """

    address: str
    stream: str
    rules: str
    quorum: bool
    managed: list[str]
    application_copies: dict[str, CopyCountsBody]
    copies: dict[str, CopyCountsBody]
    conflicts: list[str]
    fenced: list[str]
    floating_addresses: dict[str, str]


class AvailabilityPeriod(TypedDict):
    """How long an application had each health status between two POSIX times.

    `stopped_ms` is the time in which it was stopped on purpose; `unknown_ms` is time without data.
    """

    start_ms: int
    end_ms: int
    healthy_ms: int
    progressing_ms: int
    degraded_ms: int
    down_ms: int
    stopped_ms: int
    unknown_ms: int


class AvailabilityBody(TypedDict):
    """The last 24 hours of an application, in total and in periods of 30 minutes, oldest first.

    `percent` is the part of the time that was not Down, without the stopped and unknown time. It is
    absent if no other time remains.
    """

    application_name: str
    percent: NotRequired[float]
    total: AvailabilityPeriod
    periods: list[AvailabilityPeriod]


class HistoryEntryBody(TypedDict):
    """One history entry about a host, election, plan, conflict, command, update or crash.

    `failure` is true if the entry reports a failure, such as a lost host or a conflict.
    `code` names the event, such as `host_lost`.
    An entry of the kind `crash` stands for `count` crashes on the host `address`, from `first_ms`
    to `date_ms`. A further crash replaces it with an entry that has the same `first_ms`.
    Other entries may have a new `state`, the code of a `cause`, and the `address` of the host
    concerned. Their `first_ms` is that host's last heartbeat, when an outage was detected, or when
    an update began or ended.
    """

    date_ms: int
    kind: str
    code: str
    who: str
    what: str
    why: str
    failure: bool
    address: str
    count: int
    first_ms: int
    state: str
    cause: str


class IncidentBody(TypedDict):
    """One cause with its effects. `who` and `what` form a sentence, and `why` adds to it.

    `kind` is loss, shutdown, drain, return, self_fence, crash, command or update. Notable entries
    that belong to no incident have the kind other. `names` has the hosts and programs involved.
    `entries` identifies each entry by values that are joined with spaces: an event by its source,
    a crash by `first_ms`, `who` and `address`, and any other by `date_ms`, `who`, `what` and `why`.
    """

    id: str
    date_ms: int
    kind: str
    who: str
    what: str
    why: str
    failure: bool
    names: list[str]
    entries: list[str]


#: The `restart_limit` of a rule that has none, and `move_after = never`. XML-RPC has no null value.
NO_LIMIT: Final = -1


class _RuleBody(TypedDict):
    start_sequence: int
    stop_sequence: int
    starting_failure_strategy: str
    running_failure_strategy: str
    restart_limit: int
    self_fence: int
    requires: list[str]


class ApplicationRuleBody(_RuleBody):
    """The rules of an application. The keys are the element names of the rules file.

    `restart_limit` is -1 if there is no limit. `failover` is empty if it is not set. `move_after`
    is in seconds, and -1 for `never`.
    """

    starting_strategy: str
    distribution: str
    addresses: list[str]
    operational_status: str
    failover: str
    move_after: int


class ProcessRuleBody(_RuleBody):
    """The rules of a process. The keys are the element names of the rules file.

    `readiness` and `liveness` have the attributes of those elements. They and `memory_limit` are
    empty if the process has no such check. `restart_limit` is -1 if there is no limit. `suspends`
    is true for the `self_fence` `suspend`, and `self_fence` is then 0.
    """

    addresses: list[str]
    instances: str
    required: bool
    wait_exit: bool
    expected_loading: int
    extra_args: str
    readiness: dict[str, str | int | bool]
    liveness: dict[str, str | int | bool]
    memory_limit: str
    apart: str
    schedule: str
    timezone: str
    suspends: bool


class NamedApplicationRule(ApplicationRuleBody):
    """The name and the rules of an application. `source` is their file and line, or empty."""

    application_name: str
    managed: bool
    source: str


class NamedProcessRule(ProcessRuleBody):
    """The name and the rules of a process."""

    application_name: str
    process_name: str
    managed: bool


class PlaceBody(TypedDict):
    """A candidate host for a process. `refused` is why it cannot start there, or empty."""

    address: str
    refused: str


TransitionBody = TypedDict(
    "TransitionBody",
    {"date_ms": int, "address": str, "from": str, "to": str, "why": str, "details": str},
)


class SlotBody(TypedDict):
    """The state of one instance of a program, with the reason for that state.

    `replica` is the instance's host if the program runs on several. `why` is the fact that decides
    the state, and `details` names the option behind it. `hint` is what an operator can do. Both may
    be empty. `unmet` has the entries of its `requires` that are down.
    """

    replica: str
    state: str
    reason: str
    why: str
    details: str
    hint: str
    unmet: list[str]


class ProgramCountBody(TypedDict):
    """How many of the `numprocs` processes of a managed `GROUP:PROGRAM` may run."""

    program: str
    count: int
    numprocs: int


class WhyBody(StateBody):
    """The reasons for the state of a process. `arguments` is empty for the role `watch`."""

    namespec: str
    expected_exit: bool
    addresses: list[str]
    managed: bool
    rule: ProcessRuleBody
    application_rule: ApplicationRuleBody
    wanted: str
    wanted_by: str
    wanted_why: str
    arguments: str
    decided: str
    slots: list[SlotBody]
    places: list[PlaceBody]
    restarts: int
    transitions: list[TransitionBody]
    scale: NotRequired[ProgramCountBody]


class ProcessReasonBody(TypedDict):
    """The dependencies of one process of an application, and the reason for its state.

    `requires` holds application names and namespecs. `state`, `reason` and `why` are those of the
    process's `SlotBody` that most needs attention, and may be empty for an unmanaged process.
    `subject` is the host, process or application that the reason is about, or empty.
    """

    namespec: str
    start_sequence: int
    required: bool
    wait_exit: bool
    requires: list[str]
    state: str
    reason: str
    subject: str
    why: str


class FactsBody(StateBody):
    """The state and the last exit of one process on one host.

    `cause` explains the state in a sentence, and `cause_details` names the request and the
    strategy. `cause_code` and `previous_address` are as in the `facts` of an event.
    """

    application_name: str
    process_name: str
    address: str
    expected: bool
    pid: int
    event_time_ms: int
    exit_code: int | None
    signal: int | None
    run_time_ms: int | None
    spawn_error: str
    restarts: int
    cause: str
    cause_code: str
    cause_details: str
    previous_address: str
    decided: str
    health: str
    health_reason: str
    wanted: str


class ControlBody(TypedDict):
    """The outcome of a start, stop or restart that has succeeded.

    `changed` is false if the programs were in the requested state already. `notes` are further
    messages for the operator, for example that the command could not be saved yet.
    """

    changed: bool
    message: str
    notes: list[str]


class PlannedCommandBody(TypedDict):
    """A start or stop that the master would request. Those with the same `step` run together."""

    step: int
    verb: str
    namespec: str
    address: str


class RisksPart(TypedDict, total=False):
    """The parts of `DryRunBody` that warn the operator, if there is a reason to."""

    risks: list[str]
    warnings: list[str]


class DryRunBody(RisksPart, StandbysPart):
    """The result of a dry run. `down` lists running processes that would no longer run anywhere.

    `risks` describes the starts on outdated or unfit hosts. For a drain or a loss, `standbys` has
    those of the host's applications, and `warnings` names the applications that would fence
    themselves without the host. For a stop, `warnings` names the running processes that require
    the stopped ones. For a loss, `reduced` lists the processes that would lose their
    copy there and keep the others. All four are omitted if they would be empty.
    """

    reduced: NotRequired[list[str]]
    steps: list[PlannedCommandBody]
    down: list[str]
    problems: list[str]
    notes: list[str]


class DependenciesBody(TypedDict):
    """How some programs or applications depend on each other.

    `steps` has their names in start order. Those of one step can start together. `required_by`
    lists the other running processes that require any of them.
    """

    steps: list[list[str]]
    required_by: list[str]


class OutputBody(TypedDict):
    """Part of a log. Pass `offset` and `file` to the next call to continue reading.

    `more` is true if further output is already available. `gap` is true if output before this part
    may be missing, because the log was cleared or rotated away, or the process moved.
    """

    address: str
    text: str
    offset: int
    file: str
    more: bool
    gap: bool


class DiskBody(TypedDict):
    """A mounted file system."""

    path: str
    used_bytes: int
    total_bytes: int


class HostStatistics(TypedDict):
    """The resource usage of one host.

    `cpu_percent` is relative to all processors together. `load` has the load averages over 1, 5 and
    15 minutes. Under a cgroup limit, the CPU or memory figures describe that cgroup. `unavailable`
    lists the keys whose figure could not be read and is therefore 0.
    """

    date_ms: int
    cpu_count: int
    cpu_percent: float
    memory_used_bytes: int
    memory_total_bytes: int
    load: list[float]
    disks: list[DiskBody]
    disk_read_bytes_per_s: int
    disk_written_bytes_per_s: int
    network_received_bytes_per_s: int
    network_sent_bytes_per_s: int
    unavailable: list[str]


class ProcessStatistics(TypedDict):
    """The resource usage of one process and all its descendants.

    `cpu_percent` is relative to one processor. `cpu_s` is the processor time since the start.
    `memory_bytes` is the proportional set size (PSS), which counts shared pages once.
    """

    date_ms: int
    namespec: str
    pid: int
    children: int
    cpu_percent: float
    cpu_s: float
    memory_bytes: int


class StatisticsHistoryBody(TypedDict):
    """The samples of the last ten minutes, oldest first."""

    host: list[HostStatistics]
    process: list[ProcessStatistics]


class VersionsBody(TypedDict):
    """The software versions on a host. An unknown version is empty.

    `package` and `supervisor_package` are the installed versions; the others are running. `restart`
    names the process to restart in order to run the installed versions: `supervisord`, `agent`, or
    empty if none.
    """

    package: str
    agent: str
    plugin: str
    supervisor_package: str
    supervisord: str
    python: str
    restart: str


class FindingBody(TypedDict):
    """One result of `supvisors check`. `severity` is `fault` (an error), `warning` or `info`."""

    severity: str
    text: str


class CheckBody(TypedDict):
    """The result of `supvisors check` on a host. `ok` is false if it found an error.

    `start_errors` has the errors with which supervisord or its agent would not start again. A host
    with version 3.0.0b3 omits it.
    """

    file: str
    ok: bool
    findings: list[FindingBody]
    start_errors: NotRequired[list[str]]


class RulesBody(TypedDict):
    """New rules, the file that is their `source`, and how they differ from the previous ones.

    `hosts` is empty for a dry run. Otherwise each host is `applied`, `pending` (it has not
    confirmed the rules yet) or `away` (it is not RUNNING, and gets them when it returns).
    `moves` describes, for people, what moves each application that has `failover`.
    """

    source: str
    digest: str
    previous_digest: str
    changes: list[str]
    moves: list[str]
    warnings: list[str]
    hosts: dict[str, str]


class RestoreBody(TypedDict):
    """The changes made by restoring a backup, and the parts of the backup that were skipped.

    While `waiting_for` names hosts that have not reported, only the list of hosts, the fences and
    the absences are restored. Repeat the call when these hosts are RUNNING or marked as absent.
    """

    taken_ms: int
    changes: list[str]
    skipped: list[str]
    waiting_for: list[str]


class RereadBody(TypedDict):
    """The process groups that a configuration update would add, change or remove.

    `restarts`, `stops` and `new` name the processes that it would restart, stop and add. `rechecks`
    get other health checks without a restart. `failing` are the processes of these groups that do
    not work now, or have just left this host after a crash.
    `notes` lists changes that need a manual step. `rules` has the host's rule
    options, `definitions` the old and the new digest of each changed group, and `digest` that of
    all files. `within` is the longest `within` of the checks in these groups' sections, or 0.
    `defects` names the replaced and added processes whose new definition would probably fail to
    start, each with the reason: `executable`, `directory`, `user`, `log`, `environment` or
    `timeout`. `defect_details` describes them. `new_paths` has, by group, the paths that its
    commands gain and that exist. `rotated` has, by group, the sections whose environment file has
    new values. `environments` has a digest of each such file, whose key serves for one call.
    `autostarts` are those of `new` that have `autostart`, and `dropped` the processes that the
    files no longer define. `one_shots` are all in the files whose options suggest that they exit.
    `changed_options` has, by program and option, a phrase such as `releases/1 -> releases/2`. It
    shows values as they are written, and omits the parts that may hold a secret.
    `awaits` are the scheduled jobs whose present runs it would wait for.
    `edited_out` are those of `removed` whose files still exist. In the preview of a deployment,
    `answered` has by process each new floating address for which another machine answers.
    """

    added: list[str]
    changed: list[str]
    removed: list[str]
    restarts: list[str]
    stops: list[str]
    new: list[str]
    autostarts: list[str]
    dropped: list[str]
    one_shots: list[str]
    rechecks: list[str]
    failing: list[str]
    rules: str
    notes: list[str]
    definitions: dict[str, list[str]]
    digest: str
    within: int
    defects: dict[str, str]
    changed_options: dict[str, dict[str, str]]
    awaits: NotRequired[list[str]]
    edited_out: NotRequired[list[str]]
    answered: NotRequired[dict[str, str]]
    defect_details: NotRequired[dict[str, str]]
    new_paths: NotRequired[dict[str, list[str]]]
    rotated: NotRequired[dict[str, list[str]]]
    environments: NotRequired[dict[str, dict[str, str]]]


class PreviewBody(TypedDict):
    """What a deployment would change.

    `hosts`, `problems` and `skipped` have, by host, its changes, why it has reported none, or why
    it was not asked. `rules` describes the changes of the rules. `digest` identifies all files.
    `running` is the number of a deployment that has not ended, or 0. `relation` is then `attaches`
    if that one has the same files, `replaces` if it has failed or is waiting, and `conflicts` if it
    is making progress. Otherwise it is `follows`. `refusals` has the reasons for which the
    deployment would not begin, such as a working program that could not start again.
    """

    hosts: dict[str, RereadBody]
    problems: dict[str, str]
    skipped: dict[str, str]
    rules: list[str]
    refusals: list[str]
    digest: str
    running: int
    relation: str


class StepBody(TypedDict):
    """One host's part in a deployment.

    `state` is `unchanged`, `pending`, `loading`, `starting`, `testing`, `passed`, `confirmed`,
    `failed`, `reverting`, `reverted`, `irreversible` or `skipped`. `detail` is what the host waits
    for, why it was skipped, or what has failed after it was reverted. `failure` is why the release
    has failed there.
    """

    address_name: str
    state: str
    detail: str
    failure: str


class DeploymentBody(TypedDict):
    """The record of a deployment.

    `state` is `running`, `confirming` or `reverting`, and once it `has_ended`, `succeeded`,
    `reverted`, `failed` (without a reversal) or `replaced`. `summary` is a sentence for operators.
    The times are in POSIX seconds; `ended_at` is 0 before the end. `overdue` means that `timeout`
    has expired during a stop or an init job. `reason` is why it has failed, and `failed_on` on
    which host, if one is at fault. After a success, `untested` names the changed programs that have
    run nowhere, `unchecked` those with a check that could not be attempted, and `still_failing`
    those that have worked neither before nor after it.
    """

    number: int
    state: str
    has_ended: bool
    summary: str
    groups: list[str]
    operator: str
    issued_at: str
    began_at: int
    ended_at: int
    at_a_time: int
    timeout: int
    healthy_time: int
    revert: bool
    waiting_for: str
    overdue: bool
    reason: str
    failed_on: str
    cancelled: bool
    untested: list[str]
    unchecked: list[str]
    still_failing: list[str]
    hosts: list[StepBody]


class RemovalBody(TypedDict):
    """A preview of removing one host from the cluster.

    A host is `dead` if it was lost or shut down. It has not responded for at least `silent_s`
    seconds. `unconfirmed` lists the managed programs that were running on it when it was lost.
    `problem` is why it cannot be removed, or empty.
    """

    address_name: str
    dead: bool
    silent_s: int
    unconfirmed: list[str]
    problem: str


class HookBody(TypedDict):
    """A notification hook and its delivery counts.

    `problem` is its configuration error or its last delivery failure, or empty.
    """

    name: str
    on: list[str]
    target: str
    waiting: int
    sent: int
    failed: int
    dropped: int
    problem: str


class _AcceptedRequest(TypedDict):
    request: str


class OutcomeBody(_AcceptedRequest, total=False):
    """The response to a POST. `request` identifies the request in the history and in logs.

    `done` is missing if the work has only been started, and false if a start or a stop failed.
    `result` is present for commands that return an object.
    `saved` is false when the command was applied but is not on disk yet, and missing otherwise.
    """

    done: bool
    saved: bool
    fault: str
    detail: str
    result: dict[str, Any]
