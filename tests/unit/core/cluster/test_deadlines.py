"""Compares the deadline heap with a plain dictionary."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from supvisors.core.cluster.deadlines import Deadlines
from supvisors.core.state.address import Address

TIMES = st.integers(0, 5).map(float)


@pytest.mark.slow
@given(st.lists(TIMES | st.tuples(st.integers(0, 3), st.none() | TIMES)))
def test_deadline_heap_behaves_like_a_dictionary_of_due_times(
    steps: list[float | tuple[int, float | None]],
) -> None:
    deadlines = Deadlines()
    known: dict[int, float] = {}
    for step in steps:
        if isinstance(step, float):
            due = [index for index, due_s in known.items() if due_s <= step]
            assert list(deadlines.take_due(step).indexes()) == sorted(due)
            known = {index: due_s for index, due_s in known.items() if index not in due}
        else:
            index, due_s = step
            deadlines.set(Address("any", index), due_s)
            known.pop(index, None)
            known |= {} if due_s is None else {index: due_s}
        assert deadlines.next_s == min(known.values(), default=None)
