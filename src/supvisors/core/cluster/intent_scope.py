"""The registers that a start or a stop concerns: those of a process, or of one copy.

Must not touch: the registers' own rules (`intents.py`); plans.
Invariants: of a program of which every address has a copy, what an operator does on one address
concerns that address alone; a fenced host speaks for itself.
Tests: tests/core/orchestration/test_copies.py, tests/core/orchestration/test_process_watch.py.
"""

from __future__ import annotations

from collections.abc import Iterable

from supvisors.core.cluster.intents import HELD, Intents, copy_name
from supvisors.core.messages import Intent
from supvisors.core.state.address import SHUT_OUT, Address
from supvisors.core.state.address_table import AddressTable
from supvisors.core.state.process import Process
from supvisors.model import AddressState, ProcessState


def is_held(process: Process, intents: Intents) -> bool:
    """Tell whether an operator wants a process to run nowhere, be it copy by copy."""
    name = process.namespec
    known = [address.name for address in process.infos]
    return intents.is_held(name) or (
        known != [] and all(intents.is_held_at(name, address) for address in known)
    )


def said_ms(intent: Intent, addresses: AddressTable) -> int:
    """Return when a register was written, by the clock here, in POSIX ms."""
    by = addresses.get(intent.by)
    return by.here_ms(intent.stamp) if by is not None else intent.stamp // 1_000_000


def is_last_word(
    intent: Intent, process: Process, addresses: AddressTable, but: Address | None = None
) -> bool:
    """Tell whether a register is newer than all that any host, but one, tells of its process."""
    said = said_ms(intent, addresses)
    return all(a is but or a.here_ms(info.event_ns) < said for a, info in process.infos.items())


def has_loaded(process: Process, intents: Intents) -> bool:
    """Tell whether a loader has done its work, though its supervisord may have forgotten that."""
    status = process.status
    if not process.rule.wait_exit or status is None:
        return False
    if status.state is ProcessState.STOPPED:  # its supervisord was started again since
        return process.managed and intents.wanted(process.namespec) == "started"
    return status.state is ProcessState.EXITED and status.expected_exit


def reach(process: Process, addresses: AddressTable) -> list[Address] | None:
    """Return the addresses whose copies an operator's stop concerns, None for all.

    Where a fence leaves this address among half of the others or fewer, only those are meant.
    """
    near = [a for a in addresses if a.state is AddressState.RUNNING]
    is_fenced = any(a.state in SHUT_OUT for a in addresses)
    is_cut_off = is_fenced and 2 * len(near) <= len(addresses)
    return near if is_cut_off and not process.rule.single else None


def stopped(process: Process, addresses: AddressTable) -> list[str]:
    """Return the registers of a process that an operator wants stopped wherever it runs."""
    near = reach(process, addresses)
    if near is None:
        return [process.namespec]
    return [copy_name(process.namespec, address.name) for address in near]


def stopped_at(process: Process, address: Address) -> str:
    """Return the register of a process that an operator stops at its supervisord."""
    name = process.namespec
    return name if process.rule.single else copy_name(name, address.name)


def lift_at(
    process: Process, address: Address, intents: Intents, why: str, wall_ns: int
) -> tuple[Intent, ...]:
    """End what forbids a process to run on the address where an operator starts it.

    Where all copies were held, the others stay so.

    Args:
        wall_ns: now, in POSIX ns.

    Returns:
        the registers that were written.
    """
    name, copy = process.namespec, copy_name(process.namespec, address.name)
    written: tuple[Intent, ...] = ()
    intents.renew_starts([name])
    if intents.is_held(name):
        written = intents.write("process", [name], "started", why, wall_ns)
        if written and not process.rule.single:
            others = [a for a in sorted(process.infos) if a not in process.alive]
            still = [copy_name(name, other.name) for other in others if other is not address]
            written += intents.write("process", still, "stopped", why, wall_ns)
    if intents.wanted(copy) in HELD:
        written += intents.write("process", [copy], "auto", why, wall_ns)
    return written


def left_running(processes: Iterable[Process], intents: Intents) -> list[str]:
    """Return a line for each of these that runs on since it is disabled."""
    return [
        f"{process.namespec} was left running on "
        f"{', '.join(a.name for a in process.alive)} "
        "because it is disabled and could not be started "
        "again. Hint: run 'supvisors enable "
        f"{process.namespec}' first"
        for process in processes
        if process.alive and intents.is_disabled(process.namespec)
    ]
