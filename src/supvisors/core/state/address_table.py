"""All addresses of the address list.

Must not touch: why an address changes its state.
Tests: tests/core/test_core.py.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from supvisors.core.state.address import Address, AddressTrigger
from supvisors.core.state.mask import Mask, indexes
from supvisors.model import AddressState


class AddressTable:
    """The addresses in list order. Names come from outside; inside, the `Address` is the key.

    Attributes:
        names: of all addresses.
        local: the address whose agent this is.
        peers: all others.
        all, others: the sets of all addresses, and of the peers.

    Raises:
        AssertionError: a name is listed twice, or `local` is not listed.
    """

    def __init__(self, names: Sequence[str], local: str) -> None:
        assert len(set(names)) == len(names), f"an address is listed twice: {names}"
        assert local in names, f"{local} is not in the address list: {names}"
        self._by_name = {name: Address(name, index) for index, name in enumerate(names)}
        self.names = tuple(names)
        self.local = self._by_name[local]
        self.peers = tuple(address for address in self if address is not self.local)
        self.all: Mask = (1 << len(names)) - 1
        self.others: Mask = self.all & ~self.local.bit
        self._by_index = tuple(self)
        self._by_state = [self.all if s is AddressState.UNKNOWN else 0 for s in AddressState]

    def __iter__(self) -> Iterator[Address]:
        return iter(self._by_name.values())

    def __len__(self) -> int:
        return len(self._by_name)

    def __getitem__(self, name: str) -> Address:
        return self._by_name[name]

    def get(self, name: str) -> Address | None:
        """Return an address by its name, None when it is not listed."""
        return self._by_name.get(name)

    def peer(self, name: str) -> Address | None:
        """Return a peer by its name, None for the local address and for one that is not listed."""
        address = self._by_name.get(name)
        return address if address is not self.local else None

    def running_peers(self) -> list[Address]:
        """Return the peers that are RUNNING."""
        return self.of(self.in_state(AddressState.RUNNING) & self.others)

    def of(self, mask: Mask) -> list[Address]:
        """Return the addresses of a set, in list order."""
        return [self._by_index[index] for index in indexes(mask)] if mask else []

    def each(self, mask: Mask) -> Iterator[Address]:
        """Yield what `of` returns, for a caller that may need only the first ones."""
        return map(self._by_index.__getitem__, indexes(mask))

    def mask(self, names: Iterable[str]) -> Mask:
        """Return the set of those names that are listed."""
        mask = 0
        for name in names:
            if (address := self._by_name.get(name)) is not None:
                mask |= address.bit
        return mask

    def in_state(self, *states: AddressState) -> Mask:
        """Return the addresses that are in one of these states, ours included."""
        mask = 0
        for state in states:
            mask |= self._by_state[state]
        return mask

    def fire(self, address: Address, trigger: AddressTrigger) -> bool:
        """Move an address by its table; return whether its state changed."""
        state = address.after(trigger)
        if state is address.state:
            return False
        self.put(address, state)
        return True

    def put(self, address: Address, state: AddressState) -> None:
        """Let an address be in a state; without `fire` that is for copies of a view."""
        self._by_state[address.state] &= ~address.bit
        self._by_state[state] |= address.bit
        address.state = state
