"""A master core with simulated supervisords that execute its commands or fail on demand."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from supvisors.core import Core, CoreOptions, PeerLimits, Policy
from supvisors.core.protocol.inputs import (
    CallResultReceived,
    Input,
    LocalResult,
    MasterRequest,
    Started,
    TapRecord,
    Wake,
)
from supvisors.core.protocol.messages import CallResult, Heartbeat, Vote
from supvisors.core.protocol.outputs import (
    CompleteRequest,
    InstructPlugin,
    Output,
    RunLocal,
    SendCall,
)
from supvisors.core.protocol.records import RulesRecord
from supvisors.core.rulebook import RuleBook
from supvisors.core.view import IntentState, ProcessExplanation
from supvisors.domain.model import (
    ApplicationStatus,
    ExitFacts,
    ProcessState,
    ProcessStatus,
    SupvisorsState,
)
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import ApplicationRule, ProcessRule
from supvisors.domain.runs import (
    BY_COMMAND,
    BY_NOTHING,
    Instruction,
    Instructions,
    ProcessCause,
    RunCommand,
)
from tests.support.core.commands import command_for
from tests.support.core.fixed_rules import FixedRules
from tests.support.core.stage import LOCAL, Peer, Stage
from tests.support.core.taps import Tap

S = ProcessState
#: The states that a supervisord reports after a successful start or stop.
SUCCESS_STATES: Mapping[str, tuple[S, ...]] = {
    "start": (S.STARTING, S.RUNNING),
    "stop": (S.STOPPING, S.STOPPED),
}


@dataclass(frozen=True)
class SentCommand:
    """One command that the core sent to a supervisord."""

    action: str
    namespec: str
    address: str
    call_id: str
    cause: ProcessCause = BY_NOTHING
    argument: str = ""
    run: RunCommand | None = None

    @property
    def words(self) -> str:
        return f"{self.action} {self.namespec} at {self.address}"


class ManagedCluster(Stage):
    """The master alpha and its peers. Commands stay pending until the test executes them.

    Args:
        rules: the process rules by namespec. Every host has these programs.
        applications: the application rules. The default has start sequence 1.
        only: for programs that exist on some hosts only, those hosts.
        plain: the namespecs of programs without a rule.
        waits: whether to leave the election to the test, which then calls `meet`.
        directors: the hosts that can become master; empty for all.
        started: the saved state with which the agent starts.
        is_batched: as in a real agent, the control loop runs at the wake-up after an event.

    Attributes:
        answers: the states that follow a start instead of STARTING and RUNNING, by namespec or by
            "namespec at address".
        refuses: the fault with which a command is rejected, with the same keys.
        mute: the namespecs whose commands are dropped without a response.
        done: the executed commands, in order.
    """

    def __init__(
        self,
        rules: Mapping[str, ProcessRule],
        applications: Mapping[str, ApplicationRule] | None = None,
        *,
        peers: Sequence[str] = ("beta", "gamma"),
        only: Mapping[str, Sequence[str]] | None = None,
        plain: Sequence[str] = (),
        policy: Policy | None = None,
        quorum: int | None = None,
        waits: bool = False,
        directors: Sequence[str] = (),
        started: Started | None = None,
        is_batched: bool = False,
    ) -> None:
        self.books: dict[str, RuleBook] = {}
        ranked = {name.partition(":")[0]: ApplicationRule(1) for name in rules}
        book = FixedRules(rules, {**ranked, **(applications or {})})
        names = (*rules, *plain)
        self.taps = {
            address: Tap(
                address,
                known=_known(names, address, only or {}),
                wall_ns=lambda: round(self.now * 1e9),
                monotonic_s=lambda: self.now,
            )
            for address in (LOCAL, *peers)
        }
        heartbeat = Heartbeat(0, SupvisorsState.OPERATION, ready=True, reachable=(LOCAL,))
        actors = {name: Peer(name, heartbeat, self.taps[name]) for name in peers}
        options = CoreOptions(
            PeerLimits(), quorum, directors, policy or Policy(), is_batched=is_batched
        )
        core = Core(
            (LOCAL, *peers),
            LOCAL,
            options,
            rules=book,
            parse_rules=lambda record: self.books.get(record.digest),
            restore_rules=lambda record, sections: replace(record, sections="".join(sections)),
            incarnation="1",
        )
        super().__init__(core, actors)
        self.answers: dict[str, tuple[S, ...]] = {}
        self.refuses: dict[str, str] = {}
        self.mute: set[str] = set()
        self.done: list[SentCommand] = []
        self._wall_ns = 0
        self._request = 0
        self._direct_commands: list[SentCommand] = []
        self._asked: set[str] = set()
        self.handle_input(started or Started())
        self.handle_input(self.taps[LOCAL].loaded())
        if not waits:
            self.meet()

    def meet(self) -> None:
        """Bring all peers to RUNNING and make alpha the master in epoch 1."""
        self.seconds(1)
        for peer in self.peers.values():
            if peer.heartbeats:
                self.handle_input(peer.fetched())
        vote = Vote(1, LOCAL, "1")
        for peer in self.peers.values():
            peer.heartbeat = replace(peer.heartbeat, vote=vote, followed_epoch=1)
        self.seconds(1)
        assert self.core.view().master == LOCAL

    def handle_input(self, input_: Input) -> list[Output]:
        """Handle an input, and then the wake-ups that are due at once."""
        outputs = super().handle_input(input_)
        wake_count = 0
        while (due_s := self.core.deadline()) is not None and due_s <= self.now:
            wake_count += 1
            assert wake_count < 1000, "the core keeps asking for a wake-up at once"
            outputs = outputs + super().handle_input(Wake())
        for output in outputs:
            if isinstance(output, RunLocal):
                sent = (output.action, output.namespec, LOCAL, output.call_id)
                self._direct_commands.append(
                    SentCommand(*sent, output.cause, output.argument, output.run)
                )
            elif isinstance(output, InstructPlugin):
                self._instruct(output.instructions)
            elif isinstance(output, SendCall) and output.call.call_id not in self._asked:
                call = output.call
                self._asked.add(call.call_id)  # a peer executes a retried call only once
                where = (call.action, call.namespec, output.address, call.call_id)
                self._direct_commands.append(
                    SentCommand(*where, call.cause, call.argument, call.run)
                )
        return outputs

    def _instruct(self, instructions: Instructions) -> None:
        """Instruct the local plugin. The peers only get the time, fencing and services."""
        self.taps[LOCAL].runs.instruct(instructions)
        common = tuple(
            Instruction(each.namespec, self_fence_s=each.self_fence_s, is_service=each.is_service)
            for each in instructions.programs
            if each.self_fence_s or each.is_service
        )
        for peer in self.peers.values():
            if peer.heartbeats:
                peer.tap.runs.instruct(Instructions(instructions.timestamp, programs=common))

    # --- simulated supervisords ------------------------------------------------------------

    def execute_all(self) -> list[str]:
        """Execute pending commands until none is left; return their descriptions in order."""
        begin = len(self.done)
        while self._direct_commands:
            sent = self._direct_commands.pop(0)
            if sent.namespec in self.mute:
                continue
            self.done.append(sent)
            self._execute(sent)
        return [sent.words for sent in self.done[begin:]]

    def run_for(self, seconds: int) -> list[str]:
        """Advance `seconds`, executing commands each second; return their descriptions."""
        done: list[str] = []
        for _ in range(seconds):
            self.seconds(1)
            done += self.execute_all()
        return done

    def drop_commands(self) -> None:
        """Drop the pending commands and all their retries, as a network fault would."""
        self._direct_commands.clear()

    def execute_without_response(self) -> None:
        """Execute the first command, and drop its response."""
        sent = self._direct_commands.pop(0)
        assert self.taps[sent.address].command(sent.action, sent.namespec, sent.run)
        self._change_states(sent)

    def pending(self) -> list[str]:
        """Return the descriptions of the commands that have not been executed yet."""
        return [sent.words for sent in self._direct_commands]

    def execute_first(self) -> str:
        """Execute the first pending command and return its description."""
        sent = self._direct_commands.pop(0)
        self.done.append(sent)
        self._execute(sent)
        return sent.words

    def _execute(self, sent: SentCommand) -> None:
        anywhere = self.refuses.get(sent.namespec, "")
        fault = self.refuses.get(f"{sent.namespec} at {sent.address}", anywhere)
        answer = CallResult(sent.call_id, fault, f"{sent.namespec} refused" if fault else "")
        if sent.address == LOCAL:
            self.handle_input(LocalResult(answer.call_id, answer.fault, answer.text))
        else:
            self.handle_input(CallResultReceived(sent.address, answer))
        if sent.action not in (*SUCCESS_STATES, "cancel", "self_fence") or (
            fault and sent.run is None
        ):
            return
        tap = self.taps[sent.address]
        if fault and sent.action != "start":
            return
        acts = tap.command(sent.action, sent.namespec, sent.run, sent.cause)
        if acts and fault:
            tap.runs.gave_up(sent.namespec, answer.text)
            tap.runs.gone(sent.namespec)
        elif acts:
            self._change_states(sent)
        if (record := tap.changed_reports()) is not None:
            self.deliver(sent.address, record)

    def _change_states(self, sent: SentCommand) -> None:
        states = SUCCESS_STATES[sent.action]
        if sent.action == "start":
            states = self.answers.get(sent.namespec, states)
            states = self.answers.get(f"{sent.namespec} at {sent.address}", states)
        self.report_states(sent.namespec, sent.address, *states, cause=sent.cause)

    def report_states(
        self,
        namespec: str,
        address: str,
        *states: S,
        cause: ProcessCause = BY_NOTHING,
        expected: bool = True,
        again: bool = False,
        exit_facts: ExitFacts | None = None,
    ) -> None:
        """Report a sequence of states of a process from the supervisord on `address`."""
        group, _, name = namespec.partition(":")
        for state in states:
            self._wall_ns = max(self._wall_ns + 1_000_000, round(self.now * 1e9))
            change = self.taps[address].change(
                group,
                name,
                state,
                wall_ns=self._wall_ns,
                expected=expected,
                cause=cause,
                again=again,
                exit_facts=exit_facts,
            )
            self.deliver(address, change)

    def deliver(self, address: str, record: TapRecord) -> None:
        """Deliver a record of a supervisord."""
        self.handle_input(record if address == LOCAL else self.peers[address].got(record))

    def remove_group(self, address: str, group: str = "shop") -> None:
        """Stop a group and remove it, as the first half of `supervisorctl update` does."""
        tap = self.taps[address]
        for info in list(tap.known.values()):
            if info.group == group and info.state is S.RUNNING:
                tap.runs.stop_locally(info.namespec, "update")
                self.report_states(info.namespec, address, S.STOPPING, S.STOPPED, cause=BY_COMMAND)
        self.deliver(address, tap.remove(group, caller="update"))

    def update(self, address: str, names: Sequence[str], group: str = "shop") -> None:
        """Run `supervisorctl update` for a group that has these programs from now on."""
        self.remove_group(address, group)
        infos = [ProcessInfo(group, name, S.STOPPED) for name in names]
        self.deliver(address, self.taps[address].add(group, infos))

    def come_back(self, address: str, boot: str = "b2") -> None:
        """Let a host come back with a new supervisord, which has started nothing."""
        peer = self.peers[address]
        peer.tap.reboot(boot)
        peer.boot = boot
        peer.number = 0
        self.reconnect(address)
        self.seconds(2)

    def reconnect(self, address: str) -> None:
        """Make a host reachable again, with whatever it runs."""
        self.peers[address].heartbeats = True
        self.seconds(1)
        self.handle_input(self.peers[address].fetched())

    def lose(self, address: str) -> None:
        """Stop a host's heartbeats and advance until it is declared lost."""
        self.peers[address].heartbeats = False
        self.seconds(6)

    # --- operators -------------------------------------------------------------------------

    def ask_master(
        self,
        action: str,
        *names: str,
        strategy: str = "",
        wait: bool = True,
        k: int = 0,
        argument: str = "",
        address: str = "",
        count: int = 0,
        is_from_supervisorctl: bool = False,
    ) -> int:
        """Send an operator's request to the master and return its ID."""
        self._request += 1
        wanted = command_for(
            action,
            names,
            strategy=strategy,
            argument=argument,
            at_a_time=k,
            address=address,
            count=count,
            is_from_supervisorctl=is_from_supervisorctl,
        )
        self.handle_input(MasterRequest(self._request, wanted, wait))
        return self._request

    def apply_rules(self, rules: RuleBook) -> None:
        """Store other rules, as `supvisors rules apply` does."""
        digest = str(len(self.books))
        self.books[digest] = rules
        self.handle_input(
            MasterRequest(0, command_for("apply_rules", rules=RulesRecord(digest=digest)))
        )

    def set_intent(self, wanted: IntentState, *names: str) -> None:
        """Stop, disable or enable processes, or drain or undrain a host."""
        actions: dict[IntentState, str] = {
            "auto": "undrain" if names[0] in self.taps else "enable",
            "stopped": "stop_process",
            "disabled": "disable",
            "drained": "drain",
        }
        self.ask_master(actions[wanted], *names)

    def response(self, request: int) -> CompleteRequest | None:
        """Return the response to a request, or None while it is pending."""
        found = [o for o in self.outputs if isinstance(o, CompleteRequest) and o.request == request]
        assert len(found) <= 1, f"{request} was answered twice: {found}"
        return found[0] if found else None

    # --- queries ---------------------------------------------------------------------------

    def where(self, namespec: str) -> tuple[str, ...]:
        """Return the hosts on which a process is present."""
        return self.status(namespec).addresses

    def status(self, namespec: str) -> ProcessStatus:
        return self.why(namespec).status

    def why(self, namespec: str) -> ProcessExplanation:
        found = self.core.why(namespec)
        assert found is not None, namespec
        return found

    def application(self, name: str) -> ApplicationStatus:
        (found,) = (a for a in self.core.view().applications if a.application_name == name)
        return found

    @property
    def supvisors(self) -> str:
        return self.core.view().supvisors.state.name


def _known(
    names: Sequence[str], address: str, only: Mapping[str, Sequence[str]]
) -> dict[tuple[str, str], ProcessInfo]:
    found = {}
    for each in names:
        if address in only.get(each, (address,)):
            group, _, name = each.partition(":")
            found[group, name] = ProcessInfo(group, name, S.STOPPED)
    return found


def ranks(**numbers: int) -> dict[str, ProcessRule]:
    """Return rules for required programs of `shop`, given as name=start_sequence."""
    return {
        f"shop:{name}": ProcessRule(required=True, start_sequence=number)
        for name, number in numbers.items()
    }
