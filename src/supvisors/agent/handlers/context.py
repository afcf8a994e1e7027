"""The state that command handlers receive, and the kinds of result that they may return."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence, Set
from dataclasses import dataclass, replace
from functools import cached_property, partial
from typing import Generic, Protocol, TypeVar, overload

from supvisors.api.results import ClusterBody, ControlBody
from supvisors.api.roles import Role
from supvisors.core import ClusterView
from supvisors.core.operators.backups import RestorePlan
from supvisors.core.operators.command import Command, Snapshots
from supvisors.core.operators.removal import RemovalPreview
from supvisors.core.protocol.inputs import (
    DirectCommand,
    Input,
    MasterRequest,
    RemoteQuery,
    RequestId,
)
from supvisors.core.protocol.messages import Backup, RosterEntry
from supvisors.core.protocol.records import RulesRecord
from supvisors.core.rulebook import RuleBook
from supvisors.core.state.process import ProcessOnAddress
from supvisors.core.view import ProcessExplanation, SlotStatus
from supvisors.domain.model import AddressStatus, application_of
from supvisors.domain.rules import ConciliationStrategy, ExtraArgs, ProcessRule, StartingStrategy
from supvisors.domain.runs import ProgramKind
from supvisors.domain.sections import GroupSections
from supvisors.journal import HistoryEntry
from supvisors.journal.availability import Durations
from supvisors.journal.period import PeriodEvents

#: The names of the cluster's processes, by application.
ProcessNames = Mapping[str, Sequence[str]]
#: The result type in a command's row of the table, or `bool` if the row has none.
_Result_co = TypeVar("_Result_co", covariant=True)
_MakeInput = Callable[[RequestId], DirectCommand | MasterRequest | RemoteQuery]


class CommandRejectedError(Exception):
    """A command was rejected or has failed.

    Attributes:
        fault: the name of the fault in Supervisor's `Faults`.
        text: the message for the user, with the cause and a hint.
        not_yet: the command can be repeated, because a master is being elected, or the rules of a
            new group are being stored.
    """

    def __init__(self, fault: str, text: str, *, not_yet: bool = False) -> None:
        super().__init__(text)
        self.fault = fault
        self.text = text
        self.not_yet = not_yet


@dataclass(frozen=True, slots=True)
class Strategies:
    """The default strategies for placing programs and handling conflicts and failures.

    They apply where neither a rule nor a command specifies a value.

    Attributes:
        extra_args: the hosts that may add arguments to programs.
    """

    auto_fence: bool
    starting: StartingStrategy
    conciliation: ConciliationStrategy | None
    extra_args: ExtraArgs = ExtraArgs.ALL


class JoinHandler(Protocol):
    """Adds hosts to the cluster. Both methods may raise `CommandRejectedError`."""

    def entry(self, name: str, host: str, port: int, key: str) -> RosterEntry:
        """Validate a new host's name, address and key, and return its entry for the host list."""

    def invite(self, minutes: int, name: str) -> str:
        """Return the text of an invitation, which lets one host join within `minutes`."""


@dataclass(frozen=True, slots=True)
class CheckedRules:
    """A rules file that has passed validation, and how it differs from the active rules.

    Attributes:
        previous_digest: the digest of the active rules.
        changes: the differences from the active rules, as messages.
        replaces: the timestamp of the stored rules of which `record` keeps a part.
        kinds: for an update, the future processes of the groups whose rules change, by namespec.
        deleted: for an update, the groups that the directors' files no longer define.
        changed_groups: for an update, the groups whose rule options change.
        previous_sections: for an update, an entry of `Deployment.previous_rules`.
        interim: if an update changes a placement, the rules that apply until it has succeeded.
        final_sections: for such an update, `Deployment.final_rules`.
    """

    record: RulesRecord
    rules: RuleBook
    previous_digest: str
    changes: list[str]
    warnings: list[str]
    replaces: int | None = None
    kinds: Mapping[str, ProgramKind] | None = None
    deleted: frozenset[str] = frozenset()
    changed_groups: tuple[str, ...] = ()
    previous_sections: str = ""
    interim: RulesRecord | None = None
    final_sections: str = ""


class RulesChecker(Protocol):
    """Validates rules. The checks raise `CommandRejectedError` for invalid ones."""

    def check(self, text: bytes, file: str, processes: ProcessNames) -> CheckedRules:
        """Validate the content of a rules file."""

    async def check_local_file(self, processes: ProcessNames) -> CheckedRules:
        """Validate this host's rules files, which must not be older than the active rules."""

    def check_sections(
        self,
        hosts: Mapping[str, GroupSections],
        processes: ProcessNames,
        elsewhere: Set[str],
        *,
        is_adoption: bool,
    ) -> CheckedRules | None:
        """Validate the rules with the hosts' rule options; return None if nothing changes."""

    def has_removed(self, group: str) -> bool:
        """Return whether an update has removed the rule options of a group."""

    def source_of(self, application: str) -> str:
        """Return the file and line of an application's rules, or '' if it has none."""


class BackupFiles(Protocol):
    """Creates and validates backup files. Both methods may raise `CommandRejectedError`."""

    def make(self) -> str:
        """Return the text of a backup file with the current state of the cluster."""

    def plan(self, text: str, *, is_forced: bool) -> tuple[Backup, RestorePlan]:
        """Validate a backup, and return it with the effect that restoring it would have."""


async def _no_events(_since_ms: int, _until_ms: int | None) -> PeriodEvents:
    return PeriodEvents(tuple, is_truncated=True)


@dataclass(frozen=True)
class CommandContext:
    """The state and the services that a command handler can use.

    Attributes:
        make_view: builds a view of the cluster. Its cost grows with the number of processes, so the
            commands that the web UI polls avoid it. `view` caches the result.
        infos: returns the report of each host on the process with a given namespec.
        why: returns the explanation of a process by namespec, or None for an unknown process.
        snapshot: returns the cluster state from which the master decides starts and stops. Call it
            only in a `Computation`, because it is slow.
        rules: the active rules.
        history: returns the history entries since a POSIX time in ms.
        stream: the identity of this agent's event stream.
        cluster: this agent's topology, role and NATS server; None in a mesh.
        preview_removal: returns, for each given host, whether it can be removed safely.
        console: the member that has relayed the call, or '' for a local caller.
        role: the caller's role. Only HTTP callers can have `operate`.
        availability: see `Availability.of`.
        why_application: returns the status of each process of an application, by namespec.
        may_run_unreported: see `Core.may_run_unreported`.
        read_events: see `read_period`.
        down_now: the applications that were Down in the latest sample of their health.
        make_application_view: see `Core.application_view`.
    """

    make_view: Callable[[], ClusterView]
    addresses: Sequence[AddressStatus]
    infos: Callable[[str], Sequence[ProcessOnAddress]]
    why: Callable[[str], ProcessExplanation | None]
    snapshot: Snapshots
    rules: RuleBook
    history: Callable[[int], Sequence[HistoryEntry]]
    strategies: Strategies
    stream: str = ""
    cluster: ClusterBody | None = None
    join_handler: JoinHandler | None = None
    rules_checker: RulesChecker | None = None
    preview_removal: Callable[[Sequence[str]], Sequence[RemovalPreview]] | None = None
    backups: BackupFiles | None = None
    console: str = ""
    role: Role = Role.ADMIN
    availability: Callable[[str, int], Mapping[int, Durations] | None] = lambda _name, _now_ms: None
    why_application: Callable[[str], Mapping[str, SlotStatus | None]] = lambda _name: {}
    may_run_unreported: Callable[[str], bool] = lambda _namespec: False
    read_events: Callable[[int, int | None], Awaitable[PeriodEvents]] = _no_events
    down_now: Sequence[str] = ()
    local_host: str = ""
    make_application_view: Callable[[str], ClusterView] | None = None

    def about(self, named: str) -> CommandContext:
        """Return a context with a view that suffices to start or stop the processes of a namespec.

        `supervisorctl start all` makes one such call for each process.
        """
        group = application_of(named)
        # Only the warnings explain why a group with rule options is not managed.
        if self.make_application_view is None or not self.rules.is_managed(group):
            return self
        return replace(self, make_view=partial(self.make_application_view, group))

    @cached_property
    def view(self) -> ClusterView:
        return self.make_view()

    def process_rule(self, group: str, name: str, rules: RuleBook | None = None) -> ProcessRule:
        """Return a process's rule as its sections modify it, under the active or other rules."""
        rule = (rules or self.rules).process(group, name)
        infos = [each.info for each in self.infos(f"{group}:{name}")]
        rule = rule.for_sections(infos)

        # The view is costly, and few programs need it.
        if all(info.can_suspend for info in infos):
            return rule
        return rule.for_commands(infos, self.view.default_fence_s)


@dataclass(frozen=True, slots=True)
class Immediate(Generic[_Result_co]):
    """Returned by a command handler to pass one input to the core, and then reply at once.

    Attributes:
        input_: the input for the core.
        result: computes the JSON-serializable result from the view after that input.
    """

    input_: Input
    result: Callable[[ClusterView], _Result_co]


class Deferred(Generic[_Result_co]):
    """Returned by a command handler whose reply must wait until the core has done the work.

    Attributes:
        make_input: returns the input for the core, given the ID of the request.
        make_result: converts the core's result for the caller. It may raise `CommandRejectedError`.
    """

    @overload
    def __init__(self: Deferred[bool], make_input: _MakeInput) -> None: ...
    @overload
    def __init__(
        self, make_input: _MakeInput, make_result: Callable[[str], _Result_co]
    ) -> None: ...
    def __init__(
        self, make_input: _MakeInput, make_result: Callable[[str], object] = lambda _result: True
    ) -> None:
        self.make_input = make_input
        self.make_result = make_result


@dataclass(frozen=True, slots=True)
class Verified:
    """Returned by a command handler to run a request, and then check the state of its processes.

    Attributes:
        request: validates and returns the request. It may raise `CommandRejectedError`.
        unchanged_fault: the fault with which the request reports that there is nothing to do.
        check: receives the current context, and whether there was something to do. It returns the
            result, or None to be called again in a moment, or raises `CommandRejectedError`.
    """

    request: Callable[[], Deferred[bool]]
    unchanged_fault: str | None
    check: Callable[[CommandContext, bool], ControlBody | None]


@dataclass(frozen=True, slots=True)
class Parallel(Generic[_Result_co]):
    """Returned by a command handler to run one or more named requests at the same time.

    Attributes:
        make_result: receives the errors of the failed parts, and may raise one of its own.
    """

    parts: Mapping[str, _MakeInput]
    make_result: Callable[[Mapping[str, CommandRejectedError]], _Result_co]


@dataclass(frozen=True, slots=True)
class Survey(Generic[_Result_co]):
    """Returned by a command handler to query several hosts, and then continue with the results.

    Attributes:
        queries: by host.
        proceed: receives the current context, and the results and the error messages by host. It
            may raise `CommandRejectedError`.
    """

    queries: Mapping[str, Callable[[RequestId], RemoteQuery]]
    proceed: Callable[
        [CommandContext, Mapping[str, str], Mapping[str, str]],
        _Result_co | Deferred[_Result_co] | Computation[_Result_co] | Checked[_Result_co],
    ]


@dataclass(frozen=True, slots=True)
class FromDisk(Generic[_Result_co]):
    """Returned by a command handler that continues in `work`, because it must wait for a disk."""

    work: Callable[
        [], Coroutine[None, None, _Result_co | Deferred[_Result_co] | Computation[_Result_co]]
    ]


@dataclass(frozen=True, slots=True)
class ForHttpServer(Generic[_Result_co]):
    """Returned by a command handler to have the HTTP server run the command with these params."""

    params: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Computation(Generic[_Result_co]):
    """Returned by a command handler to run slow work in a child process, off the event loop.

    Attributes:
        work: runs in a forked child process. It returns a JSON-serializable value, or raises
            `CommandRejectedError`.
        name: what error messages call the work.
    """

    work: Callable[[], _Result_co]
    name: str = "dry run"


@dataclass(frozen=True, slots=True)
class Checked(Generic[_Result_co]):
    """Returned by a command handler to send a command only after a slow check has passed.

    Attributes:
        check: like `Computation.work`. It raises `CommandRejectedError` to reject the command.
    """

    check: Callable[[], None]
    command: Deferred[_Result_co]


def to_master(command: Command, wait: bool = True) -> Deferred[bool]:
    """Return the result of a handler that has the master carry out a command."""
    return Deferred(lambda request: MasterRequest(request, command, wait))
