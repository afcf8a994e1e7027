"""The parts of one agent that handle the desired state, with a table that the test commits."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from supvisors.core.clock import Clock
from supvisors.core.cluster.active_rules import ActiveRules
from supvisors.core.cluster.coordinator import Coordinator, Mastership
from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.cluster.membership import PeerLimits
from supvisors.core.cluster.roster import Roster
from supvisors.core.orchestration.desired_exchange import DesiredExchange
from supvisors.core.orchestration.instructions import HostInstructions
from supvisors.core.outbox import Outbox
from supvisors.core.protocol.inputs import ReportsChanged
from supvisors.core.protocol.messages import Digests
from supvisors.core.protocol.outputs import InstructPlugin, Output
from supvisors.core.protocol.records import Assignment, Cause, CauseKind, DesiredState, RunRecord
from supvisors.core.publication import StatusPublisher
from supvisors.core.replication.table import Table
from supvisors.core.shared import Shared
from supvisors.core.state.address_table import AddressTable
from supvisors.core.state.process_table import ProcessTable
from supvisors.domain.model import AddressState, ProcessState, Topology
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import ApplicationRule, ExtraArgs, ProcessRule, RunningFailureStrategy
from supvisors.domain.runs import Instruction, Instructions, Origin, Phase, ProgramReport, Run
from tests.support.core.fixed_rules import FixedRules

DIRECTORS: Final = ("alpha", "beta")
HOSTS: Final = (*DIRECTORS, "member", "console")

WEB: Final = "shop:web"
DB: Final = "shop:db"
EACH: Final = "shop:each"
JOB: Final = "shop:job"
ON_REQUEST: Final = "shop:report"
UNMANAGED: Final = "tool:plain"

_RESTARTS: Final = RunningFailureStrategy.RESTART_APPLICATION
RULE_BOOK: Final = FixedRules(
    {
        WEB: ProcessRule(start_sequence=2),
        DB: ProcessRule(start_sequence=2, running_failure_strategy=_RESTARTS),
        EACH: ProcessRule(start_sequence=2, single=False),
        JOB: ProcessRule(start_sequence=1, wait_exit=True, running_failure_strategy=_RESTARTS),
    },
    {"shop": ApplicationRule(start_sequence=1), "supvisors": ApplicationRule()},
)


def command(name: str, address: str = "", text: str = "", **timestamps: int) -> DesiredState:
    """Return a record with the given fields; `text` goes with `arguments`."""
    causes = {
        field: Cause(
            timestamp,
            CauseKind.STOP if field == "stop" else CauseKind.START,
            "beta#1",
            subject=name,
            arguments=text if field == "arguments" else "",
        )
        for field, timestamp in timestamps.items()
    }
    return DesiredState(name, address, **causes)


class Parts:
    """One host of a star, on which all hosts are RUNNING and no master is known at first.

    Attributes:
        instructions: the last ones that the plugin received.
    """

    def __init__(self, local: str = "alpha", extra_args: ExtraArgs = ExtraArgs.ALL) -> None:
        self.addresses = AddressTable(HOSTS, local)
        self.processes = ProcessTable(self.addresses, RULE_BOOK)
        outbox = Outbox()
        publisher = StatusPublisher(self.processes, outbox)
        self.shared = Shared(self.addresses, self.processes, publisher, outbox, Clock())
        mastership = Mastership(1, DIRECTORS, Topology.STAR, ("console",))
        self.coordinator = Coordinator(
            self.shared, "1", PeerLimits(), mastership, Roster(local, Digests(), None), _no_loss
        )
        self.table = Table()
        self.desired = DesiredStates(self.shared, self.table, extra_args)
        self.exchange = DesiredExchange(self.shared, self.coordinator, self.desired, self.table)
        active = ActiveRules(self.shared, self.coordinator, "", lambda _record: None)
        self._host_instructions = HostInstructions(
            self.shared, self.coordinator, self.desired, active
        )
        self.instructions = Instructions()
        for address in self.addresses:
            self.addresses.put(address, AddressState.RUNNING)
            address.stream.boot = "1"
        self.run_iteration()

    def run_iteration(self, *, is_tick: bool = False) -> list[Output]:
        """Run the steps that follow every input; return the outputs since the last call."""
        self.exchange.handle_table_changes(self.table.take_changes())
        self.exchange.handle_reports(self.shared.reports.take_changes())
        self.exchange.advance(is_tick=is_tick)
        self._host_instructions.advance()
        outputs = self.shared.outbox.drain()
        for output in outputs:
            if isinstance(output, InstructPlugin):
                self.instructions = output.instructions
        return outputs

    def instruction(self, namespec: str) -> Instruction | None:
        """Run one loop iteration; return what the plugin knows about a program afterwards."""
        self.run_iteration()
        return {each.namespec: each for each in self.instructions.programs}.get(namespec)

    def elect(self, name: str | None) -> None:
        """Set the master, or None for no master."""
        self.coordinator.leadership.master = self.addresses[name] if name else None
        self.table.is_writable = name == self.addresses.local.name

    def install(self, host: str, *namespecs: str) -> None:
        """Replace the programs of a host."""
        names = (namespec.partition(":") for namespec in namespecs)
        infos = [ProcessInfo(group, name, ProcessState.STOPPED) for group, _, name in names]
        self.processes.replace(self.addresses[host], infos)

    def report(
        self,
        host: str,
        namespec: str,
        origin: Origin = Origin.MASTER,
        generation: int = 1,
        phase: Phase = Phase.RUNNING,
    ) -> None:
        """Let a host report its run 7 of a program."""
        address = self.addresses[host]
        report = ProgramReport(namespec, 7, Run("1", 7, origin, generation, phase=phase))
        record = ReportsChanged(host, "1", address.stream.reports_seq + 1, (report,))
        self.shared.reports.apply(address, record)

    def assign(self, namespec: str, host: str, replica: str = "", stopped_at: int = 0) -> None:
        """Store an assignment whose run is alive, or was stopped on its host at a timestamp."""
        run = RunRecord(host, "1", 7, 1, phase=Phase.RUNNING)
        if stopped_at:
            run = replace(run, phase=Phase.STOPPED_LOCALLY, is_alive=False, ended_at=stopped_at)
        self.table.apply([Assignment(namespec, replica, run)])

    def commit(self) -> Sequence[object]:
        """Commit the master's writes, and return them."""
        batch = self.table.begin_batch()
        self.table.commit_batch()
        return batch


def _no_loss(*lost: object) -> None:
    raise AssertionError(f"no host is lost here: {lost}")
