"""Tests setting and lifting fences, and merging fence records."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from supvisors.core.cluster.fences import Fences
from supvisors.core.protocol.messages import Fence

fence_lists = st.lists(
    st.builds(Fence, st.sampled_from("ab"), st.integers(0, 2), st.booleans(), st.just("by")),
    max_size=6,
)


def test_unfencing_increments_the_fence_generation() -> None:
    fences = Fences()
    assert fences.set_fenced("beta", True, "alpha")
    assert not fences.set_fenced("beta", True, "alpha")
    assert fences.all() == (Fence("beta", 0, True, "alpha"),)
    assert fences.set_fenced("beta", False, "gamma")
    assert fences.all() == (Fence("beta", 1, False, "gamma"),)
    assert fences.set_fenced("beta", True, "alpha")
    assert fences.all() == (Fence("beta", 1, True, "alpha"),)


def test_unfence_propagates_from_a_host_that_never_saw_the_fence() -> None:
    here = Fences()
    there = Fences([Fence("beta", 0, True)])
    assert here.set_fenced("beta", False, "alpha")
    there.merge(here.all())
    assert not there.is_fenced("beta")


def test_unfence_overrides_older_fences_that_arrive_late() -> None:
    fences = Fences([Fence("beta", 1, False)])
    assert fences.merge([Fence("beta", 0, True)]) == []
    assert not fences.is_fenced("beta")


@pytest.mark.slow
@given(fence_lists, fence_lists)
def test_fence_records_converge_in_any_merge_order(one: list[Fence], other: list[Fence]) -> None:
    first = Fences()
    second = Fences()
    first.merge([*one, *other])
    second.merge([*other, *one])
    assert first.all() == second.all()
    assert first.merge(second.all()) == []
