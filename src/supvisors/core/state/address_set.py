"""An immutable set of addresses, stored as the bits of one integer.

Bit `i` stands for entry `i` of the address list. A union, intersection or count takes a fraction of
a microsecond even with thousands of addresses, so a question about all peers needs no loop.

Every iteration of the event loop does dozens of these operations, and few of them change anything.
They therefore return an existing set where they can, instead of allocating an equal one.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Final, Protocol

#: The largest set that is written as a list of indexes. Larger sets are written in hexadecimal.
INDEXES_MAX: Final = 8


class _Member(Protocol):
    """Any object that can be in an `AddressSet`, because it has its own one-element set."""

    as_set: AddressSet


class AddressSet:
    """A set of addresses, with the operators of `frozenset`: `in`, `|`, `&`, `-`, `^` and `<=`.

    Use `AddressTable.of` to get the `Address` objects, and `AddressTable.set_of` to build a set
    from names.
    """

    __slots__ = ("_bits",)

    def __init__(self, bits: int) -> None:
        self._bits: Final = bits

    @staticmethod
    def of(addresses: Iterable[_Member]) -> AddressSet:
        """Return the set of these addresses."""
        result = NO_ADDRESSES
        for address in addresses:
            result |= address.as_set
        return result

    @staticmethod
    def below(index: int) -> AddressSet:
        """Return the set of all hosts that come before position `index` in the address list."""
        return AddressSet((1 << index) - 1)

    @staticmethod
    def parse(text: str) -> AddressSet:
        """Parse a set from the text that `format` produces. The text must already be validated."""
        if not text:
            return NO_ADDRESSES
        if text[0] == "x":
            return AddressSet(int(text[1:], 16))
        return AddressSet(sum({1 << int(index) for index in text.split(",")}))

    def format(self) -> str:
        """Encode the set for a message, as indexes (`3,17`) or as a hexadecimal mask (`x1ff0`).

        The mask is used for more than `INDEXES_MAX` members. The empty set is ''.
        """
        if self._bits.bit_count() > INDEXES_MAX:
            return f"x{self._bits:x}"
        return ",".join(map(str, self.indexes())) if self._bits else ""

    def indexes(self) -> Iterator[int]:
        """Yield the indexes of the members in ascending order."""
        bits = self._bits
        while bits:
            lowest = bits & -bits
            yield lowest.bit_length() - 1
            bits ^= lowest

    def first(self, count: int = 1) -> AddressSet:
        """Return the subset of the first `count` members, or all members if there are fewer."""
        rest = self._bits
        while rest and count:
            rest &= rest - 1  # clears the lowest bit
            count -= 1
        return AddressSet(self._bits ^ rest) if rest else self

    def with_member(self, address: _Member, is_member: object) -> AddressSet:
        """Return this set with the address if `is_member` is true, otherwise without it."""
        single = address.as_set
        if self._bits & single._bits:
            return self if is_member else self - single
        return self | single if is_member else self

    def intersects(self, other: AddressSet) -> bool:
        """Return whether the two sets have a member in common."""
        return self._bits & other._bits != 0

    def count_in(self, other: AddressSet) -> int:
        """Return the number of members that the two sets have in common."""
        return (self._bits & other._bits).bit_count()

    def __contains__(self, address: _Member) -> bool:
        return self._bits & address.as_set._bits != 0

    def __bool__(self) -> bool:
        return self._bits != 0

    def __len__(self) -> int:
        return self._bits.bit_count()

    def __or__(self, other: AddressSet) -> AddressSet:
        bits = self._bits | other._bits
        if bits == self._bits:
            return self
        return other if bits == other._bits else AddressSet(bits)

    def __and__(self, other: AddressSet) -> AddressSet:
        bits = self._bits & other._bits
        if not bits:
            return NO_ADDRESSES
        if bits == self._bits:
            return self
        return other if bits == other._bits else AddressSet(bits)

    def __sub__(self, other: AddressSet) -> AddressSet:
        common = self._bits & other._bits
        if not common:
            return self
        return NO_ADDRESSES if common == self._bits else AddressSet(self._bits ^ common)

    def __xor__(self, other: AddressSet) -> AddressSet:
        bits = self._bits ^ other._bits
        return AddressSet(bits) if bits else NO_ADDRESSES

    def __le__(self, other: AddressSet) -> bool:
        return self._bits & other._bits == self._bits

    # mypy rejects a comparison such as `hosts != 0` only if it does not see a custom `__eq__`.
    if not TYPE_CHECKING:

        def __eq__(self, other: object) -> bool:
            return isinstance(other, AddressSet) and self._bits == other._bits

    def __hash__(self) -> int:
        return hash(self._bits)

    def __repr__(self) -> str:
        return f"AddressSet({self._bits:#b})"


NO_ADDRESSES: Final[AddressSet] = AddressSet(0)
#: Every address, including those added later. It is infinite, so intersect it with another set
#: before counting, listing or formatting it.
EVERY_ADDRESS: Final[AddressSet] = AddressSet(-1)
