"""The programs and rules of a simulated cluster, and a generator for random ones."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from random import Random
from typing import Final, Literal

from supvisors.core import Policy
from supvisors.core.rulebook import RuleBook
from supvisors.domain.process_info import DEFAULT_TIMING, Timing
from supvisors.domain.rules import (
    ApplicationRule,
    ConciliationStrategy,
    ProcessRule,
    RunningFailureStrategy,
    StartingFailureStrategy,
    StartingStrategy,
)
from supvisors.domain.runs import ProgramKind
from tests.support.core.fixed_rules import FixedRules

Key = tuple[str, str]
Autorestart = Literal["never", "unexpected", "always", "random"]

#: The digest of the rules file that contains `Workload.edited_rules`.
EDITED: Final = "edited"
#: The programs that operators scale, by the namespec of each process.
SCALED: Final = {
    "office:desk": "staff",
    "office:mail": "staff",
    "office:clock": "clock",
    "shop:db": "db",
    "blog:worker_0": "worker",
    "blog:worker_1": "worker",
}
#: CONFIG, LESS_LOADED and MOST_LOADED. `placements.py` adds those that need nodes or an operator.
BASIC_STRATEGIES: Final = tuple(StartingStrategy)[:3]
#: The running failure strategies that do not end the cluster.
BASIC_FAILURE_STRATEGIES: Final = tuple(RunningFailureStrategy)[:4]


@dataclass(frozen=True)
class Program:
    """How a program is configured and behaves, on every host.

    Attributes:
        autostart: the probability that supervisord starts it.
        autorestart: Supervisor's option; `random` decides again at each crash.
        start_failures: the probability that one attempt to start it fails.
        exits: it exits by itself, after a time in the range `runtime_s`.
        success: the probability that such an exit is an expected one.
        stop_time_s: the range of the time that it takes to stop.
        ready_after_s: the range of the time until it passes a readiness check; None for never.
        hangs_after_s: the same until it then fails a liveness check for good.
        missing_on: the hosts that define its group without it.
    """

    autostart: float = 0.0
    autorestart: Autorestart = "never"
    start_failures: float = 0.0
    exits: bool = False
    success: float = 1.0
    runtime_s: tuple[float, float] = (0.3, 4.0)
    stop_time_s: tuple[float, float] = (0.01, 1.5)
    ready_after_s: tuple[float, float] | None = (0.0, 0.0)
    hangs_after_s: tuple[float, float] | None = None
    kind: ProgramKind = ProgramKind.SERVER
    timing: Timing = DEFAULT_TIMING
    missing_on: tuple[str, ...] = ()


_UNMANAGED: Final = Program(autostart=0.7, autorestart="random", start_failures=0.2)


@dataclass(frozen=True, kw_only=True)
class Workload:
    """The configuration of a cluster, and how much happens to its programs.

    The three probabilities of events apply each time that the simulation picks a host, which it
    does every 0.4 s until the faults end.

    Attributes:
        programs: every program, managed or not.
        process_rules: by namespec.
        has_group: the probability that a host's configuration contains a group.
        crashes: the probability that a managed program exits.
        manual_actions: the probability that `supervisorctl` starts or stops a managed program.
        updates: the probability that `supervisorctl` adds, removes or updates a group.
        command_interval_s: the mean time between two commands; 0 for no random commands.
        nodes: the host string of each host; empty if every host is a node of its own.
        more_strategies: the starting strategies that commands use besides the basic ones.
        labels: the option of that name, by host.
        indexes: by namespec, the index of each process whose name uses `process_num`.
        has_patterns: the rules match the applications by pattern instead of by name.
        hangs: the probability that a process begins to fail its liveness check, at each attempt.
        edited_rules: the process rules that an operator changes once the cluster has settled.
        exits_on_shutdown: the probability that a program exits by itself when its host shuts down,
            because systemd sends SIGTERM to all processes of the unit.
        released: the processes that each release changes, which are in one group. If there are
            any, the hosts have configuration files, and take part in deployments.
    """

    programs: Mapping[Key, Program]
    process_rules: Mapping[str, ProcessRule] = field(default_factory=dict)
    application_rules: Mapping[str, ApplicationRule] = field(default_factory=dict)
    policy: Policy = field(default_factory=Policy)
    quorum: int | None = None
    has_group: float = 1.0
    crashes: float = 0.0
    manual_actions: float = 0.0
    updates: float = 0.0
    command_interval_s: float = 0.0
    nodes: Mapping[str, str] = field(default_factory=dict)
    more_strategies: tuple[StartingStrategy, ...] = ()
    labels: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    indexes: Mapping[str, int] = field(default_factory=dict)
    has_patterns: bool = False
    hangs: float = 0.0
    edited_rules: Mapping[str, ProcessRule] = field(default_factory=dict)
    exits_on_shutdown: float = 0.0
    released: tuple[Key, ...] = ()

    @cached_property
    def rules(self) -> RuleBook:
        return FixedRules(
            self.process_rules, self.application_rules, has_patterns=self.has_patterns
        )

    def rules_of(self, digest: str) -> RuleBook:
        """Return the rules in a file. All files but the edited one differ only in their digest."""
        if digest != EDITED:
            return self.rules
        return replace(self, process_rules={**self.process_rules, **self.edited_rules}).rules

    @cached_property
    def groups(self) -> Mapping[str, tuple[str, ...]]:
        """The names of the programs in each group."""
        groups = dict.fromkeys(group for group, _ in self.programs)
        return {group: tuple(n for g, n in self.programs if g == group) for group in groups}

    @property
    def has_rules(self) -> bool:
        return bool(self.process_rules)

    def program(self, key: Key) -> Program:
        """Return how a program behaves."""
        return self.programs.get(key, _UNMANAGED)

    def section(self, key: Key) -> str:
        """Return the name of the `[program:x]` section that defines a process."""
        return SCALED.get(":".join(key), key[1])

    def pool(self, key: Key) -> list[str]:
        """Return the names of the other processes that `numprocs` creates with this one."""
        group, name = key
        numbered = [each for each in self.groups[group] if f"{group}:{each}" in self.indexes]
        others = (each for each in numbered if each != name and name in numbered)
        return [each for each in others if self.section((group, each)) == self.section(key)]

    def is_single(self, namespec: str) -> bool:
        """Return whether a second copy of a process is a conflict."""
        return namespec in self.process_rules and self.process_rules[namespec].single


_PLAIN_GROUPS: Final = {
    "shop": ("web", "db"),
    "office": ("desk", "mail", "clock"),
    "yard": ("gate",),
}
#: A cluster without rules, whose programs and groups change all the time.
PLAIN: Final = Workload(
    programs={
        (group, name): _UNMANAGED for group, names in _PLAIN_GROUPS.items() for name in names
    },
    quorum=1,
    has_group=0.7,
    updates=0.1,
)


def random_workload(rng: Random, hosts: tuple[str, ...], *, is_busy: bool) -> Workload:
    """Return a cluster with random rules.

    It has an application with an init job (`shop`), one with a replica on each host (`office`),
    programs and applications with start sequence 0 (`lab`), a job that runs on request (`batch`),
    and an unmanaged program (`yard`).

    Args:
        is_busy: crashes, updates and commands come at random, and not only as planned faults.
    """
    strategies = [*BASIC_FAILURE_STRATEGIES, _RESTART] if rng.random() < 0.6 else [_RESTART]

    def rule(sequence: int, *, wait_exit: bool = False) -> ProcessRule:
        some = tuple(rng.sample(hosts, rng.randint(1, len(hosts))))
        return ProcessRule(
            required=sequence > 0 and rng.random() < 0.5,
            start_sequence=sequence,
            expected_loading=rng.choice([0, 5, 5, 20, 60]),
            addresses=("*",) if rng.random() < 0.7 else some,
            stop_sequence=rng.choice([None, None, None, 1, 2]),
            wait_exit=wait_exit,
            starting_failure_strategy=rng.choice([*StartingFailureStrategy]),
            running_failure_strategy=rng.choice(strategies),
        )

    noise = 1.0 if is_busy else 0.0
    conciliation = rng.choice([*ConciliationStrategy, ConciliationStrategy.USER])
    return Workload(
        programs=_random_programs(rng, is_busy=is_busy),
        process_rules={
            "shop:load": rule(1, wait_exit=True),
            "shop:db": rule(2),
            "shop:web": rule(3),
            "office:desk": rule(1),
            "office:mail": rule(rng.choice([1, 2])),
            "office:clock": ProcessRule(
                single=False, start_sequence=2, running_failure_strategy=_RESTART
            ),
            "lab:bench": rule(1),
            "lab:probe": rule(0),
            "batch:report": rule(rng.choice([0, 1])),
        },
        application_rules={
            "shop": ApplicationRule(start_sequence=1),
            "office": ApplicationRule(
                start_sequence=rng.choice([1, 2]),
                starting_strategy=rng.choice([None, *BASIC_STRATEGIES]),
            ),
            "lab": ApplicationRule(start_sequence=rng.choice([0, 3])),
            "batch": ApplicationRule(start_sequence=rng.choice([0, 0, 2])),
        },
        policy=Policy(rng.choice([*BASIC_STRATEGIES]), conciliation),
        quorum=rng.choice([None, None, None, 1]),
        has_group=rng.choice([0.8, 1.0, 1.0]),
        crashes=noise * rng.choice([0.0, 0.02, 0.1, 0.3]),
        manual_actions=noise * rng.choice([0.0, 0.0, 0.02, 0.1]),
        updates=noise * rng.choice([0.0, 0.025]),
        command_interval_s=rng.choice([0.0, 0.7, 3.0, 10.0] if is_busy else [0.0, 8.0, 20.0]),
    )


_RESTART: Final = RunningFailureStrategy.RESTART_PROCESS
_AUTORESTARTS: Final[tuple[Autorestart, ...]] = ("never", "never", "unexpected", "always")
_SERVICES: Final = (
    ("shop", "db"),
    ("shop", "web"),
    ("office", "desk"),
    ("office", "mail"),
    ("lab", "bench"),
    ("lab", "probe"),
)


def _random_programs(rng: Random, *, is_busy: bool) -> dict[Key, Program]:
    failures = [0.0, 0.05, 0.2] if is_busy else [0.0]
    programs: dict[Key, Program] = {
        key: Program(
            autorestart=rng.choice(_AUTORESTARTS),
            start_failures=rng.choice(failures),
            stop_time_s=rng.choice([(0.01, 1.5), (0.01, 1.5), (2.0, 8.0)]),
        )
        for key in _SERVICES
    }
    for key in (("shop", "load"), ("batch", "report")):
        programs[key] = Program(
            start_failures=rng.choice(failures),
            exits=True,
            success=rng.choice([0.9, 1.0]),
            runtime_s=rng.choice([(0.3, 4.0), (3.0, 15.0)]),
        )
    programs["office", "clock"] = Program(
        autostart=rng.choice([0.0, 1.0]),
        autorestart="unexpected",
        start_failures=rng.choice(failures),
    )
    programs["yard", "gate"] = _UNMANAGED
    if rng.random() < 0.2:
        programs[rng.choice(_SERVICES)] = Program(start_failures=1.0)
    if rng.random() < 0.25:
        programs[rng.choice(_SERVICES)] = Program(exits=True, success=0.0)  # a crash loop
    return programs
