"""The table of all addresses of the cluster.

An address keeps its index as long as the agent runs, even while it is removed.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from supvisors.core.state.address import Address, AddressTrigger
from supvisors.core.state.address_set import NO_ADDRESSES, AddressSet
from supvisors.domain.model import AddressState


class AddressTable:
    """All hosts of the cluster as `Address` objects in list order, by name, index and state.

    Attributes:
        local: the address of this agent.
        all: the set of all addresses.
        others: the set of all peers.
        is_alone: there has never been a peer.

    Raises:
        AssertionError: a name is listed twice, or `local` is not listed.
    """

    def __init__(self, names: Sequence[str], local: str) -> None:
        assert len(set(names)) == len(names), f"an address is listed twice: {names}"
        assert local in names, f"{local} is not in the address list: {names}"
        self._by_index = [Address(name, index) for index, name in enumerate(names)]
        self._by_name = {address.name: address for address in self._by_index}
        #: Includes removed addresses, because a response or a plan may still refer to them.
        self._ever = dict(self._by_name)
        self.local = self._by_name[local]
        self.all = AddressSet.below(len(names))
        self.others = self.all - self.local.as_set
        self.is_alone = not self.others
        self._by_state = [NO_ADDRESSES] * len(AddressState)
        self._by_state[AddressState.UNKNOWN] = self.all

    @property
    def names(self) -> tuple[str, ...]:
        """The names of all addresses."""
        return tuple(self._by_name)

    @property
    def peers(self) -> tuple[Address, ...]:
        """All addresses except the local one."""
        return tuple(address for address in self if address is not self.local)

    @property
    def slots(self) -> Sequence[Address]:
        """All hosts that were ever listed, including removed ones, by their index."""
        return self._by_index

    def add(self, name: str) -> Address:
        """Add an address as UNKNOWN, at its former index if it had one, otherwise at the end."""
        assert name not in self._by_name, f"{name} is listed already"

        address = self._ever.get(name)
        if address is None:
            address = Address(name, len(self._by_index))
            self._ever[name] = address
            self._by_name[name] = address
            self._by_index.append(address)
        else:
            address.forget()
            self._by_name = {a.name: a for a in self.of(self.all | address.as_set)}

        self.all |= address.as_set
        self.others |= address.as_set
        self.is_alone = False
        self.put(address, AddressState.UNKNOWN)
        return address

    def remove(self, peer: Address) -> None:
        """Remove a peer from the table and its sets. The index stays reserved."""
        del self._by_name[peer.name]
        self.all -= peer.as_set
        self.others -= peer.as_set
        self._by_state[peer.state] -= peer.as_set

    def __iter__(self) -> Iterator[Address]:
        return iter(self._by_name.values())

    def __len__(self) -> int:
        return len(self._by_name)

    def __getitem__(self, name: str) -> Address:
        return self._ever[name]

    def get(self, name: str) -> Address | None:
        """Return the address with this name, or None if it is not listed."""
        return self._by_name.get(name)

    def peer(self, name: str) -> Address | None:
        """Return the peer with this name, or None if the name is local or not listed."""
        address = self._by_name.get(name)
        return address if address is not self.local else None

    def running_peers(self) -> list[Address]:
        """Return the peers that are RUNNING."""
        return self.of(self.in_state(AddressState.RUNNING) & self.others)

    def of(self, addresses: AddressSet) -> list[Address]:
        """Return the addresses of a set, in list order."""
        if addresses is NO_ADDRESSES:  # the usual case
            return []
        return [self._by_index[index] for index in addresses.indexes()]

    def each(self, addresses: AddressSet) -> Iterator[Address]:
        """Yield the addresses of a set lazily in list order, for callers that may stop early."""
        return map(self._by_index.__getitem__, addresses.indexes())

    def set_of(self, names: Iterable[str]) -> AddressSet:
        """Return the set of the addresses with these names, ignoring unknown names."""
        addresses = NO_ADDRESSES
        for name in names:
            if (address := self._by_name.get(name)) is not None:
                addresses |= address.as_set
        return addresses

    def in_state(self, state: AddressState, *more_states: AddressState) -> AddressSet:
        """Return the addresses that are in one of these states, including the local one."""
        addresses = self._by_state[state]
        for other in more_states:
            addresses |= self._by_state[other]
        return addresses

    def fire(self, address: Address, trigger: AddressTrigger) -> bool:
        """Apply an event to a host's state machine, and return whether its state changed."""
        state = address.after(trigger)
        if state is address.state or address not in self.all:
            return False
        self.put(address, state)
        return True

    def put(self, address: Address, state: AddressState) -> None:
        """Set the state of a host without checking that the transition is allowed; see `fire`."""
        self._by_state[address.state] -= address.as_set
        self._by_state[state] |= address.as_set
        address.state = state
