"""All addresses of the site.

Invariants: an address keeps its index for the life of the agent, also while it is removed.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from supvisors.core.state.address import Address, AddressTrigger
from supvisors.core.state.mask import Mask, indexes
from supvisors.model import AddressState


class AddressTable:
    """The addresses in list order. Names come from outside; inside, the `Address` is the key.

    Attributes:
        local: the address whose agent this is.
        all, others: the sets of all addresses, and of the peers.
        is_alone: there has never been a peer.

    Raises:
        AssertionError: a name is listed twice, or `local` is not listed.
    """

    def __init__(self, names: Sequence[str], local: str) -> None:
        assert len(set(names)) == len(names), f"an address is listed twice: {names}"
        assert local in names, f"{local} is not in the address list: {names}"
        self._by_index = [Address(name, index) for index, name in enumerate(names)]
        self._by_name = {address.name: address for address in self._by_index}
        #: with those that were removed: an answer or a plan may still name one
        self._ever = dict(self._by_name)
        self.local = self._by_name[local]
        self.all: Mask = (1 << len(names)) - 1
        self.others: Mask = self.all & ~self.local.bit
        self.is_alone = not self.others
        self._by_state = [self.all if s is AddressState.UNKNOWN else 0 for s in AddressState]

    @property
    def names(self) -> tuple[str, ...]:
        """The names of all addresses."""
        return tuple(self._by_name)

    @property
    def peers(self) -> tuple[Address, ...]:
        """The addresses that are not ours."""
        return tuple(address for address in self if address is not self.local)

    @property
    def slots(self) -> Sequence[Address]:
        """The addresses by index, removed ones included."""
        return self._by_index

    def add(self, name: str) -> Address:
        """List an address as UNKNOWN: at the end, or where it stood before it was removed."""
        assert name not in self._by_name, f"{name} is listed already"
        address = self._ever.get(name)
        if address is None:
            address = self._ever[name] = self._by_name[name] = Address(name, len(self._by_index))
            self._by_index.append(address)
        else:
            address.forget()
            self._by_name = {a.name: a for a in self.of(self.all | address.bit)}
        self.all, self.others = self.all | address.bit, self.others | address.bit
        self.is_alone = False
        self.put(address, AddressState.UNKNOWN)
        return address

    def remove(self, peer: Address) -> None:
        """List a peer no more; no set has it from now on."""
        del self._by_name[peer.name]
        self.all, self.others = self.all & ~peer.bit, self.others & ~peer.bit
        self._by_state[peer.state] &= ~peer.bit

    def __iter__(self) -> Iterator[Address]:
        return iter(self._by_name.values())

    def __len__(self) -> int:
        return len(self._by_name)

    def __getitem__(self, name: str) -> Address:
        return self._ever[name]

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
        if state is address.state or not address.bit & self.all:
            return False
        self.put(address, state)
        return True

    def put(self, address: Address, state: AddressState) -> None:
        """Let an address be in a state; without `fire` that is for copies of a view."""
        self._by_state[address.state] &= ~address.bit
        self._by_state[state] |= address.bit
        address.state = state
