"""Builds short histories by hand for the tests of the checker."""

from __future__ import annotations

from dataclasses import replace
from typing import Any, Final

from supvisors.domain.rules import ApplicationRule, ProcessRule, RunningFailureStrategy
from tests.support.checker.check import check
from tests.support.checker.history import (
    NEVER,
    Action,
    Breakdown,
    Command,
    Configuration,
    Ending,
    Fault,
    FaultKind,
    History,
    HostLoss,
    Installation,
    Origin,
    Result,
    Run,
    application_of,
)
from tests.support.checker.report import Exemption

HOSTS: Final = ("alpha", "beta", "gamma")
#: Later than every deadline of the events in these tests.
END_S: Final = 1000.0


def rule(sequence: int = 1, strategy: str = "RESTART_PROCESS", **options: Any) -> ProcessRule:
    """Return the rule of a program."""
    return ProcessRule(
        start_sequence=sequence,
        running_failure_strategy=RunningFailureStrategy[strategy],
        **options,
    )


class Builder:
    """A history of three hosts that have all programs from time 0 on.

    Args:
        sequences: the start sequences of applications; 1 for all others.
        options: further fields of the `Configuration`.
    """

    def __init__(
        self, rules: dict[str, ProcessRule], sequences: dict[str, int] | None = None, **options: Any
    ) -> None:
        names = map(application_of, rules)
        applications = {name: ApplicationRule((sequences or {}).get(name, 1)) for name in names}
        self.history = History(
            Configuration(hosts=HOSTS, programs=rules, applications=applications, **options)
        )
        self.history.installations += [Installation(n, host, 0.0) for n in rules for host in HOSTS]

    def run(
        self,
        program: str,
        host: str,
        start_s: float,
        end_s: float = NEVER,
        ending: Ending | None = None,
        origin: Origin = Origin.AGENT,
    ) -> Run:
        """Add a run that takes one second to start and, if it is stopped, one second to stop."""
        run = Run(program, host, origin, start_s, end_s=end_s, ending=ending)
        if ending is not Ending.START_FAILED:
            run.running_s = start_s + 1.0
        if ending not in (Ending.COMPLETED, Ending.CRASHED, Ending.START_FAILED, Ending.POWER_LOST):
            run.stopping_s = end_s - 1.0
        self.history.runs.append(run)
        self.history.runs.sort(key=lambda each: each.start_s)
        return run

    def command(
        self,
        action: Action,
        at_s: float,
        *targets: str,
        host: str = "alpha",
        result: Result = Result.SUCCEEDED,
        until_s: float | None = None,
    ) -> None:
        """Add a command, which waits for its result if `until_s` is given."""
        command = Command(action=action, host=host, issued_s=at_s, targets=targets, result=result)
        command.waits = until_s is not None
        if result is not Result.PENDING:
            command.answered_s = until_s or at_s + 0.1
        self.history.commands.append(command)

    def fault(self, kind: FaultKind, host: str, start_s: float, end_s: float) -> None:
        """Add a fault of one host."""
        self.history.faults.append(Fault(kind, (host,), start_s, end_s))

    def break_down(
        self, program: str, *hosts: str, start_s: float = 0, end_s: float = NEVER
    ) -> None:
        """Add a period in which a program cannot work on some hosts, by default on any."""
        self.history.breakdowns.append(Breakdown(program, hosts or HOSTS, start_s, end_s))

    def declare_lost(self, host: str, at_s: float) -> None:
        """Add a master's declaration that a host is lost."""
        self.history.losses.append(HostLoss(host, at_s))

    def take_down(
        self, host: str, start_s: float, end_s: float = NEVER, ending: Ending = Ending.POWER_LOST
    ) -> None:
        """Add a downtime of a host. The caller ends the runs."""
        self.fault(FaultKind.HOST_DOWN, host, start_s, end_s)
        self.reinstall(host, start_s, end_s, ending)

    def reinstall(self, host: str, start_s: float, end_s: float, ending: Ending) -> None:
        """Remove the programs of a host for a period."""
        for each in list(self.history.installations):
            if each.host == host and each.end_s == NEVER:
                each.end_s = start_s
                each.ending = ending
                if end_s < NEVER:
                    self.history.installations.append(Installation(each.program, host, end_s))

    def violations(self) -> set[str]:
        """Return the final violations, as `property/kind`."""
        report = check(self.history, END_S)
        assert not any(violation.is_open for violation in report.violations)
        return {f"{violation.property}/{violation.kind}" for violation in report.violations}

    def exemptions(self) -> set[Exemption]:
        """Return the exemptions that the history needs, after asserting that it is accepted."""
        assert self.violations() == set()
        return set(check(self.history, END_S).exemptions)


def with_rule(history: Builder, application: ApplicationRule) -> Builder:
    configuration = history.history.configuration
    history.history.configuration = replace(configuration, applications={"shop": application})
    return history
