"""The programs that chaos runs supervise, and their description for the checker."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final
from xml.etree import ElementTree

from supvisors.domain.rules import ConciliationStrategy, RunningFailureStrategy
from supvisors.rules import parse_rules
from tests.support.checker.history import Configuration, Deadlines, application_of

RULES: Final = Path(__file__).with_name("rules.xml").read_text()

#: These allow for real hosts on a busy machine. After a link was down for 15 s, TCP may wait about
#: as long again before it retransmits, and `recovery_s` includes that.
DEADLINES: Final = Deadlines(
    message_s=2.0, recovery_s=25.0, stop_s=45.0, settle_s=100.0, stop_timeout_s=5.0
)
CONCILIATION: Final = ConciliationStrategy.SENICIDE


@dataclass(frozen=True)
class Program:
    """How a program behaves under supervisord.

    Attributes:
        duration_s: after which it exits with status 0; 0 for a service.
        autorestart: supervisord restarts it after a crash, so no failure strategy applies.
    """

    duration_s: float = 0.0
    autorestart: bool = False


PROGRAMS: Final = {
    "shop:migrate": Program(duration_s=2.0),
    "shop:database": Program(),
    "shop:api": Program(autorestart=True),
    "web:front1": Program(),
    "web:front2": Program(autorestart=True),
    "web:proxy": Program(autorestart=True),
    "billing:mailer": Program(),
    "billing:ledger": Program(),
    "batch:report": Program(duration_s=3.0),
    "batch:idle": Program(),
    "batch:export": Program(duration_s=3.0),
    "batch:console": Program(),
}
APPLICATIONS: Final = tuple(dict.fromkeys(map(application_of, PROGRAMS)))
#: An operator stops this program before each storm, so that every storm tests that a stop holds.
STOPPED_PROGRAM: Final = "batch:idle"
#: The services that have one copy, and that run at the end of each storm.
SERVICES: Final = ("shop:database", "shop:api", "web:front1", "web:front2")
#: The programs that stay down after a crash, with their running failure strategies.
NOT_RESTARTED: Final = {
    "billing:mailer": RunningFailureStrategy.CONTINUE,
    "billing:ledger": RunningFailureStrategy.STOP_APPLICATION,
}


def programs_of(application: str) -> tuple[str, ...]:
    return tuple(name for name in PROGRAMS if application_of(name) == application)


def supervisor_sections(python: str, revision: int = 0) -> str:
    """Return the groups and programs for `supervisord.conf`.

    Args:
        revision: a new value makes `supervisorctl update` replace every group.
    """
    script = Path(__file__).with_name("program.py")
    lines = []
    for application in APPLICATIONS:
        names = {name.partition(":")[2]: name for name in programs_of(application)}
        lines += [f"[group:{application}]", f"programs = {', '.join(names)}"]
        for name, namespec in names.items():
            program = PROGRAMS[namespec]
            lines += [
                f"[program:{name}]",
                f"command = {python} -S -E {script} %(here)s {namespec} {program.duration_s}",
                f"environment = REVISION={revision}",
                "autostart = false",
                f"autorestart = {'unexpected' if program.autorestart else 'false'}",
                f"startsecs = {0 if program.duration_s else 1}",
                "startretries = 1",
                f"stopwaitsecs = {DEADLINES.stop_timeout_s:.0f}",
            ]
    return "\n".join(lines)


def rules_with(program: str, strategy: RunningFailureStrategy) -> str:
    """Return the rules with another running failure strategy for a program that has its own."""
    root = ElementTree.fromstring(RULES)
    element = root.find(f".//program[@name='{program.partition(':')[2]}']/running_failure_strategy")
    assert element is not None
    element.text = strategy.name
    return ElementTree.tostring(root, encoding="unicode")


def configuration(
    hosts: Sequence[str], directors: Sequence[str] = (), text: str = RULES
) -> Configuration:
    """Return the checker's view of the rules and options."""
    rules, _ = parse_rules(text.encode(), "rules.xml", hosts)
    return Configuration(
        hosts=tuple(hosts),
        programs={name: rules.process(*name.split(":")) for name in PROGRAMS},
        applications={name: rules.application(name) for name in APPLICATIONS},
        directors=tuple(directors),
        conciliation=CONCILIATION,
        deadlines=DEADLINES,
    )
