"""Records of desired state merge by maximum, and a slot combines three scopes."""

from __future__ import annotations

from itertools import permutations

import pytest

from supvisors.core.protocol.outputs import AppendRecord, PersistDesiredState
from supvisors.core.protocol.records import NO_CAUSE, RULES
from supvisors.domain.rules import ExtraArgs
from tests.support.core.desired import EACH, ON_REQUEST, UNMANAGED, WEB, Parts, command
from tests.support.core.stage import of


def test_desired_state_converges_in_any_merge_order() -> None:
    records = command(WEB, stop=5), command(WEB, start=7, stop=3), command(WEB, disable=4)
    for order in permutations(records):
        desired = Parts().desired
        desired.merge(order * 2)
        assert list(desired) == [command(WEB, start=7, stop=5, disable=4)]


def test_merging_an_outdated_record_is_not_reported_as_a_change() -> None:
    desired = Parts().desired
    desired.merge([command(WEB, stop=5)])
    assert desired.take_changes() == [command(WEB, stop=5)]
    desired.merge([command(WEB, stop=4)])
    assert not desired.has_changes


def test_write_saves_the_full_record_before_it_sends_the_changed_fields() -> None:
    parts = Parts()
    parts.desired.load([command(WEB, disable=4)])
    parts.desired.write([command(WEB, stop=5)])
    assert parts.run_iteration()[:2] == [
        PersistDesiredState((command(WEB, disable=4, stop=5),)),
        AppendRecord(command(WEB, stop=5)),
    ]


def test_new_timestamp_exceeds_all_known_ones_even_from_a_clock_that_is_ahead() -> None:
    parts = Parts()
    parts.shared.clock.set_wall_time(1)
    assert parts.desired.new_timestamp() == 1_000_000
    parts.desired.merge([command("", "beta", stop=5_000_000)])
    assert parts.desired.new_timestamp() == 5_000_001
    parts.assign(EACH, "beta", "beta", stopped_at=9_000_000)
    parts.run_iteration()
    assert parts.desired.new_timestamp() == 9_000_001


def test_desired_state_of_a_copy_combines_application_program_and_replica_commands() -> None:
    desired = Parts().desired
    desired.merge([command("shop", stop=5), command(EACH, start=6), command(EACH, "beta", stop=7)])
    assert desired.of_slot(WEB).is_stopped
    assert not desired.of_slot(EACH, "alpha").is_stopped
    assert desired.of_slot(EACH, "beta").is_stopped
    assert not desired.of_slot(EACH, "beta", [command("shop", start=8)]).is_stopped
    assert list(desired.replicas(EACH)) == ["beta"]


def test_the_rules_start_only_programs_with_a_start_sequence() -> None:
    desired = Parts().desired
    starts = [desired.of_slot(name).start for name in (WEB, ON_REQUEST, UNMANAGED)]
    assert starts == [RULES, NO_CAUSE, NO_CAUSE]


def test_application_restart_includes_a_sequence_0_program_only_if_it_was_started() -> None:
    desired = Parts().desired
    desired.merge([command("shop", start=5, restart=5)])
    assert desired.of_slot(ON_REQUEST).start == NO_CAUSE
    desired.merge([command(ON_REQUEST, start=3)])
    slot = desired.of_slot(ON_REQUEST)
    assert (slot.start.timestamp, slot.restart.timestamp) == (3, 5)


def test_extra_arguments_last_until_the_next_stop() -> None:
    desired = Parts().desired
    desired.merge([command(WEB, text="-v", start=5, arguments=5), command("shop", restart=6)])
    assert desired.arguments(WEB, "beta") == "-v"
    desired.merge([command("shop", stop=7, start=8)])
    assert desired.arguments(WEB, "beta") == ""


@pytest.mark.parametrize(("allowed", "local"), [(ExtraArgs.LOCAL, "-v"), (ExtraArgs.NONE, "")])
def test_restricted_arguments_never_leave_the_agent(allowed: ExtraArgs, local: str) -> None:
    parts = Parts(extra_args=allowed)
    parts.install("member", WEB)
    parts.elect("alpha")
    parts.desired.write([command(WEB, text="-v", arguments=5)])
    outputs = parts.run_iteration()
    blank = command(WEB, arguments=5)
    assert [each for each in outputs if "-v" in repr(each) and "Send" in type(each).__name__] == []
    assert of(AppendRecord, outputs) == [AppendRecord(blank)]
    assert list(parts.desired.unstored()) == [blank]
    assert parts.desired.for_member(parts.addresses["member"])[0] == (blank,)
    assert parts.commit() == (blank,)
    # The file keeps the text, since the table does not.
    assert of(PersistDesiredState, parts.run_iteration(is_tick=True)) == []
    assert list(parts.desired.unstored()) == []
    assert [parts.desired.arguments(WEB, host) for host in ("alpha", "beta")] == [local, ""]


def test_restricted_arguments_from_a_peer_are_dropped_but_clear_older_arguments() -> None:
    desired = Parts(extra_args=ExtraArgs.LOCAL).desired
    desired.write([command(WEB, text="-v", arguments=5)])
    desired.merge([command(WEB, text="--evil", arguments=6)])
    assert list(desired) == [command(WEB, arguments=6)]
