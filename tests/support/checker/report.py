"""The result of a check: violated properties, and the exemptions that were used."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import StrEnum

from tests.support.checker.history import Interval


class Property(StrEnum):
    """The properties that docs/internals/checker.md defines."""

    CAUSE = "cause"
    ONE_COPY = "one-copy"
    STOP_HOLDS = "stop-holds"
    JOB_ONCE = "job-once"
    ORDER = "order"
    PLACEMENT = "placement"
    HEALTH = "health"
    COMMANDS = "commands"
    CONVERGENCE = "convergence"
    AVAILABILITY = "availability"
    NO_HARM = "no-harm"
    DEPLOYMENT = "deployment"
    PAUSE = "pause"


class Exemption(StrEnum):
    """The limits that no orchestrator can avoid."""

    #: An operator started another copy by hand.
    MANUAL_START = "manual-start"
    #: A host that is out of contact looks like a dead one, and does not receive commands.
    PARTITION = "partition"
    #: Clocks decide between a stop and a start whose hosts were out of contact.
    CLOCK_ORDER = "clock-order"
    #: A host was lost before it reported the end of a run, so the program ran again.
    UNREPORTED_END = "unreported-end"
    #: A host was lost before it reported a CONTINUE program as running, so the program moved.
    UNREPORTED_START = "unreported-start"
    #: An update stopped a program and did not finish, which looks like an operator's stop.
    UNFINISHED_UPDATE = "unfinished-update"


@dataclass(frozen=True)
class Violation:
    """One way in which a history breaks a property.

    Attributes:
        kind: a stable name for the check that failed, unique within the property.
        at_s: when the property was broken.
        is_open: the cluster still has time to do what is missing. The caller should continue
            the run and check again.
    """

    property: Property
    kind: str
    at_s: float
    detail: str
    is_open: bool = False

    def __str__(self) -> str:
        return f"{self.property}/{self.kind} at {self.at_s:.2f} s: {self.detail}"


@dataclass
class Report:
    """The violations of a history in chronological order, and the use of each exemption.

    Attributes:
        ignored: the periods in which violations are not recorded.
    """

    violations: list[Violation] = field(default_factory=list)
    exemptions: Counter[Exemption] = field(default_factory=Counter)
    ignored: Sequence[Interval] = ()

    def add(self, violation: Violation, unless: Exemption | None = None) -> None:
        """Record a violation, or count the exemption that excuses it."""
        if any(each.start_s <= violation.at_s < each.end_s for each in self.ignored):
            return
        if unless is None:
            self.violations.append(violation)
        else:
            self.exemptions[unless] += 1
