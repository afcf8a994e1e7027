"""The desired state that the agent has passed to the plugin, and the reasons to reject a start."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from enum import Enum, auto
from typing import Final, Literal

from supvisors.domain.patterns import OWN_GROUPS, Matcher, Pattern, compile_pattern
from supvisors.domain.runs import GroupRule, Instruction, Instructions
from supvisors.domain.sections import NO_LOADED_CHECKS, LoadedChecks
from supvisors.supervision.runs.loaded_checks import with_loaded_checks
from supvisors.supervision.runs.programs import Program

_NO_INSTRUCTION: Final = Instruction("")


class Rejection(Enum):
    """The reason why a program may not be started."""

    #: The command is for another incarnation or its ID is used up, or `autostart` has already run.
    STALE = auto()
    LEAVING = auto()
    ALIVE = auto()
    DISABLED = auto()
    SURPLUS = auto()
    STOPPED = auto()
    #: The program is new on a member, which cannot know yet whether it was stopped.
    UNCHECKED = auto()
    #: The program is self-fenced, and the start is not the master's.
    SELF_FENCED = auto()
    #: The program's application has `failover`, so its `autostart` is ignored.
    FAILOVER = auto()
    #: The program has `failover`, and the master keeps it running on another host.
    ELSEWHERE = auto()
    #: The program has `failover`, and a start here could duplicate it or split its application.
    NOT_HOME = auto()
    #: The program's section has `schedule`, but the master starts it as a service.
    JOB = auto()
    NO_PERMIT = auto()
    #: The program would be suspended at once, because the directors' permit has expired.
    SUSPENDED = auto()
    #: The master's `self_fence` differs from this host's.
    OTHER_RULES = auto()
    #: An update is replacing the scheduled job, and would stop the run at once.
    REPLACED = auto()


class StartConditions:
    """The agent's last instructions, and the state of this host, on which a start depends.

    Attributes:
        instructions: the last ones from the agent.
        loaded_checks: by group and process name, unless all come from the cluster's rules.
        is_connected: returns whether the agent is connected to the plugin.
        leaving: why supervisord is stopping all programs, or None if it is not.
        silent_since_s: when the host lost contact with the cluster, or None while it has a master.
        lacks_permit: the permit guard has suspended this host's programs, or would do so.
    """

    def __init__(self, is_connected: Callable[[], bool]) -> None:
        self.instructions = Instructions()
        self.is_connected = is_connected
        self.leaving: Literal["shutdown", "reload"] | None = None
        self.silent_since_s: float | None = None
        self.lacks_permit = False
        self.loaded_checks: dict[str, Mapping[str, LoadedChecks]] = {}
        self._by_name: dict[str, Instruction] = {}
        #: By namespec, the cached results of `with_loaded_checks`.
        self._with_checks: dict[str, Instruction] = {}
        self._unchecked_patterns: list[Pattern] = []
        self.set_group_rules(())

    def set_instructions(self, instructions: Instructions, now_s: float) -> None:
        self.instructions = instructions
        before, self._by_name = self._by_name, {e.namespec: e for e in instructions.programs}
        # Most instructions survive a change, and parsing their checks again is slow.
        self._with_checks = {
            name: cached
            for name, cached in self._with_checks.items()
            if name in before and before[name] is self._by_name.get(name)
        }
        self._unchecked_patterns = list(map(compile_pattern, instructions.unchecked_patterns))
        self.set_group_rules(instructions.group_rules)
        if not instructions.silent_ms:
            self.silent_since_s = None
        elif self.silent_since_s is None:  # a restarted agent knows less about this
            self.silent_since_s = now_s - instructions.silent_ms / 1000

    def set_loaded_checks(self, group: str, checks: Mapping[str, LoadedChecks]) -> None:
        """Replace the checks of a group's processes, which are given by process name."""
        self._with_checks.clear()
        self.loaded_checks.pop(group, None)
        if own := {name: each for name, each in checks.items() if each != NO_LOADED_CHECKS}:
            self.loaded_checks[group] = own

    def checks_of(self, namespec: str) -> LoadedChecks:
        """Return the checks in the section from which this host has loaded a process."""
        group, _, name = namespec.partition(":")
        return self.loaded_checks.get(group, {}).get(name, NO_LOADED_CHECKS)

    def set_group_rules(self, rules: Sequence[GroupRule]) -> None:
        """Set which groups have `failover`; raise ValueError if a pattern is invalid."""
        self._failover_by_pattern = Matcher({r.text: r.has_failover for r in rules if r.is_pattern})
        self._failover_by_name = {r.text: r.has_failover for r in rules if not r.is_pattern}
        self._failover_by_name.update(dict.fromkeys(OWN_GROUPS, False))

    def set_leaving(self, mode: Literal["shutdown", "reload"] | None) -> None:
        self.leaving = mode

    @property
    def has_master(self) -> bool:
        """Whether the agent is connected and follows a master."""
        return self.is_connected() and self.silent_since_s is None

    def instruction(self, namespec: str) -> Instruction:
        """Return a program's own instruction, else that of its group, else the default.

        The checks of its loaded section replace those of the cluster's rules.
        """
        if cached := self._with_checks.get(namespec):
            return cached

        own = self._by_name.get(namespec)
        found = own or self._by_name.get(f"{namespec.partition(':')[0]}:*", _NO_INSTRUCTION)
        checks = self.checks_of(namespec)
        if checks is not NO_LOADED_CHECKS:
            found = self._with_checks[namespec] = with_loaded_checks(found, checks)
        return found

    def group_of(self, namespec: str) -> list[Instruction]:
        """Return all instructions for the group of a program."""
        prefix = f"{namespec.partition(':')[0]}:"
        return [each for name, each in self._by_name.items() if name.startswith(prefix)]

    def has_failover(self, namespec: str) -> bool:
        group = namespec.partition(":")[0]
        return bool(self._failover_by_name.get(group, self._failover_by_pattern.find(group)))

    def is_unchecked(self, namespec: str) -> bool:
        """Return whether a managed program is new on a member; see `Rejection.UNCHECKED`."""
        group = namespec.partition(":")[0]
        if namespec in self._by_name or group in OWN_GROUPS:
            return False
        matches = (pattern.matches(group) for pattern in self._unchecked_patterns)
        return group in self.instructions.unchecked_groups or any(matches)

    def is_stopped(self, program: Program) -> bool:
        """Return whether an operator stopped the program, and no later start here undid that."""
        return self.instruction(program.namespec).stopped_at > program.generation

    def obstacle(self, program: Program) -> Rejection | None:
        """Return the reason that prevents every kind of start of a program, or None."""
        instruction = self.instruction(program.namespec)
        if self.leaving is not None:
            return Rejection.LEAVING
        if program.run is not None and program.run.is_alive:
            return Rejection.ALIVE
        if instruction.surplus_of:
            return Rejection.SURPLUS
        return Rejection.DISABLED if instruction.is_disabled else None

    def forbids_spawn(self, namespec: str) -> bool:
        """Return whether a new process of a program could work beside its replacement."""
        return self.lacks_permit and self.instruction(namespec).suspends
