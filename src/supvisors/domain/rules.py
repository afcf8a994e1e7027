"""The rules of applications and programs, and the values of their options."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from supvisors.domain.immutable import replace
from supvisors.domain.model import NO_INDEX
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import ProgramKind, StartMode


class StartingStrategy(StrEnum):
    """How an address is chosen for a start (semantics, section 7).

    The code of a strategy is its position in this class, counted from 0.
    """

    CONFIG = "CONFIG"
    LESS_LOADED = "LESS_LOADED"
    MOST_LOADED = "MOST_LOADED"
    #: The address where the operator gave the command.
    LOCAL = "LOCAL"
    #: A node is the set of addresses with the same host string.
    LESS_LOADED_NODE = "LESS_LOADED_NODE"
    MOST_LOADED_NODE = "MOST_LOADED_NODE"


class StartingFailureStrategy(StrEnum):
    """The reaction to a required process that fails in a start (semantics, section 7)."""

    ABORT = "ABORT"
    STOP = "STOP"
    CONTINUE = "CONTINUE"


class RunningFailureStrategy(StrEnum):
    """The reaction to a process that crashed or whose host is lost (semantics, section 7)."""

    CONTINUE = "CONTINUE"
    RESTART_PROCESS = "RESTART_PROCESS"
    STOP_APPLICATION = "STOP_APPLICATION"
    RESTART_APPLICATION = "RESTART_APPLICATION"
    #: A crash shuts down or restarts the whole cluster. The loss of a host does not.
    SHUTDOWN = "SHUTDOWN"
    RESTART = "RESTART"


class ConciliationStrategy(StrEnum):
    """The reaction to a process that runs on too many hosts (semantics, section 8).

    The code of a strategy is its position in this class, counted from 0 as in classic Supvisors.
    """

    SENICIDE = "SENICIDE"
    INFANTICIDE = "INFANTICIDE"
    USER = "USER"
    STOP = "STOP"
    RESTART = "RESTART"
    RUNNING_FAILURE = "RUNNING_FAILURE"


class ExtraArgs(StrEnum):
    """The hosts that may add arguments to the command line of a program."""

    #: Any caller that may start the program.
    ALL = "all"
    #: Operators on the host where it runs.
    LOCAL = "local"
    NONE = "none"


#: The `addresses` of a rule, with aliases expanded and without duplicates. It is `ALL_ADDRESSES`,
#: or a list of host names and labels (`@NAME`) that can begin with one of the `SELECTORS`.
Addresses = tuple[str, ...]
ALL_ADDRESSES: Final[Addresses] = ("*",)
#: Both select one host by an index, from the rest of the list or else from all hosts. Past the end
#: of the list, `#` begins again with the first host, and `@` selects none.
WRAPPING_SELECTOR: Final = "#"
SELECTORS: Final = (WRAPPING_SELECTOR, "@")
LABEL_PREFIX: Final = "@"
#: The limits for the labels of one host, which are part of each of its heartbeats.
LABELS_MAX: Final = 32
LABEL_LENGTH_MAX: Final = 64


def is_label(entry: str) -> bool:
    """Return whether an entry of `Addresses` is a label."""
    return entry.startswith(LABEL_PREFIX) and entry not in SELECTORS


class Distribution(StrEnum):
    """Over how many hosts the processes of an application may be spread."""

    ALL_INSTANCES = "ALL_INSTANCES"
    #: All processes run on one address.
    SINGLE_INSTANCE = "SINGLE_INSTANCE"
    #: All processes run on one node, which is the set of addresses with the same host string.
    SINGLE_NODE = "SINGLE_NODE"


class Failover(StrEnum):
    """Where the processes of a highly available application run."""

    TOGETHER = "together"
    SPREAD = "spread"


#: The default time that a program with a readiness or liveness check has for its start.
START_ALLOWANCE_S: Final = 60
#: The default of `move_after` under `failover`.
MOVE_AFTER_S: Final = 300
#: Exceeds every value in a stop order. Unlike infinity, it is valid in JSON.
_ORDER_MAX: Final = 2**62


class CheckKind(StrEnum):
    """The type of a health check. Each value is the name of an attribute in the rules file."""

    TCP = "tcp"
    HTTP = "http"
    EXEC = "exec"
    LOG = "log"
    NOTIFY = "notify"
    WATCHDOG = "watchdog"


@dataclass(frozen=True, slots=True)
class Check:
    """A readiness or liveness check of a process.

    Attributes:
        target: `HOST:PORT` for TCP, the URL for HTTP, the name of a `[supvisors_check:NAME]`
            section for EXEC, the text for LOG, and otherwise ''. For TCP and HTTP it can contain
            `%(process_num)d` and `%(host)s`, and is a valid format string for the `%` operator.
        period_s: the time from the end of one attempt to the next. For WATCHDOG, the interval at
            which the process must send `WATCHDOG=1`.
        timeout_s: an attempt fails after this time.
        within_s: for readiness, the time from the spawn until the process is LATE. For liveness,
            the start allowance, or 0 if the rule does not set one.
        failures: for liveness, the number of consecutive failed attempts that make it fail.
        headers: for HTTP, the names and values of request headers. Never publish the values.
    """

    kind: CheckKind
    target: str = ""
    period_s: int = 1
    timeout_s: int = 5
    within_s: int = START_ALLOWANCE_S
    failures: int = 3
    headers: tuple[tuple[str, str], ...] = ()


@dataclass(frozen=True, slots=True)
class ApplicationRule:
    """The rule of an application. The defaults apply to an application without a rule.

    Attributes:
        start_sequence: its position in the automatic start order; 0 or less for no automatic start.
        stop_sequence: its position in the stop order; None to use `start_sequence`.
        starting_strategy: how hosts are chosen; None to use the option of the same name.
        starting_failure_strategy, running_failure_strategy, self_fence, restart_limit: the defaults
            for its processes.
        distribution: unless it is ALL_INSTANCES, the application is *colocated*. The parser then
            copies the application's `addresses` into the rule of each of its processes.
        operational_status: a formula that defines when the application is operational, or ''.
        addresses: the hosts on which a colocated application may run.
        requires: the entries that the parser has added to the rule of each of its processes.
        failover: the parser has applied its defaults to this rule and to those of the processes.
        move_after: for how many seconds a program must keep failing on a host before it leaves it;
            None for never.
        is_wait_explicit: it has `failover`, and `move_after` is written.
    """

    start_sequence: int = 0
    stop_sequence: int | None = None
    starting_strategy: StartingStrategy | None = None
    starting_failure_strategy: StartingFailureStrategy = StartingFailureStrategy.ABORT
    running_failure_strategy: RunningFailureStrategy = RunningFailureStrategy.CONTINUE
    self_fence: int = 0
    distribution: Distribution = Distribution.ALL_INSTANCES
    operational_status: str = ""
    addresses: Addresses = ALL_ADDRESSES
    requires: tuple[str, ...] = ()
    restart_limit: int | None = None
    failover: Failover | None = None
    move_after: int | None = 0
    is_wait_explicit: bool = False

    @property
    def stop_rank(self) -> int:
        """The effective stop sequence, which defaults to the start sequence."""
        return self.start_sequence if self.stop_sequence is None else self.stop_sequence

    @property
    def is_colocated(self) -> bool:
        """Whether all its processes must run on one host or one node."""
        return self.distribution is not Distribution.ALL_INSTANCES

    @property
    def is_spread(self) -> bool:
        """Whether it has `failover`, and its processes move independently."""
        return self.failover is not None and not self.is_colocated


@dataclass(frozen=True, slots=True)
class ProcessRule:
    """The rule of a process. The defaults apply to a process without a rule.

    Attributes:
        required: a failure of this process is a major failure of its application.
        start_sequence: its position in the automatic start order; 0 or less for no automatic start.
        expected_loading: the load that it puts on its host, in percent.
        single: more than one running copy is a conflict (`instances = one`).
        addresses: the hosts on which it may run, in order of preference; see `allowed_hosts`.
        stop_sequence: its position in the stop order; None to use `start_sequence`.
        wait_exit: its start is complete only when it has exited with an expected code.
        starting_failure_strategy, running_failure_strategy: inherited from the application if
            unset.
        extra_args: the hosts that may add arguments; None to use `Settings.extra_args`.
        self_fence: for how many seconds it may run without contact to the master; 0 for no limit.
        readiness: its start is complete only when this check has passed.
        liveness: its host restarts it when this check fails.
        memory_limit_bytes: its host restarts it when it uses more resident memory; 0 for no limit.
        requires: what must be ready before the master starts it: application names, namespecs, and
            `:name` for a process of the same application. It includes the application's entries.
        address_index: if `addresses` comes from a colocated application and has `#` or `@`, the
            `application_index`. Otherwise None, and the index of the process applies.
        restart_limit: how often the master restarts it after consecutive failures; None for no
            limit.
        apart: it never starts on a node with a process of its application that has the same value.
        has_failover: its application has `failover`.
        infers_required: it has `failover` and a start sequence, and no explicit `required`.
        has_no_dependents: under `failover`, its application uses `requires`, but not for it.
        schedule: the cron expression of a scheduled job, which applies in `timezone`, or ''.
        overrides_autostart: under `failover`, it has an explicit `start_sequence` or
            `required`, or another program requires it.
        lacks_wait_exit: another program requires it, and `wait_exit` is not written.
        start_mode: what `for_sections` has applied, if that has removed its start sequence.
        move_after: that of its application.
        is_unfenced: under `failover`, it has an explicit `self_fence` of 0, or `for_commands` has
            found that it needs none.
        is_suspension_explicit: its `self_fence` is written as `suspend`.
        is_wait_explicit: that of its application.
        is_restart_explicit: under `failover`, a `running_failure_strategy` or a `restart_limit` is
            written for it or for its application.
    """

    required: bool = False
    start_sequence: int = 0
    expected_loading: int = 0
    single: bool = True
    addresses: Addresses = ALL_ADDRESSES
    stop_sequence: int | None = None
    wait_exit: bool = False
    starting_failure_strategy: StartingFailureStrategy = StartingFailureStrategy.ABORT
    running_failure_strategy: RunningFailureStrategy = RunningFailureStrategy.CONTINUE
    extra_args: ExtraArgs | None = None
    self_fence: int = 0
    readiness: Check | None = None
    liveness: Check | None = None
    memory_limit_bytes: int = 0
    requires: tuple[str, ...] = ()
    address_index: int | None = None
    restart_limit: int | None = None
    has_failover: bool = False
    apart: str = ""
    infers_required: bool = False
    has_no_dependents: bool = False
    schedule: str = ""
    timezone: str = "UTC"
    overrides_autostart: bool = False
    lacks_wait_exit: bool = False
    start_mode: StartMode = StartMode.AUTOMATIC
    move_after: int | None = 0
    is_unfenced: bool = False
    is_suspension_explicit: bool = False
    is_wait_explicit: bool = False
    is_restart_explicit: bool = False

    @property
    def spares_others(self) -> bool:
        """Whether its failure moves its application only if that stops no working service."""
        return self.has_failover and not self.is_wait_explicit

    @property
    def suspends(self) -> bool:
        """Whether it has the `self_fence` `suspend`, which is the default under `failover`."""
        return self.has_failover and self.single and not (self.self_fence or self.is_unfenced)

    def may_exit(self, info: ProcessInfo) -> bool:
        """Return whether an expected exit of a process counts as a completion."""
        # A worker with `autorestart = true` may exit after a number of jobs, unlike a server.
        is_recycled = info.again and self.readiness is None
        return is_recycled or not self.keeps_running or self.is_one_shot(info.kind)

    def for_commands(self, infos: Collection[ProcessInfo], fence_s: int | None) -> ProcessRule:
        """Return the result of `without_suspension` if no host could suspend the program.

        One host is not enough: a member knows only its own section, and would reject a start with a
        `self_fence` that it does not expect.
        """
        if not self.suspends or not infos or any(info.can_suspend for info in infos):
            return self
        return self.without_suspension(fence_s)

    def without_suspension(self, fence_s: int | None) -> ProcessRule:
        """Return the rule of a program that cannot be suspended, with its default `self_fence`.

        Args:
            fence_s: the value of `auto`, or 0 if the cluster suspends nothing either. None keeps
                the rule, in a cluster whose replacements wait for an operator's confirmation.
        """
        if not self.suspends or self.is_suspension_explicit or fence_s is None:
            return self
        if not fence_s or self.is_pinned:
            return replace(self, is_unfenced=True)
        return replace(self, self_fence=fence_s)

    @property
    def is_pinned(self) -> bool:
        """Whether `addresses` allows only one host, so that no other could replace the program."""
        is_name = self.addresses != ALL_ADDRESSES and not any(map(is_label, self.addresses))
        return self.is_by_index or (is_name and len(self.addresses) == 1)

    def for_sections(self, infos: Iterable[ProcessInfo]) -> ProcessRule:
        """Return the rule without its automatic start, if the sections of all hosts exclude that.

        One host is not enough: it may be outdated, or a standby with `autostart = false`.
        """
        modes = set()
        for info in infos:
            if info.start_mode is StartMode.AUTOMATIC:
                return self
            modes.add(info.start_mode)

        for mode in (StartMode.BY_COMMAND, StartMode.SCHEDULED):
            if mode in modes:
                return self.for_start_mode(mode)
        return self

    def for_start_mode(self, mode: StartMode) -> ProcessRule:
        """Return the rule without its automatic start, if one host's section excludes that."""
        if mode is StartMode.AUTOMATIC or self.start_sequence <= 0:
            return self
        if mode is StartMode.BY_COMMAND and (self.overrides_autostart or not self.has_failover):
            return self

        # A server that an operator has started fails over, but a job is never repeated.
        strategy = self.running_failure_strategy
        if mode is StartMode.SCHEDULED:
            strategy = RunningFailureStrategy.CONTINUE

        return replace(
            self,
            start_mode=mode,
            start_sequence=0,
            stop_sequence=self.stop_rank,
            required=False,
            infers_required=False,
            running_failure_strategy=strategy,
        )

    def for_kind(self, kind: ProgramKind) -> ProcessRule:
        """Return the rule with the default that depends on the program's Supervisor section."""
        is_required = self.infers_required and kind is ProgramKind.FLOATING_ADDRESS
        return replace(self, required=True) if is_required else self

    def is_one_shot(self, kind: ProgramKind) -> bool:
        """Return whether a program of this kind may complete, in spite of `keeps_running`."""
        is_checked = self.readiness is not None or self.liveness is not None
        return kind is ProgramKind.ONE_SHOT and self.has_failover and not is_checked

    def is_exit_final(self, kind: ProgramKind, *, has_autorestart: bool) -> bool:
        """Return whether the program stays down after any exit, as it would under Supervisor.

        An init job is retried nevertheless, because the rest of its application waits for it.
        """
        wants_retries = has_autorestart or self.is_restart_explicit or self.wait_exit
        return self.is_service and self.is_one_shot(kind) and not wants_retries

    def needs_wait_exit(self, kind: ProgramKind) -> bool:
        """Return whether it is unclear if its dependents should wait for its start or its end.

        A migration and a server with `autorestart = false` have the same Supervisor options.
        """
        return self.lacks_wait_exit and self.is_one_shot(kind) and not self.schedule

    @property
    def is_restarted(self) -> bool:
        """Whether its running failure strategy starts it again after a failure."""
        return self.running_failure_strategy in (
            RunningFailureStrategy.RESTART_PROCESS,
            RunningFailureStrategy.RESTART_APPLICATION,
        )

    @property
    def is_service(self) -> bool:
        """Whether the cluster keeps one copy working, on whichever allowed host it can."""
        return self.is_restarted and not self.wait_exit

    @property
    def start_order(self) -> float:
        """Its start sequence as a sort key. Programs without one come last."""
        return self.start_sequence if self.start_sequence > 0 else float("inf")

    @property
    def completes_once(self) -> bool:
        """Whether a completion lasts until a restart, as for an init job or a one-shot program."""
        return self.wait_exit or self.has_failover

    @property
    def keeps_running(self) -> bool:
        """Whether it is not meant to exit, so that even an expected exit code is a failure."""
        is_checked = self.readiness is not None or self.liveness is not None
        return (is_checked or self.has_failover) and self.start_sequence > 0 and not self.wait_exit

    @property
    def stop_rank(self) -> int:
        """The effective stop sequence, which defaults to the start sequence."""
        return self.start_sequence if self.stop_sequence is None else self.stop_sequence

    def stop_order(
        self, requires_depth: int, kind: ProgramKind, priority: int, stop_wait_s: int
    ) -> tuple[int, ...]:
        """Return its place in the stop order of its application. The highest value stops first.

        The last three arguments come from its Supervisor section.
        """
        if not self.has_failover:
            return self.stop_rank, requires_depth
        if kind is ProgramKind.FLOATING_ADDRESS and self.stop_sequence is None:
            return (-_ORDER_MAX,)
        depth = _ORDER_MAX if self.has_no_dependents else requires_depth
        return self.stop_rank, depth, priority, stop_wait_s

    @property
    def is_by_index(self) -> bool:
        """Whether `#` or `@` selects a single host from `addresses`."""
        return any(entry in SELECTORS for entry in self.addresses[:1])

    def lists(self, host: str, labels: Collection[str]) -> bool:
        """Return whether `addresses` includes a host with these labels, before `#` or `@` apply."""
        return (
            self._lists_all
            or host in self.addresses
            or any(LABEL_PREFIX + label in self.addresses for label in labels)
        )

    @property
    def _lists_all(self) -> bool:
        return self.addresses == ALL_ADDRESSES or (self.is_by_index and len(self.addresses) == 1)

    def allowed_hosts(
        self, index: int, hosts: Sequence[str], labelled: Mapping[str, Sequence[str]]
    ) -> tuple[str, ...]:
        """Return the hosts on which a process with this rule may run, the preferred first.

        Args:
            index: the `process_index` of the process.
            hosts: all hosts of the cluster, in roster order.
            labelled: for each label, without its `@`, the hosts that have it, in roster order.
        """
        if not self._lists_all:
            named: list[str] = []
            for entry in self.addresses:
                if is_label(entry):
                    named += labelled.get(entry[1:], ())
                elif entry in hosts:
                    named.append(entry)
            hosts = tuple(dict.fromkeys(named))
        if not self.is_by_index:
            return tuple(hosts)
        position = index if self.address_index is None else self.address_index
        if position == NO_INDEX or not hosts:
            return ()
        if self.addresses[0] == WRAPPING_SELECTOR:
            position %= len(hosts)
        return tuple(hosts[position : position + 1])
