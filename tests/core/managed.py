"""A master among peers whose supervisords do as they are told, or fail as a test wants."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from supvisors.core import Core, CoreOptions, PeerLimits, Policy
from supvisors.core.inputs import (
    CallResultReceived,
    Input,
    LocalResult,
    MasterRequest,
    Started,
    TapRecord,
    Wake,
)
from supvisors.core.messages import CallResult, Heartbeat, Request, RequestAction, Vote
from supvisors.core.outputs import CompleteRequest, InstructPlugin, Output, RunLocal, SendCall
from supvisors.core.records import RulesRecord
from supvisors.core.rulebook import RuleBook
from supvisors.core.view import Wanted, Why
from supvisors.model import (
    BY_COMMAND,
    ApplicationRule,
    ApplicationStatus,
    ExitFacts,
    ProcessInfo,
    ProcessRule,
    ProcessState,
    ProcessStatus,
    SupvisorsState,
)
from supvisors.runs import Instructions, RunCommand
from tests.core.fixed_rules import FixedRules
from tests.core.stage import LOCAL, Peer, Stage
from tests.core.taps import Tap

S = ProcessState
#: What a supervisord tells of an order: of a start, of a stop.
WELL: Mapping[str, tuple[S, ...]] = {
    "start": (S.STARTING, S.RUNNING),
    "stop": (S.STOPPING, S.STOPPED),
}


@dataclass(frozen=True)
class Told:
    """One order to one supervisord."""

    verb: str
    namespec: str
    address: str
    call_id: str
    cause: str = ""
    argument: str = ""
    run: RunCommand | None = None

    @property
    def words(self) -> str:
        return f"{self.verb} {self.namespec} at {self.address}"


class Managed(Stage):
    """See the card.

    Args:
        rules: by namespec: every host knows these programs.
        applications: their rules, by default of rank 1.
        only: for some programs, the hosts that know them.
        plain: programs that no rule names.
        directors: who may lead, none for all.
        started: what was kept.

    Attributes:
        answers: for some namespecs, or `namespec at address`, what becomes of a start in the place
            of RUNNING.
        refuses: for some namespecs, or `namespec at address`, the fault of an order.
        mute: namespecs whose orders nobody answers and nothing comes of.
        done: every order that was obeyed, in order.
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
            )
            for address in (LOCAL, *peers)
        }
        heartbeat = Heartbeat(0, SupvisorsState.OPERATION, ready=True, heard=(LOCAL,))
        actors = {name: Peer(name, heartbeat, self.taps[name]) for name in peers}
        options = CoreOptions(PeerLimits(), quorum, directors, policy or Policy())
        core = Core(
            (LOCAL, *peers),
            LOCAL,
            options,
            rules=book,
            parse_rules=lambda record: self.books.get(record.digest),
            incarnation="1",
        )
        super().__init__(core, actors)
        self.answers: dict[str, tuple[S, ...]] = {}
        self.refuses: dict[str, str] = {}
        self.mute: set[str] = set()
        self.done: list[Told] = []
        self._wall_ns = 0
        self._request = 0
        self._direct_commands: list[Told] = []
        self._asked: set[str] = set()
        self.turn(started or Started())
        self.turn(self.taps[LOCAL].loaded())
        if not waits:
            self.meet()

    def meet(self) -> None:
        """Let all peers be RUNNING, and alpha lead in epoch 1."""
        self.seconds(1)
        for peer in self.peers.values():
            if peer.heartbeats:
                self.turn(peer.fetched())
        vote = Vote(1, LOCAL, "1")
        for peer in self.peers.values():
            peer.heartbeat = replace(peer.heartbeat, vote=vote, obeyed=1)
        self.seconds(1)
        assert self.core.view().master == LOCAL

    def turn(self, input_: Input) -> list[Output]:
        """Handle an input, and then the wake-ups that are due at once."""
        outputs = super().turn(input_)
        wake_count = 0
        while (due_s := self.core.deadline()) is not None and due_s <= self.now:
            wake_count += 1
            assert wake_count < 1000, "the core keeps asking for a wake-up at once"
            outputs = outputs + super().turn(Wake())
        for output in outputs:
            if isinstance(output, RunLocal):
                told = (output.verb, output.namespec, LOCAL, output.call_id)
                self._direct_commands.append(Told(*told, output.cause, output.argument, output.run))
            elif isinstance(output, InstructPlugin):
                self._instruct(output.instructions)
            elif isinstance(output, SendCall) and output.call.call_id not in self._asked:
                call = output.call
                self._asked.add(call.call_id)  # a peer does it once, however often it is asked
                where = (call.verb, call.namespec, output.address, call.call_id)
                self._direct_commands.append(Told(*where, call.cause, call.argument, call.run))
        return outputs

    def _instruct(self, instructions: Instructions) -> None:
        """Instruct the local plugin. Of the peers' agents, only the hybrid clocks are modelled."""
        self.taps[LOCAL].runs.instruct(instructions)
        for peer in self.peers.values():
            if peer.heartbeats:
                peer.tap.runs.instruct(Instructions(instructions.timestamp))

    # --- what supervisords do --------------------------------------------------------------

    def obey(self) -> list[str]:
        """Let every order be done, and those that follow; return them in words, in order."""
        begin = len(self.done)
        while self._direct_commands:
            told = self._direct_commands.pop(0)
            if told.namespec in self.mute:
                continue
            self.done.append(told)
            self._obey(told)
        return [told.words for told in self.done[begin:]]

    def live(self, seconds: int) -> list[str]:
        """Let seconds pass, with every order done within one; return them in words, in order."""
        done: list[str] = []
        for _ in range(seconds):
            self.seconds(1)
            done += self.obey()
        return done

    def drop_orders(self) -> None:
        """Let the network lose what is ordered, and each repetition of it."""
        self._direct_commands.clear()

    def obey_unanswered(self) -> None:
        """Execute the first command, and drop its response."""
        told = self._direct_commands.pop(0)
        assert self.taps[told.address].command(told.verb, told.namespec, told.run)
        self._change_states(told)

    def pending(self) -> list[str]:
        """Return the orders that were not obeyed yet, in words."""
        return [told.words for told in self._direct_commands]

    def obey_first(self) -> str:
        """Let the first order be done."""
        told = self._direct_commands.pop(0)
        self.done.append(told)
        self._obey(told)
        return told.words

    def _obey(self, told: Told) -> None:
        anywhere = self.refuses.get(told.namespec, "")
        fault = self.refuses.get(f"{told.namespec} at {told.address}", anywhere)
        answer = CallResult(told.call_id, fault, f"{told.namespec} refused" if fault else "")
        if told.address == LOCAL:
            self.turn(LocalResult(answer.call_id, answer.fault, answer.text))
        else:
            self.turn(CallResultReceived(told.address, answer))
        if told.verb not in (*WELL, "cancel") or (fault and told.run is None):
            return
        tap = self.taps[told.address]
        if fault and told.verb != "start":
            return
        acts = tap.command(told.verb, told.namespec, told.run)
        if acts and fault:
            tap.runs.gave_up(told.namespec, answer.text)
            tap.runs.gone(told.namespec)
        elif acts:
            self._change_states(told)
        if (record := tap.changed_reports()) is not None:
            self.hear(told.address, record)

    def _change_states(self, told: Told) -> None:
        states = WELL[told.verb]
        if told.verb == "start":
            states = self.answers.get(told.namespec, states)
            states = self.answers.get(f"{told.namespec} at {told.address}", states)
        self.tell(told.namespec, told.address, *states, cause=told.cause)

    def tell(
        self,
        namespec: str,
        address: str,
        *states: S,
        cause: str = "",
        expected: bool = True,
        again: bool = False,
        exit_facts: ExitFacts | None = None,
    ) -> None:
        """Let a supervisord tell changes of a process."""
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
            self.hear(address, change)

    def hear(self, address: str, record: TapRecord) -> None:
        """Deliver a record of a supervisord."""
        self.turn(record if address == LOCAL else self.peers[address].got(record))

    def remove_group(self, address: str, group: str = "shop") -> None:
        """Stop a group and remove it, as the first half of `supervisorctl update` does."""
        tap = self.taps[address]
        for info in list(tap.known.values()):
            if info.group == group and info.state is S.RUNNING:
                tap.runs.stop_locally(info.namespec, "update")
                self.tell(info.namespec, address, S.STOPPING, S.STOPPED, cause=BY_COMMAND)
        self.hear(address, tap.remove(group, caller="update"))

    def update(self, address: str, names: Sequence[str], group: str = "shop") -> None:
        """Run `supervisorctl update` for a group that has these programs from now on."""
        self.remove_group(address, group)
        infos = [ProcessInfo(group, name, S.STOPPED) for name in names]
        self.hear(address, self.taps[address].add(group, infos))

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
        self.turn(self.peers[address].fetched())

    def lose(self, address: str) -> None:
        """Let a host be lost, and all that its silence brings about happen."""
        self.peers[address].heartbeats = False
        self.seconds(6)

    # --- operators -------------------------------------------------------------------------

    def ask_master(
        self,
        verb: RequestAction,
        *names: str,
        strategy: str = "",
        wait: bool = True,
        k: int = 1,
        argument: str = "",
        address: str = "",
    ) -> int:
        """Let an operator want something of the master; return the request."""
        self._request += 1
        wanted = Request(verb, names, strategy, argument, k, address=address)
        self.turn(MasterRequest(self._request, wanted, wait))
        return self._request

    def apply_rules(self, rules: RuleBook) -> None:
        """Store other rules, as `supvisors rules apply` does."""
        digest = str(len(self.books))
        self.books[digest] = rules
        self.turn(MasterRequest(0, Request("apply_rules", rules=RulesRecord(digest=digest))))

    def wish(self, wanted: Wanted, *names: str) -> None:
        """Let an operator stop, disable or enable processes, or drain or undrain a host."""
        verbs: dict[Wanted, RequestAction] = {
            "auto": "undrain" if names[0] in self.taps else "enable",
            "stopped": "stop_process",
            "disabled": "disable",
            "drained": "drain",
        }
        self.ask_master(verbs[wanted], *names)

    def response(self, request: int) -> CompleteRequest | None:
        """Return what an operator was told, None while he waits."""
        found = [o for o in self.outputs if isinstance(o, CompleteRequest) and o.request == request]
        assert len(found) <= 1, f"{request} was answered twice: {found}"
        return found[0] if found else None

    # --- what is shown ---------------------------------------------------------------------

    def where(self, namespec: str) -> tuple[str, ...]:
        """Return where a process is."""
        return self.status(namespec).addresses

    def status(self, namespec: str) -> ProcessStatus:
        return self.why(namespec).status

    def why(self, namespec: str) -> Why:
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
    """Return rules of required processes of `shop` by their start ranks."""
    return {
        f"shop:{name}": ProcessRule(required=True, start_sequence=number)
        for name, number in numbers.items()
    }
