"""The desired states of processes and addresses, as registers that all agents share.

Must not touch: what is done because of a wish; files.
Invariants: of two registers of one name the higher stamp wins, then the writer's name. So all
agents agree whatever the order in which they hear; a stamp that is written is above all that its
writer had seen for the name, so no older wish undoes it. The extra arguments of a process hold for
every start of it, until an operator stops it or starts it with others.
Tests: tests/core/cluster/test_intents.py, tests/sim/.

Source: semantics, section 4 ("Intent is stored"). `started` is no wish: it says that the rules
need not start the process any more. It does not outlive all agents, and is kept as `auto`.

Where every address has a copy of a program, a copy that an operator stopped has a register of its
own. Its name is `NAMESPEC at ADDRESS`, which no process can have: agents that do not know of copies
pass it on unheeded. Only that address keeps such a stop on disk, unless the site has members.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Final, Literal

from supvisors.core import refusals
from supvisors.core.clock import NS_PER_S
from supvisors.core.messages import Intent, Wanted
from supvisors.core.outbox import Outbox
from supvisors.core.outputs import AppendRecord, PersistIntents
from supvisors.core.state.address import Address
from supvisors.core.state.process_table import ProcessTable
from supvisors.model import BY_COMMAND, ExtraArgs

#: What no rule and no repair starts.
HELD: Final[frozenset[Wanted]] = frozenset({"stopped", "disabled"})

#: What does not end that a process is disabled.
_PASSING: Final[frozenset[Wanted]] = frozenset({"stopped", "started"})

Kind = Literal["process", "address"]

#: Why a stop by Supervisor's own command is taken back.
GROUP_REMOVED: Final = "its group was removed"

#: Checksums are sums of stamps modulo this prime.
CHECKSUM_PRIME: Final = 2**31 - 1

_AT: Final = " at "


def copy_name(namespec: str, address: str) -> str:
    """Return the name of the register of one copy."""
    return f"{namespec}{_AT}{address}"


def split_name(name: str) -> tuple[str, str]:
    """Return the namespec of a register, and the address of its copy or ''."""
    namespec, _, address = name.partition(_AT)
    return namespec, address


def is_stop_by_command(intent: Intent, address: str) -> bool:
    """Tell whether a register stands for a stop by Supervisor's own command on an address."""
    return (intent.wanted, intent.why, intent.at or intent.by) == ("stopped", BY_COMMAND, address)


@dataclass(frozen=True, slots=True)
class _TentativeStop:
    """A stop by Supervisor's own command, which may turn out to be part of an update.

    Attributes:
        written: the register that this agent wrote for the stop, or to take it back.
        covered: the register that would count without the stop, None if there is none.
    """

    written: Intent
    covered: Intent | None


class Intents:
    """The registers that one agent knows.

    Args:
        extra_args: the option; it holds for programs whose rules say nothing.
        has_members: the stops of all copies are kept here, since no director believes a member.

    Attributes:
        version: rises whenever a register changes that outlives a restart.
    """

    def __init__(
        self,
        local: str,
        processes: ProcessTable,
        outbox: Outbox,
        extra_args: ExtraArgs,
        *,
        has_members: bool = False,
    ) -> None:
        self._has_members = has_members
        self._local = local
        self._processes = processes
        self._extra_args = extra_args
        self._outbox = outbox
        self._registers: dict[tuple[Kind, str], Intent] = {}
        self._tentative: dict[str, _TentativeStop] = {}
        self._once_held: set[str] = set()
        self._stamp = self._stamps_sum = self.version = 0
        self._is_loaded = self._is_unsaved = False
        self._written: list[Intent] = []

    def limit_arguments(self, extra_args: ExtraArgs) -> None:
        """Take another value of the option, as the site has grown or shrunk."""
        self._extra_args = extra_args

    def load(self, saved: Iterable[Intent]) -> None:
        """Take what was saved when the agent ended."""
        for intent in saved:
            self._take(intent)
        self._is_loaded = True

    def write(
        self,
        kind: Kind,
        names: Sequence[str],
        wanted: Wanted,
        why: str,
        wall_ns: int,
        argument: str | None = None,
        *,
        at: str = "",
        begun: int = 0,
    ) -> tuple[Intent, ...]:
        """Write registers, tell peers, and have kept what outlives a restart.

        That a process is disabled ends when it is enabled (`auto`), not when it is stopped or
        started meanwhile.

        Args:
            wall_ns: now, in POSIX ns.
            argument: extra arguments from now on, None for those that each has.
            at, begun: as in `Intent`.

        Returns:
            the registers that were written.
        """
        written = []
        for name in names:
            before = self._registers.get((kind, name))
            becomes, extra = _after(before, wanted, argument)
            if becomes != wanted and before is not None and extra == before.argument:
                continue
            self._stamp = max(self._stamp + 1, wall_ns)
            since = max(begun, before.stamp) if begun and before is not None else begun
            intent = Intent(kind, name, becomes, self._stamp, self._local, why, extra, at, since)
            written.append(intent)
        self._commit(written)
        return tuple(written)

    def stamp_at(self, wall_ns: int) -> int:
        """Return the hybrid time at a date in POSIX ns: no known register has a higher stamp.

        It is 0 after a clock that was far ahead: stamps then only count, and say nothing of time.
        """
        return max(self._stamp, wall_ns) if self._stamp < wall_ns + NS_PER_S else 0

    def _commit(self, written: Sequence[Intent]) -> None:
        self._note(written)
        lasting = self._take_all(written)
        if self._has_members:
            self._written += lasting
        for intent in written:
            self._outbox.emit(AppendRecord(intent))

    def take_written(self) -> list[Intent]:
        """Return and forget what this agent has written that members have to know."""
        written, self._written = self._written, []
        return written

    def stop_tentatively(self, name: str, wall_ns: int, at: str = "") -> None:
        """Write a stop by Supervisor's own command, so that `take_back` can undo it.

        Args:
            wall_ns: when it stopped, in POSIX ns.
            at: the member where it did, '' for this address.
        """
        covered = self.get("process", name)
        for written in self.write("process", [name], "stopped", BY_COMMAND, wall_ns, at=at):
            self._tentative[name] = _TentativeStop(written, covered)

    def take_back(self, name: str, at: str = "") -> None:
        """Undo a tentative stop, and keep an operator's wish that crossed it.

        Args:
            at: as in `stop_tentatively`.
        """
        stop = self.get("process", name)
        if stop is None or not is_stop_by_command(stop, at or self._local):
            return
        tentative = self._tentative.get(name)  # an agent that began after the stop has none
        self._uncover(stop, tentative.covered if tentative is not None else None)

    def _uncover(self, ours: Intent, covered: Intent | None) -> None:
        # The lowest stamp that wins: a wish that was written since, and is on its way, wins too.
        written = replace(
            ours, wanted="auto", why=GROUP_REMOVED, stamp=ours.stamp + 1, by=self._local, at=""
        )
        if covered is not None and covered.wanted in HELD and covered.why != BY_COMMAND:
            written = replace(written, wanted=covered.wanted, why=covered.why)
        if written.wanted != ours.wanted or ours.why == BY_COMMAND:
            self._tentative[ours.name] = _TentativeStop(written, covered)
            self._commit([written])

    def _cover(self, late: Intent) -> None:
        """Remember a peer's register that has lost against a tentative stop alone."""
        tentative = self._tentative.get(late.name)
        if tentative is None or self.get(late.kind, late.name) != tentative.written:
            return
        is_known = tentative.covered is not None and _rank(late) <= _rank(tentative.covered)
        if is_known or late.by == self._local:
            return
        self._tentative[late.name] = replace(tentative, covered=late)
        if tentative.written.why != BY_COMMAND:  # it is taken back already
            self._uncover(tentative.written, late)

    def run_with(
        self, namespecs: Iterable[str], argument: str, why: str, wall_ns: int
    ) -> tuple[Intent, ...]:
        """Let processes have these extra arguments, and what is wanted of them stay as it is.

        Args:
            wall_ns: now, in POSIX ns.

        Returns:
            the registers that were written: none of who has these arguments already.
        """
        others = [name for name in namespecs if self.argument(name) != argument]
        written = (
            self.write("process", [name], self.wanted(name), why, wall_ns, argument)
            for name in others
        )
        return tuple(intent for each in written for intent in each)

    def merge(self, intents: Sequence[Intent]) -> None:
        """Take registers that others wrote."""
        self._take_all(map(self._with_own_argument, intents))
        for intent in intents:
            self._cover(intent)

    def merge_as_director(self, intents: Sequence[Intent]) -> None:
        """Take registers that others wrote; write our wish again where an older plan overruns it.

        The master of that plan had not heard of the wish. Only its writer knows that it still
        stands. It gets the lowest stamp that wins, so that it undoes no wish from after the start.
        """
        again = [
            replace(ours, stamp=start.stamp + 1, begun=start.begun)
            for start in intents
            if (ours := self.get(start.kind, start.name)) is not None
            and ours.by == self._local
            and _is_overrun(ours, start)
        ]
        if again:
            self._commit(again)
        self.merge(intents)

    def renew_starts(self, namespecs: Iterable[str]) -> None:
        """An operator wants these to run now: no wish that their last start overran comes back.

        The stamp is one above that of such a wish, and so keeps the date of that start.
        """
        starts = filter(None, (self.get("process", name) for name in namespecs))
        begun = (each for each in starts if each.wanted == "started" and each.begun)
        self._commit([replace(s, stamp=s.stamp + 2, by=self._local, begun=0) for s in begun])

    def obey(self, intents: Sequence[Intent]) -> None:
        """As a member: take the master's registers; one that holds a process beats any of ours.

        Directors believe no stamp of a member, so that theirs need not be above it. A stop of ours
        that the master has adopted does not come back after it was lifted here.
        """
        obeyed = []
        for intent in intents:
            ours = self._registers.get((intent.kind, intent.name))
            if intent.wanted in HELD and ours is not None and ours.by == self._local:
                if intent.at == self._local and not is_stop_by_command(ours, self._local):
                    continue
                del self._registers[intent.kind, intent.name]
            obeyed.append(intent)
        self.merge(obeyed)

    def forget_unlike(self, intents: Sequence[Intent], address: Address) -> None:
        """As a member: let go of what a director has sent, and the master does not know.

        Args:
            intents: all that the master has of the processes of this address.
        """
        stamps = {intent.name: intent.stamp for intent in intents}
        for ours in self.concerning(address):
            if ours.by != self._local and stamps.get(ours.name, -1) < ours.stamp:
                del self._registers[ours.kind, ours.name]
                self._is_unsaved |= _lasts(ours)

    def save(self) -> None:
        """Have kept what nobody has waited for. Called at every tick."""
        if self._is_unsaved:
            self._keep()

    def confirm(self, intents: Sequence[Intent], wall_ns: int) -> None:
        """As the master: take registers whose operator still waits for the answer.

        A plan may have written `started` while they were on their way, which undoes no stop.

        Args:
            wall_ns: now, in POSIX ns.
        """
        self.merge(intents)
        for intent in intents:
            if intent.wanted in HELD and self.wanted(intent.name) == "started":
                self.write(intent.kind, [intent.name], intent.wanted, intent.why, wall_ns)

    def _with_own_argument(self, intent: Intent) -> Intent:
        """Return a register as it counts here."""
        if intent.kind != "process" or self.allowed(intent.name) is ExtraArgs.ALL:
            return intent
        before = self._registers.get((intent.kind, intent.name))
        if before is None or before.wanted == "stopped" != intent.wanted:
            return replace(intent, argument="")
        return replace(intent, argument=before.argument)

    def get(self, kind: Kind, name: str) -> Intent | None:
        """Return a register, None when nobody wrote it."""
        return self._registers.get((kind, name))

    def wanted(self, namespec: str) -> Wanted:
        """Return what is wanted of a process."""
        intent = self._registers.get(("process", namespec))
        return intent.wanted if intent is not None else "auto"

    def allowed(self, namespec: str) -> ExtraArgs:
        """Return which hosts may add arguments to a process.

        Unless that is `ALL`, arguments of peers do not count here, and ours go into no order.
        """
        process = self._processes.find(namespec)
        by_rule = process.rule.extra_args if process is not None else None
        return by_rule or self._extra_args

    def argument(self, namespec: str) -> str:
        """Return the extra arguments with which a process is started, whoever starts it."""
        intent = self._registers.get(("process", namespec))
        if intent is None or intent.wanted == "stopped":
            return ""
        return intent.argument if self.allowed(namespec) is not ExtraArgs.NONE else ""

    def argument_at(self, namespec: str, address: str) -> str:
        """Return the extra arguments that this agent adds to a start on an address."""
        is_given = address == self._local or self.allowed(namespec) is ExtraArgs.ALL
        return self.argument(namespec) if is_given else ""

    def is_held(self, namespec: str) -> bool:
        """Tell whether nothing but an operator may start a process."""
        return self.wanted(namespec) in HELD

    def is_held_at(self, namespec: str, address: str) -> bool:
        """Tell whether nothing but an operator may start a copy of a process."""
        return self.is_held(namespec) or self.wanted(copy_name(namespec, address)) in HELD

    def may_be_held(self, namespec: str) -> bool:
        """Tell at once whether a process or a copy of it is held, or ever was."""
        return namespec in self._once_held

    def held_copies(self, namespec: str) -> list[str]:
        """Return the names of the registers by which copies of a process are held."""
        if not self.may_be_held(namespec):
            return []
        begin = copy_name(namespec, "")
        named = (name for kind, name in self._registers if kind == "process")
        return sorted(n for n in named if n.startswith(begin) and self.wanted(n) in HELD)

    def why_no_start(self, namespecs: Iterable[str]) -> str:
        """Return why operators may not start these either, '' when they may."""
        for name in namespecs:
            if self.is_disabled(name):
                return refusals.disabled(name)
        return ""

    def is_disabled(self, namespec: str) -> bool:
        """Tell whether nobody may start a process, operators included."""
        return self.wanted(namespec) == "disabled"

    def is_drained(self, address: str) -> bool:
        """Tell whether an operator has an address drained."""
        intent = self._registers.get(("address", address))
        return intent is not None and intent.wanted == "drained"

    @property
    def checksum(self) -> int:
        """Of the stamps of all registers, above 0. A member's means nothing: it drops registers."""
        return self._stamps_sum % CHECKSUM_PRIME + 1

    def all(self) -> tuple[Intent, ...]:
        """Return every register, by kind and name."""
        return tuple(intent for _, intent in sorted(self._registers.items()))

    def concerning(self, address: Address) -> tuple[Intent, ...]:
        """Return the registers of the processes that an address has, and of its copies of them."""
        named = (process.namespec for process in self._processes.known_to(address))
        names = (each for name in named for each in (name, copy_name(name, address.name)))
        return tuple(filter(None, (self.get("process", name) for name in names)))

    def _take_all(self, intents: Iterable[Intent]) -> list[Intent]:
        """Take registers; have those kept that outlive a restart, and return them."""
        lasting, is_urgent = [], False
        for intent in intents:
            before = self._registers.get((intent.kind, intent.name))
            if self._take(intent):
                lasting.append(intent)
                # an update of many members stops and lifts thousands: they share a write a tick
                member = before.at if before and intent.why == GROUP_REMOVED else intent.at
                is_urgent |= member in ("", self._local)
        self._is_unsaved |= lasting != []
        if is_urgent:
            self._keep()
        return lasting

    def _take(self, intent: Intent) -> bool:
        self._stamp = max(self._stamp, intent.stamp)
        key = (intent.kind, intent.name)
        before = self._registers.get(key)
        if before is not None and _rank(before) >= _rank(intent):
            return False
        self._registers[key] = intent
        self._stamps_sum += intent.stamp - (before.stamp if before is not None else 0)
        self._touch(intent)
        # `started` is not saved, so every new agent hears it again; its plan is in the history
        if self._is_loaded and _kept(intent) != (_kept(before) if before is not None else "auto"):
            self._outbox.note(
                "desired state received",
                ("name", intent.name),
                ("wanted", intent.wanted),
                ("why", intent.why),
                ("by", intent.by),
                level="debug",
            )
        is_lasting = _lasts(intent) or (before is not None and _lasts(before))
        self.version += is_lasting
        return is_lasting

    def _touch(self, intent: Intent) -> None:
        if intent.kind == "address":
            self._processes.touch_all(intent.name)
            return
        named, _ = split_name(intent.name)
        if intent.wanted in HELD:
            self._once_held.add(named)
        if (process := self._processes.find(named)) is not None:
            self._processes.touch(process)

    def _keep(self) -> None:
        self._is_unsaved = False
        kept = [replace(i, wanted=_kept(i)) for i in self.all() if not self._is_elsewhere(i)]
        self._outbox.emit(PersistIntents(tuple(kept)))

    def _is_elsewhere(self, intent: Intent) -> bool:
        """Tell whether a copy is held on another host, whose disk has that."""
        _, address = split_name(intent.name)
        is_copy = intent.kind == "process" and address != "" and not self._has_members
        return is_copy and address != self._local and intent.wanted in HELD

    def _note(self, written: Sequence[Intent]) -> None:
        for intent in written:
            before = self._registers.get((intent.kind, intent.name))
            if before is None or before.wanted != intent.wanted:
                self._outbox.note(
                    "desired state changed",
                    (intent.kind, intent.name),
                    ("wanted", intent.wanted),
                    ("why", intent.why),
                    level="debug" if intent.wanted == "started" else "info",
                )


def _after(before: Intent | None, wanted: Wanted, argument: str | None) -> tuple[Wanted, str]:
    """Return what a register says after a wish: what is wanted, and the extra arguments.

    What is wanted stopped still says what it ran with, in case the stop was nobody's wish.
    """
    if before is None:
        return wanted, argument or ""
    if before.wanted == "disabled" and wanted in _PASSING:
        return "disabled", "" if wanted == "stopped" else before.argument
    if argument is not None:
        return wanted, argument
    is_over = before.wanted == "stopped" != wanted
    return wanted, "" if is_over else before.argument


def _is_overrun(wish: Intent, start: Intent) -> bool:
    """Tell whether an operator's wish came after the begin of a plan, and before its start."""
    is_between = 0 < start.begun < wish.stamp < start.stamp
    return (
        is_between and start.wanted == "started" and wish.wanted in HELD and wish.why != BY_COMMAND
    )


def _rank(intent: Intent) -> tuple[int, str, bool, str]:
    # who was not restarted still knows as `started` what others have kept as `auto`, and agents of
    # an older version pass a register on without its arguments
    return intent.stamp, intent.by, intent.wanted == "started", intent.argument


def _lasts(intent: Intent) -> bool:
    """Tell whether a register says anything that outlives a restart."""
    return _kept(intent) != "auto" or intent.argument != ""


def _kept(intent: Intent) -> Wanted:
    return "auto" if intent.wanted == "started" else intent.wanted
