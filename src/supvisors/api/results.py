"""The shapes of the results of commands, for OpenAPI and for type checkers.

Must not touch: how a result is made.
Invariants: real answers have exactly these keys.
Tests: tests/web/test_roles.py.
"""

from __future__ import annotations

from typing import Any, NotRequired, TypedDict


class StateBody(TypedDict):
    """A state by code and name; alone, it is the body of `supvisors`."""

    statecode: int
    statename: str


class AddressBody(StateBody):
    """The body of `address` in the event interface."""

    address_name: str
    remote_time: int
    local_time: int
    loading: int


class ApplicationBody(StateBody):
    """The body of `application` in the event interface."""

    application_name: str
    major_failure: bool
    minor_failure: bool


class ProcessBody(StateBody):
    """The body of `process` in the event interface."""

    application_name: str
    process_name: str
    expected_exit: bool
    last_event_time: int
    addresses: list[str]


class StrategiesBody(TypedDict):
    """The strategies in force, and all that there are."""

    auto_fence: bool
    starting_strategy: str
    conciliation_strategy: str
    starting_strategies: list[str]
    conciliation_strategies: list[str]


class PlanBody(TypedDict):
    """A plan under way."""

    plan_id: str
    verb: str
    application_name: str
    active: list[str]
    waiting: list[str]
    why: str


class IntentBody(TypedDict):
    """The wish of an operator about a process or an address."""

    kind: str
    name: str
    wanted: str
    by: str
    why: str
    date_ms: int


class LeaseBody(TypedDict):
    """The lease of a hub. `holder` is empty after a resignation; `age_ms` is its last renewal's."""

    holder: str
    token: int
    age_ms: int


class ClusterBody(TypedDict):
    """The place of the asked agent in a star or on a hub.

    `server` is empty without one. `through` names the director that has answered for a member.
    """

    topology: str
    role: str
    server: str
    through: str
    lease: NotRequired[LeaseBody]


class StatusBody(TypedDict):
    """The whole site at one instant."""

    supvisors: StateBody
    master: str
    addresses: list[AddressBody]
    applications: list[ApplicationBody]
    processes: list[ProcessBody]
    plans: list[PlanBody]
    intents: list[IntentBody]
    absent: list[str]
    rules: dict[str, str]
    notes: list[str]
    warnings: list[str]
    cluster: NotRequired[ClusterBody]


class BoardBody(TypedDict):
    """The state that events do not tell. `stream` is the identity of this agent's publisher."""

    address: str
    stream: str
    rules: str
    master: str
    quorum: bool
    plans: list[PlanBody]
    intents: list[IntentBody]
    conflicts: list[str]
    fenced: list[str]
    absent: list[str]
    warnings: list[str]


class HappeningBody(TypedDict):
    """One line of the history of hosts, masters, plans, conflicts and orders."""

    date_ms: int
    kind: str
    who: str
    what: str
    why: str


class _RuleBody(TypedDict):
    start_sequence: int
    stop_sequence: int
    starting_failure_strategy: str
    running_failure_strategy: str


class ApplicationRuleBody(_RuleBody):
    """The rule of an application, by the elements of the rules file."""

    starting_strategy: str


class ProcessRuleBody(_RuleBody):
    """The rule of a process, by the elements of the rules file."""

    addresses: list[str]
    instances: str
    required: bool
    wait_exit: bool
    expected_loading: int
    extra_args: str


class NamedApplicationRule(ApplicationRuleBody):
    """An application with its rule."""

    application_name: str
    managed: bool


class NamedProcessRule(ProcessRuleBody):
    """A process with its rule."""

    application_name: str
    process_name: str
    managed: bool


class PlaceBody(TypedDict):
    """An address, and why a process cannot start there; `refused` is empty when it can."""

    address: str
    refused: str


TransitionBody = TypedDict(
    "TransitionBody", {"date_ms": int, "address": str, "from": str, "to": str, "why": str}
)


class WhyBody(StateBody):
    """The reasons for the state of a process. The role `watch` does not see `arguments`."""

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
    places: list[PlaceBody]
    restarts: int
    transitions: list[TransitionBody]


class FactsBody(StateBody):
    """The report of one address on one process."""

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
    decided: str
    wanted: str


class OrderBody(TypedDict):
    """An order that the master would give. Orders of one `step` go out together."""

    step: int
    verb: str
    namespec: str
    address: str


class DryRunBody(TypedDict):
    """The outcome of a dry run. `down` names processes that run now, and would run nowhere."""

    orders: list[OrderBody]
    down: list[str]
    problems: list[str]
    notes: list[str]


class OutputBody(TypedDict):
    """A piece of a log. The next call passes `offset` and `file` back.

    `more` says that the next piece is there already. `gap` says that output before this piece may
    be missing: the log was cleared or rotated away, or the process moved.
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
    """The use of one host. `cpu_percent` is of all processors; `load` is of 1, 5 and 15 minutes.

    Under a cgroup limit, the CPU or memory figures describe that cgroup. `unavailable` lists the
    keys whose figure could not be read and is therefore 0.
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
    """The use of one process with all its descendants. `cpu_percent` is of one processor.

    `memory_bytes` is the proportional set size (PSS), which counts shared pages once.
    """

    date_ms: int
    namespec: str
    pid: int
    children: int
    cpu_percent: float
    memory_bytes: int


class StatisticsHistoryBody(TypedDict):
    """The samples of the last ten minutes, the oldest first."""

    host: list[HostStatistics]
    process: list[ProcessStatistics]


class VersionsBody(TypedDict):
    """The versions of a host, empty where unknown. The two packages are those on its disk.

    `restart` is `supervisord`, `agent`, or empty when all that runs is what is installed.
    """

    package: str
    agent: str
    plugin: str
    supervisor_package: str
    supervisord: str
    python: str
    restart: str


class FindingBody(TypedDict):
    """A line of `supvisors check`; `severity` is `fault`, `warning` or `info`."""

    severity: str
    text: str


class CheckBody(TypedDict):
    """What `supvisors check` finds on a host; `ok` is false with a fault."""

    file: str
    ok: bool
    findings: list[FindingBody]


class RereadBody(TypedDict):
    """The groups that an update would touch. `notes` tell what it leaves to the operator."""

    added: list[str]
    changed: list[str]
    removed: list[str]
    notes: list[str]
    digest: str


class GroupHealthBody(TypedDict):
    """The health of one group on one host.

    `healthy_s` is the shortest time for which one of its processes has been RUNNING without a
    failure, or -1 if none is. `starting` describes the processes that are starting or recovering
    from a failure, and `failed` those that stay down after one. `crashes` counts the exits with an
    unexpected status since the group was added, and `last_crash` describes one of them.
    """

    name: str
    healthy_s: float
    starting: list[str]
    failed: list[str]
    crashes: int
    last_crash: str


class UpdateBody(TypedDict):
    """The last update of a supervisord; `digest` is empty without one.

    `done` and `waiting` are groups, and a `problem` has ended it. `starting` and `failed` tell of
    the processes of the groups that are done. `groups` has every group of the host with a process
    that runs or has failed, whether or not the update changed it.
    """

    digest: str
    done: list[str]
    waiting: list[str]
    problem: str
    starting: list[str]
    failed: list[str]
    groups: list[GroupHealthBody]


class HookBody(TypedDict):
    """A hook with its counts. `problem` is its mistake or its last failure, else empty."""

    name: str
    on: list[str]
    target: str
    waiting: int
    sent: int
    failed: int
    dropped: int
    problem: str


class _Order(TypedDict):
    request: str


class OutcomeBody(_Order, total=False):
    """The answer to a POST. Causes and logs name the `request`.

    `done` is missing when the work has only begun. It is false when a start or a stop failed.
    `result` is that of a command which returns a struct.
    `saved` is false when the command was applied but is not on disk yet, and missing otherwise.
    """

    done: bool
    saved: bool
    fault: str
    detail: str
    result: dict[str, Any]
