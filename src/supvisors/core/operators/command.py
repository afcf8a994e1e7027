"""The base classes of the operators' commands, which are in `commands/`.

A command is created at the operator's host, which calls `submit`. The bus carries it to the master,
which calls `admit` and `execute`, and replies when the records are committed. The operator's host
then polls its `Wait`.

The tag of a class and the encoded names of its fields are part of the protocol between agents.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import ClassVar, Final, Protocol, TypedDict

import msgspec

from supvisors.core.cluster.system_state import ENDING
from supvisors.core.explain.dry_run import DryRunOutcome, predict
from supvisors.core.operators.components import Components
from supvisors.core.operators.waiting import Reply, Wait, WaitingCommands
from supvisors.core.protocol.limits import Name, NameOrEmpty
from supvisors.core.protocol.messages import CallResult, Request
from supvisors.core.protocol.records import (
    NO_STORED_RULES,
    Cause,
    CauseKind,
    ClusterRecord,
    Deployment,
    DesiredState,
    RulesRecord,
)
from supvisors.core.reconciler.model import Application, Cluster, Slot
from supvisors.core.rejections import MasterNotReadyError, RequestRejectedError
from supvisors.core.replication.table import TABLE_INCOMPLETE
from supvisors.core.state.address import Address
from supvisors.core.view import ClusterView
from supvisors.domain.model import SupvisorsState
from supvisors.domain.name_lists import first_names
from supvisors.domain.rules import StartingStrategy

Records = Iterator[DesiredState]
#: The records that the master has written for a command.
Written = Sequence[DesiredState | RulesRecord | Deployment | ClusterRecord]

_DRY_RUN: Final = "dry-run"
_STARTING_STRATEGIES: Final = frozenset({"", *StartingStrategy})


@dataclass(frozen=True)
class Submission:
    """One command on its way from an operator to the master, and back.

    Attributes:
        waits: the operator wants the result, and not only the acceptance.
        send: has the master execute a command.
        await_commit: as the master, waits until records are committed.
        respond: responds to the operator now.
    """

    waits: bool
    send: Callable[[Command, Callable[[Reply], None]], None]
    await_commit: Callable[[Written, Callable[[Reply], None]], None]
    respond: Callable[[CallResult], None]
    waiting: WaitingCommands

    def follow(self, wait: Wait, reply: Reply) -> None:
        """Respond when a wait has ended."""
        self.waiting.add(wait, reply, self.respond)

    def finish(self, wait: Wait | None, reply: Reply) -> None:
        """Follow the wait if the operator wants that and it has a purpose, or else respond."""
        if wait is None or reply.outcome.fault or not (self.waits and reply.timestamp):
            self.respond(reply.outcome)
        else:
            self.follow(wait, reply)


class Snapshots(Protocol):
    """Returns the input of `reconcile()`, with the records that a command would write."""

    def __call__(
        self, command: DesiredCommand | None = None, /
    ) -> tuple[Cluster, Sequence[Application]]: ...


class _Origin(TypedDict):
    by: str
    operator: str
    console: str
    is_from_supervisorctl: bool


class Command(
    msgspec.Struct, Request, frozen=True, kw_only=True, omit_defaults=True, tag_field="action"
):
    """A request of an operator to the master.

    Attributes:
        by: its ID: the host at which it was issued, and its number there.
        operator: the name that the operator gave, if any.
        console: the member at which the operator gave it, if a director relays it.
        is_from_supervisorctl: it stands for Supervisor's own start command, which scripts give on
            every host and in any order. It is accepted although an entry of `requires` is down, and
            it resumes the schedule of a job without running the job.
        is_repeatable: two of it have the effect of one, so it is sent again to the next master.
        accepts_incomplete_table: it is executed although the cluster has lost stored state.
    """

    by: str = ""
    operator: str = ""
    console: NameOrEmpty = ""
    is_from_supervisorctl: bool = False

    needs_master: ClassVar[bool] = True
    is_repeatable: ClassVar[bool] = False
    accepts_incomplete_table: ClassVar[bool] = False

    @property
    def origin(self) -> _Origin:
        """The fields that another command needs to stand for this one."""
        return _Origin(
            by=self.by,
            operator=self.operator,
            console=self.console,
            is_from_supervisorctl=self.is_from_supervisorctl,
        )

    # --- at the operator's host ------------------------------------------------------------

    def submit(self, core: Components, call: Submission) -> None:
        """Send it to the master, and have exactly one response sent to the operator."""
        call.send(self, partial(call.finish, self.wait(core)))

    @abstractmethod
    def wait(self, core: Components) -> Wait | None:
        """Return what the response waits for after the commit. This is called before `execute`."""

    # --- on the master ---------------------------------------------------------------------

    def admit(self, core: Components) -> None:
        """Raise `RequestRejectedError` unless the master can store and carry out commands now."""
        self.check_cluster_runs(core)

        if core.table.problem:
            raise RequestRejectedError("FAILED", f"nothing can be stored: {core.table.problem}")
        if core.table.is_incomplete and not self.accepts_incomplete_table:
            raise RequestRejectedError("FAILED", str(TABLE_INCOMPLETE))
        if core.leadership.has_rival:
            text = "two hosts are both acting as master and are deciding which one remains"
            raise MasterNotReadyError(text)
        if core.coordinator.system_state.state is SupvisorsState.INITIALIZATION:
            raise MasterNotReadyError("the cluster is still initialising")

        # The caller's host applies new rules when it receives them, which is before their commit.
        if not self.is_large and not core.table.is_committed(NO_STORED_RULES.key):
            raise MasterNotReadyError("new rules are being stored")

    @staticmethod
    def check_cluster_runs(core: Components) -> None:
        if core.coordinator.system_state.state in ENDING or core.is_ending():
            text = "the cluster is shutting down or restarting and accepts no more commands"
            raise RequestRejectedError("SHUTDOWN_STATE", text)
        if core.coordinator.membership.is_nats_down:
            raise MasterNotReadyError("no NATS server responds")

    @abstractmethod
    def execute(self, core: Components) -> Written:
        """Carry it out, and return the records that must be committed before the reply.

        Raises:
            RequestRejectedError: it cannot be carried out, or there is nothing to do.
        """

    def result(self, records: Written) -> str:
        """Return the value that the operator gets after a success."""
        return ""


class AdministrativeCommand(Command, frozen=True):
    """A command that has no preview, and is complete when the master has stored it."""

    def wait(self, core: Components) -> Wait | None:
        return None


class DesiredCommand(Command, frozen=True):
    """A command that only writes desired state, from which `reconcile()` derives the rest.

    Attributes:
        names: the applications, processes or hosts to which it applies.
    """

    names: tuple[Name, ...] = ()

    is_repeatable = True

    @property
    @abstractmethod
    def kind(self) -> CauseKind:
        """What `why` and the history attribute its starts and stops to."""

    def cause(self, timestamp: int) -> Cause:
        """Return the record that attributes starts and stops to this command."""
        shown = 3 if len(self.names) > 4 else 4  # "1 more" is no shorter than the last name
        return Cause(
            timestamp,
            self.kind,
            self.by,
            self.operator,
            subject=first_names(self.names, shown),
            console=self.console,
            is_from_supervisorctl=self.is_from_supervisorctl,
        )

    @abstractmethod
    def records(self, core: Components, cause: Cause) -> Records:
        """Yield the desired state, or raise `RequestRejectedError`."""

    def check_records(self, core: Components, records: list[DesiredState], cause: Cause) -> None:
        """Reject it if its records, taken together, cannot take effect."""
        # Ansible starts the programs of a group one by one, in alphabetical order.
        if core.control_loop.requirements.index.dependents and not self.is_from_supervisorctl:
            core.checks.check_requirements(records, cause.timestamp)

    @staticmethod
    def check_host(core: Components, name: str) -> None:
        if core.addresses.get(name) is None:
            text = (
                f"the cluster has no host named '{name}'. Hint: run 'supvisors status' to list the "
                "hosts"
            )
            raise RequestRejectedError("BAD_NAME", text)

    def plan(self, core: Components, timestamp: int) -> list[DesiredState]:
        """Check it as a whole, and return its records without writing them."""
        cause = self.cause(timestamp)
        if cause.address:
            self.check_host(core, cause.address)

        records = list(self.records(core, cause))
        self.check_records(core, records, cause)
        return records

    def execute(self, core: Components) -> Written:
        records = self.plan(core, core.desired.new_timestamp())
        core.desired.write(records)
        return records

    # --- the preview -----------------------------------------------------------------------

    def preview(self, view: ClusterView, snapshots: Snapshots) -> DryRunOutcome:
        """Return the predicted result, or raise `RequestRejectedError` as the master would."""
        marked = msgspec.structs.replace(self, by=_DRY_RUN, console=self.console or view.local)
        cluster, applications = snapshots(marked)
        if (direct := self.direct_preview(view)) is not None:
            return direct

        return predict(
            cluster,
            applications,
            lambda status: status.cause.request == _DRY_RUN,
            order=self.order(applications),
            why_skipped=self.why_skipped,
        )

    def direct_preview(self, view: ClusterView) -> DryRunOutcome | None:
        """Return the result if the hosts carry it out without `reconcile()`, or else None."""
        return None

    def order(self, applications: Sequence[Application]) -> Mapping[str, tuple[int, ...]]:
        """Return the sort key of each application, if it takes them in sequence."""
        return {}

    def why_skipped(self, slot: Slot) -> str:
        """Return why it will skip a program that it covers, or ''."""
        return ""


class StartingCommand(DesiredCommand, frozen=True, kw_only=True):
    """A command that gives programs new runs.

    Attributes:
        strategy: the name of a starting strategy, or '' for that of the rules.
        needs_host: it is rejected if its programs have no host. The start of an application is not,
            because it stops nothing, and continues as soon as a host fits.
    """

    strategy: str = ""

    needs_host: ClassVar[bool] = True

    def why_invalid(self) -> str:
        return "" if self.strategy in _STARTING_STRATEGIES else "unknown starting strategy"

    def cause(self, timestamp: int) -> Cause:
        return replace(super().cause(timestamp), strategy=self.strategy)

    def check_records(self, core: Components, records: list[DesiredState], cause: Cause) -> None:
        if cause.address and (arriving := [each.name for each in records if each.move.timestamp]):
            self.check_arrivals(core, arriving, cause.address)
        if self.needs_host:
            core.checks.check_placement(records, cause)
        super().check_records(core, records, cause)

    def check_arrivals(self, core: Components, names: Sequence[str], host: str) -> None:
        """Reject it if the programs that it sends to its host cannot all run there."""
        core.checks.check_not_held(names, host)
        core.checks.check_fit_together(names, host)


class MasterlessCommand(DesiredCommand, frozen=True):
    """A command that any director applies at once, even without a master.

    The master then writes it again with a timestamp above all that it knows, and commits it.
    """

    needs_master = False

    def admit(self, core: Components) -> None:
        """Accept it in any state of the cluster."""

    def wait(self, core: Components) -> Wait | None:
        return None

    def submit(self, core: Components, call: Submission) -> None:
        timestamp = core.desired.new_timestamp()
        try:
            records = self.plan(core, timestamp)
        except RequestRejectedError as error:
            call.respond(CallResult("", error.fault, str(error)))
            return
        direct = self.direct_stops(core)
        core.desired.write(records)

        def stopped(confirmation: CallResult, result: CallResult) -> None:
            # If the master has changed meanwhile, the command applies as it does without a master.
            if confirmation.fault == "FAILED" and not confirmation.not_yet and not result.fault:
                text = (
                    f"the command applies on the hosts that {core.addresses.local.name} can reach, "
                    f"but the master has not confirmed it: {confirmation.text}"
                )
                call.respond(CallResult("", "FAILED", text))
                return
            names = tuple(dict.fromkeys(record.name for record in records))
            wait = msgspec.structs.replace(self, names=names).wait(core) if records else None
            call.finish(wait, Reply(result, timestamp))

        def confirmed(reply: Reply) -> None:
            done = partial(stopped, reply.outcome)
            core.direct.send(direct, done, is_start=False, waits=call.waits, cause=self.cause(0))

        if core.leadership.leads:
            call.await_commit(records, confirmed)
        elif core.leadership.master is not None and records and self.names:
            call.send(self, confirmed)
        else:
            confirmed(Reply(CallResult("")))

    def direct_stops(self, core: Components) -> list[tuple[str, Address]]:
        """Return the processes that it stops on their hosts, because no record holds them down."""
        return []
