"""Where a process starts: which addresses its rule allows, and which of them is chosen.

Must not touch: how an address came to its state or its loading; orders.
Invariants: what does not fit is never chosen; the same candidates give the same choice; what was
ordered and is not shown yet counts as if it ran. A choice visits only the addresses that have the
program.
Tests: tests/core/orchestration/test_placement.py, tests/core/orchestration/test_plan_executor.py.

Source: semantics, section 7.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from supvisors.core.cluster.intents import Intents
from supvisors.core.orchestration.plan import Job, Plan
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.address_table import AddressTable
from supvisors.core.state.process import Process
from supvisors.model import AddressMarker, AddressState, ProcessRule, StartingStrategy, own_index

LOADING_MAX: Final = 100


@dataclass(frozen=True, slots=True)
class Candidate:
    """An address as a start looks at it.

    Attributes:
        drained: an operator has it drained.
        knows: its supervisord has the program.
        present: the process is there already.
        loading: sum of the expected loadings there, in percent, with what is on its way; it
            may exceed 100.
        avoided: another one is to be found.
        unable: its supervisord has tried, and cannot start the process.
        is_leaving: its agent said good-bye, and takes no order until it is back.
        held: an operator stopped the copy there.
    """

    address: Address
    drained: bool = False
    knows: bool = True
    present: bool = False
    loading: int = 0
    avoided: bool = False
    unable: bool = False
    is_leaving: bool = False
    held: bool = False


@dataclass(frozen=True, slots=True)
class Placement:
    """The outcome of a choice.

    Attributes:
        address: the chosen one, None when none fits.
        refused: each address that does not fit, and why not.
    """

    address: Address | None
    refused: Mapping[Address, str]

    @property
    def text(self) -> str:
        """Why none fits, for people."""
        return "no host can run it: " + "; ".join(
            f"{a.name} {why}" for a, why in self.refused.items()
        )


def allowed(rule: ProcessRule, process_name: str, addresses: Sequence[str]) -> tuple[str, ...]:
    """Return the addresses that a rule names, in the order in which it prefers them.

    Args:
        addresses: names of the address list.
    """
    if rule.addresses is AddressMarker.ALL:
        return tuple(addresses)
    if rule.addresses is AddressMarker.OWN_INDEX:
        index = own_index(process_name)
        return (addresses[index],) if index is not None and index < len(addresses) else ()
    return tuple(name for name in rule.addresses if name in addresses)


def why_not(rule: ProcessRule, named: Collection[str], candidate: Candidate) -> str:
    """Return why a process cannot start on an address, '' when it can.

    Args:
        named: the addresses that the rule allows.
    """
    if candidate.address.name not in named:
        return "is not an address of its rule"
    if candidate.address.state is not AddressState.RUNNING:
        return f"is {candidate.address.state.name}"
    reasons = (
        (candidate.is_leaving, "has no agent at the moment"),
        (candidate.avoided, "does not obey the master yet"),
        (candidate.unable, "could not start it"),
        (candidate.held, "had it until an operator stopped it there"),
        (candidate.drained, "is drained"),
        (not candidate.knows, "does not have the program"),
        (candidate.present, "has it already"),
    )
    for speaks_against, why in reasons:
        if speaks_against:
            return why
    if candidate.loading + rule.expected_loading > LOADING_MAX:
        return f"is loaded with {candidate.loading} %, and {rule.expected_loading} % more is asked"
    return ""


def choose(
    rule: ProcessRule,
    process_name: str,
    candidates: Sequence[Candidate],
    strategy: StartingStrategy,
    prefer: str | None = None,
    named: Sequence[str] | None = None,
) -> Placement:
    """Choose the address on which a process starts.

    Args:
        candidates: in list order: ties go to the first.
        prefer: an address that is taken whenever it fits.
        named: what `allowed` returns, where the candidates are not all addresses.
    """
    if named is None:
        named = allowed(rule, process_name, [candidate.address.name for candidate in candidates])
    is_named = frozenset(named)
    refused = {c.address: why for c in candidates if (why := why_not(rule, is_named, c))}
    fitting = {c.address.name: c for c in candidates if c.address not in refused}
    if not fitting:
        return Placement(None, refused)
    if prefer in fitting:
        return Placement(fitting[prefer].address, refused)
    if strategy is StartingStrategy.CONFIG:
        return Placement(next(fitting[name].address for name in named if name in fitting), refused)
    sign = 1 if strategy is StartingStrategy.LESS_LOADED else -1
    return Placement(min(fitting.values(), key=lambda c: sign * c.loading).address, refused)


class _Refusals(Mapping[Address, str]):
    """Why addresses do not fit; for those that lack the program that is found only when asked.

    Args:
        having: the addresses that have the program.
        refused: those of them that do not fit.
    """

    def __init__(
        self,
        addresses: AddressTable,
        having: Collection[Address],
        refused: Mapping[Address, str],
        why_not_at: Callable[[Address], str],
    ) -> None:
        self._addresses, self._having, self._refused = addresses, having, refused
        self._why_not_at = why_not_at

    def __contains__(self, address: object) -> bool:
        return address in self._refused or address not in self._having

    def __getitem__(self, address: Address) -> str:
        return self._refused[address] if address in self._having else self._why_not_at(address)

    def __iter__(self) -> Iterator[Address]:
        return (address for address in self._addresses if address in self)

    def __len__(self) -> int:
        return sum(1 for _ in self)


class Placer:
    """Where processes may start now.

    Args:
        strategy: the option `starting_strategy`.
    """

    def __init__(self, shared: Shared, intents: Intents, strategy: StartingStrategy) -> None:
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._intents = intents
        self._strategy = strategy

    def place(
        self,
        plan: Plan | None,
        process: Process,
        ordered: Iterable[Job] = (),
        avoided: Address | None = None,
        unable: Collection[Address] = (),
        back: Collection[Address] = (),
    ) -> Placement:
        """Return where a process would start now, and why not elsewhere.

        Args:
            plan: the plan that starts it, None when nobody does.
            ordered: the starts that their addresses do not show yet.
            avoided: an address that is chosen only when no other fits.
            unable: addresses that cannot start it.
            back: addresses where it ran until now, and starts again although they are drained.
        """
        by_rule = self._processes.rule_of(process.group).starting_strategy
        asked = plan.strategy if plan is not None else None
        home = plan.homes.get(process.namespec) if plan is not None else None
        name, rule, pending = process.namespec, process.rule, _loadings(ordered)
        having = {a: None for a in sorted(process.infos) if a.bit & self._addresses.all}

        def candidate(address: Address) -> Candidate:
            return Candidate(
                address,
                self._intents.is_drained(address.name) and address not in back,
                address in having,
                process.is_alive_at(address),
                self._processes.load_of(address) + pending.get(address, 0),
                unable=address in unable,
                is_leaving=address.beat is not None and address.beat.leaving is not None,
                held=not rule.single and self._intents.is_held_at(name, address.name),
            )

        def why_not_at(address: Address) -> str:
            return why_not(rule, self._named(process, [address]), candidate(address))

        candidates, named = list(map(candidate, having)), self._named(process, having)
        strategy, chosen = asked or by_rule or self._strategy, None
        if avoided is not None:
            others = [replace(c, avoided=c.address is avoided) for c in candidates]
            chosen = choose(rule, process.name, others, strategy, home, named)
        if chosen is None or chosen.address is None:
            chosen = choose(rule, process.name, candidates, strategy, home, named)
        refused = _Refusals(self._addresses, having, chosen.refused, why_not_at)
        return Placement(chosen.address, refused)

    def _named(self, process: Process, among: Iterable[Address]) -> tuple[str, ...]:
        """Return what `allowed` does; of the addresses that are not among these, some lack."""
        is_by_index = process.rule.addresses is AddressMarker.OWN_INDEX
        names = self._addresses.names if is_by_index else [address.name for address in among]
        return allowed(process.rule, process.name, names)


def _loadings(ordered: Iterable[Job]) -> dict[Address, int]:
    """Return for each address the loading of these starts."""
    loadings: dict[Address, int] = {}
    for job in ordered:
        loadings[job.address] = loadings.get(job.address, 0) + job.process.rule.expected_loading
    return loadings
