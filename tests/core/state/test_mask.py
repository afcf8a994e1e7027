"""Sets of addresses, and their short form."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from supvisors.bus.validation import InvalidValueError, masks
from supvisors.core.state.mask import format_mask, indexes, parse_mask


@given(st.sets(st.integers(0, 999)))
def test_a_set_is_read_as_it_was_written(members: set[int]) -> None:
    text = format_mask(sum(1 << index for index in members))
    masks(text)
    assert list(indexes(parse_mask(text))) == sorted(members)
    assert len(text) <= 251


@pytest.mark.parametrize(("mask", "text"), [(0, ""), (0b1001, "0,3"), (0x1FF0, "x1ff0")])
def test_the_forms(mask: int, text: str) -> None:
    assert format_mask(mask) == text


@pytest.mark.parametrize(
    "text", ["x", "-1", "1,", "999999", "xg", " 1", "1\n", "1," * 8 + "1", "²"]
)
def test_what_is_no_set_is_refused_at_the_bus(text: str) -> None:
    with pytest.raises(InvalidValueError):
        masks(text)
