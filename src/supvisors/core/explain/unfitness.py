"""Describes why a host would probably fail to run a program, and how to repair that."""

from __future__ import annotations

from typing import Final, NamedTuple

from supvisors.core.reconciler.model import Application, Slot
from supvisors.core.reconciler.placement import unfit_hosts
from supvisors.domain.runs import Defect, DoubtKind


class Unfitness(NamedTuple):
    """A clause that follows "because", and the repair."""

    problem: str
    fix: str


_DEFECTS: Final = {
    Defect.EXECUTABLE: Unfitness(
        "its executable is missing or cannot be executed",
        "install the file where that user can execute it, or correct the option 'command'",
    ),
    Defect.DIRECTORY: Unfitness(
        "its directory is missing or cannot be entered",
        "create the directory that its option 'directory' names, and let the user enter it",
    ),
    Defect.USER: Unfitness(
        "its user is missing, or supervisord cannot switch to it",
        "create the account that its option 'user' names, and run supervisord as root",
    ),
    Defect.LOG: Unfitness(
        "its log directory is missing or cannot be written",
        "create the directories of its options 'stdout_logfile' and 'stderr_logfile', and let "
        "supervisord write there",
    ),
    Defect.ENVIRONMENT: Unfitness(
        "its environment file is missing or invalid",
        "run 'supvisors check' on that host, and correct the file or its path",
    ),
    Defect.TIMEOUT: Unfitness(
        "its files or its user could not be examined in time",
        "check for a file system or a user database that hangs",
    ),
}
_DOUBTS: Final = {
    DoubtKind.DISK_FULL: Unfitness("the disk of {0} is full", "free space on that disk"),
    DoubtKind.NO_INTERFACE: Unfitness(
        "there is no interface {0}",
        "name the interface alike on all hosts, or remove its name from 'floating_address'",
    ),
    DoubtKind.NO_NETWORK: Unfitness(
        "no interface is in the subnet of {0}",
        "connect the host to that network, or leave it out of 'addresses'",
    ),
    DoubtKind.PORT_TAKEN: Unfitness(
        "another server listens on port {0}",
        "find it with 'ss -ltnp sport = :{0}', and stop it",
    ),
    DoubtKind.MISSING_PATH: Unfitness(
        "the path {0} in its command is missing, or its user cannot reach it",
        "copy the release to that host",
    ),
}


def explain_defect(defect: Defect, detail: str) -> Unfitness:
    """Describe a defect, with the host's own text if that has sent one."""
    general = _DEFECTS[defect]
    return Unfitness(detail or general.problem, general.fix)


def explain_unfit_hosts(application: Application, slot: Slot) -> dict[str, Unfitness]:
    """Describe each of a program's `unfit_hosts`."""
    texts = {}
    for host, found in unfit_hosts(application, slot).items():
        if isinstance(found, Defect):
            texts[host] = explain_defect(found, slot.reports[host].defect_detail)
        else:
            texts[host] = Unfitness(*(each.format(found.subject) for each in _DOUBTS[found.kind]))
    return texts
