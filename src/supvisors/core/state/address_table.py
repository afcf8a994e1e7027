"""All addresses of the address list.

Must not touch: the state of an address.
Tests: tests/core/test_core.py.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from supvisors.core.state.address import Address
from supvisors.model import AddressState


class AddressTable:
    """The addresses in list order. Names come from outside; inside, the `Address` is the key.

    Attributes:
        names: of all addresses.
        local: the address whose agent this is.
        peers: all others.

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
        return [peer for peer in self.peers if peer.state is AddressState.RUNNING]
