"""The context that a command is given, and the results that it may return."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Protocol

from supvisors.core import ClusterView
from supvisors.core.dry_run import TakeSnapshot
from supvisors.core.inputs import (
    DirectCommand,
    Input,
    MasterRequest,
    RemoteQuery,
    RequestId,
)
from supvisors.core.messages import Backup, RosterEntry
from supvisors.core.operators.backups import RestorePlan
from supvisors.core.operators.removal import RemovalPreview
from supvisors.core.records import RulesRecord
from supvisors.core.rulebook import RuleBook
from supvisors.core.state.process import ProcessOnAddress
from supvisors.core.view import Why
from supvisors.journal import HistoryEntry
from supvisors.model import AddressStatus, ConciliationStrategy, ExtraArgs, StartingStrategy


class CommandRejectedError(Exception):
    """A command that is not done.

    Attributes:
        fault: name of the fault among Supervisor's `Faults`.
        text: why, and what to do.
    """

    def __init__(self, fault: str, text: str) -> None:
        super().__init__(text)
        self.fault = fault
        self.text = text


@dataclass(frozen=True, slots=True)
class Strategies:
    """The options that hold where neither a rule nor a command names a strategy.

    Attributes:
        extra_args: the hosts that may add arguments to programs.
    """

    auto_fence: bool
    starting: StartingStrategy
    conciliation: ConciliationStrategy
    extra_args: ExtraArgs = ExtraArgs.ALL


class JoinHandler(Protocol):
    """What the agent does for new addresses; both methods may raise `CommandRejectedError`."""

    def entry(self, name: str, host: str, port: int, key: str) -> RosterEntry:
        """Return the entry of an address, as the roster keeps it."""

    def invite(self, minutes: int, name: str) -> str:
        """Return the line of a new invitation."""


@dataclass(frozen=True, slots=True)
class CheckedRules:
    """A valid rules file.

    Attributes:
        previous_digest: of the active rules, with which `changes` compares it.
    """

    record: RulesRecord
    rules: RuleBook
    previous_digest: str
    changes: list[str]
    warnings: list[str]


class RulesChecker(Protocol):
    """Validates rules files. Both methods raise `CommandRejectedError` for an invalid one."""

    def check(self, text: bytes, file: str) -> CheckedRules:
        """Validate the content of a rules file."""

    def check_local_file(self) -> CheckedRules | None:
        """Validate this host's `rules_file`; return None if the option is not set."""


class BackupFiles(Protocol):
    """Backups as texts. Both methods raise `CommandRejectedError`."""

    def make(self) -> str:
        """Return a backup of the cluster."""

    def plan(self, text: str, *, is_forced: bool) -> tuple[Backup, RestorePlan]:
        """Validate a backup, and return it with the effect that restoring it would have."""


@dataclass(frozen=True)
class CommandContext:
    """All that a command sees, at one instant.

    Attributes:
        make_view: its cost grows with the processes. Commands that a page polls do without it.
        infos: namespec -> the reports of the addresses on that process.
        why: namespec -> all that is known of a process, None for one that is not known.
        snapshot: see `Core.snapshot`. Call it only in a `Computation`, because it is slow.
        rules: those in force.
        history: POSIX time in ms -> what happened since.
        stream: the identity of this agent's publisher.
        cluster: topology, role and server of this agent; none in a mesh.
        preview_removal: see `Core`.
    """

    make_view: Callable[[], ClusterView]
    addresses: Sequence[AddressStatus]
    infos: Callable[[str], Sequence[ProcessOnAddress]]
    why: Callable[[str], Why | None]
    snapshot: TakeSnapshot
    rules: RuleBook
    history: Callable[[int], Sequence[HistoryEntry]]
    strategies: Strategies
    stream: str = ""
    cluster: Mapping[str, object] | None = None
    newcomers: JoinHandler | None = None
    rules_checker: RulesChecker | None = None
    preview_removal: Callable[[Sequence[str]], Sequence[RemovalPreview]] | None = None
    backups: BackupFiles | None = None

    @cached_property
    def view(self) -> ClusterView:
        return self.make_view()


@dataclass(frozen=True, slots=True)
class Immediate:
    """The result of a command that gives the core an input and answers at once.

    Attributes:
        input_: what the core is told.
        result: the answer, in values that JSON has, from the view after that.
    """

    input_: Input
    result: Callable[[ClusterView], object]


@dataclass(frozen=True, slots=True)
class Deferred:
    """The result of a command whose outcome comes later, as `CompleteRequest` of the core.

    Attributes:
        order: what the core is told, given the identity of the request.
        answer: makes the caller's result of the core's; it may raise `CommandRejectedError`.
    """

    order: Callable[[RequestId], DirectCommand | MasterRequest | RemoteQuery]
    answer: Callable[[str], object] = lambda _result: True


@dataclass(frozen=True, slots=True)
class ForHttpServer:
    """The result of a command that the door answers, with its checked parameters."""

    params: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Computation:
    """The result of a command that computes for long, so that the agent's loop must not wait.

    Attributes:
        work: runs on a forked copy of the agent. It returns values that JSON has, or raises
            `CommandRejectedError`.
    """

    work: Callable[[], object]
