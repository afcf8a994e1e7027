"""An application with parsed rules, on a cluster that executes the master's commands."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from supvisors.core.explain.health import assess_health
from supvisors.domain.model import HealthLevel
from supvisors.domain.model import ProcessState as S
from supvisors.domain.process_info import ProcessInfo, Timing
from supvisors.domain.runs import ProgramKind
from tests.support.core.managed import ManagedCluster, SentCommand
from tests.support.rules.harness import book

HOSTS = ("beta", "gamma", "delta")
SECTIONS = {
    "ip": ProcessInfo("", "", S.STOPPED, kind=ProgramKind.FLOATING_ADDRESS),
    "redis": ProcessInfo("", "", S.STOPPED, timing=Timing(priority=1)),
    "script": ProcessInfo(
        "", "", S.STOPPED, kind=ProgramKind.ONE_SHOT, timing=Timing(has_autorestart=False)
    ),
    "worker": ProcessInfo("", "", S.STOPPED, timing=Timing(stopwaitsecs=3600)),
}


class Shop(ManagedCluster):
    """The application `shop` on `HOSTS`, with parsed rules. The master, alpha, runs nothing.

    Args:
        move_after: the value of that option, or None for its default. With 0, a test of what
            happens after the wait need not sit through it.

    Attributes:
        busy: the processes that stay STOPPING after a stop command.
    """

    def __init__(
        self,
        names: str,
        elements: str = "",
        *,
        failover: str = "together",
        only: Mapping[str, Sequence[str]] | None = None,
        others: str = "",
        move_after: int | str | None = 0,
    ) -> None:
        if move_after is not None:
            elements += f"<move_after>{move_after}</move_after>"
        shop = f'<application name="shop"><failover>{failover}</failover>{elements}</application>'
        rules = book(f"<root>{shop}{others}</root>")
        namespecs = [name if ":" in name else f"shop:{name}" for name in names.split()]
        super().__init__(
            {name: rules.process(*name.split(":")) for name in namespecs},
            {name: rules.application(name) for name in rules.applications},
            peers=HOSTS,
            only={name: (only or {}).get(name.partition(":")[2], HOSTS) for name in namespecs},
            waits=True,
        )
        for tap in self.taps.values():
            for (group, name), info in tap.known.items():
                program, _, number = name.partition("_")
                section = replace(SECTIONS.get(program, info), group=group, name=name)
                index = int(number) if number else None
                tap.known[group, name] = replace(section, program=program, index=index)
        self.busy: set[str] = set()
        self.meet()

    def _change_states(self, sent: SentCommand) -> None:
        if sent.action == "stop" and sent.namespec in self.busy:
            self.report_states(sent.namespec, sent.address, S.STOPPING)
        else:
            super()._change_states(sent)

    def started(self) -> Shop:
        self.execute_all()
        return self

    def breaks(self, name: str, *hosts: str) -> None:
        """Keep a program from starting on some hosts or on all, and end its process there."""
        namespec = f"shop:{name}"
        for host in hosts or HOSTS:
            self.answers[f"{namespec} at {host}"] = (S.STARTING, S.BACKOFF, S.FATAL)
            if host in self.where(namespec):
                self.report_states(namespec, host, S.EXITED, expected=False)

    def path(self, name: str) -> list[str]:
        """Return the host of each start of a program."""
        return [e.address for e in self.done if (e.action, e.namespec) == ("start", f"shop:{name}")]

    @property
    def health(self) -> HealthLevel:
        return assess_health(self.core.view()).applications["shop"]
