"""Tests the operations of `AddressSet` and its form in messages."""

from __future__ import annotations

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from supvisors.core.protocol.limits import EncodedHosts
from supvisors.core.state.address import Address
from supvisors.core.state.address_set import EVERY_ADDRESS, AddressSet

INDEXES = st.sets(st.integers(0, 5) | st.integers(0, 999))


def set_of(indexes: set[int]) -> AddressSet:
    return AddressSet.of(Address(f"n{index}", index) for index in indexes)


@pytest.mark.slow
@given(INDEXES, INDEXES)
def test_operators_behave_like_those_of_builtin_sets(left: set[int], right: set[int]) -> None:
    one = set_of(left)
    other = set_of(right)
    assert set((one | other).indexes()) == left | right
    assert set((one & other).indexes()) == left & right
    assert set((one - other).indexes()) == left - right
    assert set((one ^ other).indexes()) == left ^ right
    assert (one <= other) == (left <= right)
    assert (one == other) == (left == right)
    assert one.intersects(other) == bool(left & right)
    assert one.count_in(other) == len(left & right)
    assert len(one) == len(left)
    assert bool(one) == bool(left)
    assert hash(one) == hash(set_of(left))
    assert EVERY_ADDRESS & one == one


@pytest.mark.slow
@given(INDEXES, st.integers(0, 5))
def test_with_member_adds_or_removes_one_address(members: set[int], index: int) -> None:
    address = Address("host", index)
    addresses = set_of(members)
    assert addresses.with_member(address, True) == set_of(members | {index})
    assert addresses.with_member(address, False) == set_of(members - {index})
    assert (address in addresses) == (index in members)


@pytest.mark.slow
@given(INDEXES, st.integers(0, 5))
def test_first_returns_the_lowest_indexes(members: set[int], count: int) -> None:
    assert list(set_of(members).first(count).indexes()) == sorted(members)[:count]


@given(st.sets(st.integers(0, 999)))
def test_parse_reverses_format(members: set[int]) -> None:
    text = set_of(members).format()
    msgspec.convert(text, EncodedHosts)
    assert list(AddressSet.parse(text).indexes()) == sorted(members)
    assert len(text) <= 251


@pytest.mark.parametrize(("bits", "text"), [(0, ""), (0b1001, "0,3"), (0x1FF0, "x1ff0")])
def test_small_sets_are_formatted_as_indexes_and_large_ones_in_hexadecimal(
    bits: int, text: str
) -> None:
    assert AddressSet(bits).format() == text


@pytest.mark.parametrize(
    "text", ["x", "-1", "1,", "999999", "xg", " 1", "1\n", "1," * 8 + "1", "²"]
)
def test_bus_rejects_malformed_address_sets(text: str) -> None:
    with pytest.raises(msgspec.ValidationError):
        msgspec.convert(text, EncodedHosts)
