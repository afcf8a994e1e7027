"""Tests the state transitions of an address and its position in the tap's record stream."""

from __future__ import annotations

import itertools

import pytest

from supvisors.core.protocol.inputs import GroupRemoved, ProcessListLoaded
from supvisors.core.state.address import Address, AddressTrigger
from supvisors.core.state.address_table import AddressTable
from supvisors.domain.model import AddressState, AddressStatus

#: Trigger -> states that it changes, and the one that they become.
MOVES = {
    "HEARTBEAT": ("UNKNOWN SILENT", "CHECKING"),
    "CHECKED": ("CHECKING", "RUNNING"),
    "CHECK_FAILED": ("CHECKING", "SILENT"),
    "ABSENT": ("UNKNOWN", "SILENT"),
    "SILENT_FOR_MASTER": ("UNKNOWN", "SILENT"),
    "NOT_EXPECTED": ("UNKNOWN", "SILENT"),
    "INACTIVE": ("CHECKING RUNNING", "SILENT"),
    "DIED": ("RUNNING", "SILENT"),
    "LEFT": ("UNKNOWN CHECKING RUNNING", "SILENT"),
    "ORPHANED": ("UNKNOWN CHECKING RUNNING", "SILENT"),
    "FENCED": ("UNKNOWN CHECKING RUNNING SILENT", "ISOLATING"),
    "LINK_CLOSED": ("ISOLATING", "ISOLATED"),
    "FENCED_BY_PEER": ("UNKNOWN CHECKING RUNNING SILENT ISOLATING", "ISOLATED"),
    "REMOVED": ("UNKNOWN CHECKING RUNNING SILENT ISOLATING", "ISOLATED"),
    "UNFENCED": ("ISOLATING ISOLATED", "UNKNOWN"),
    "UNFENCED_BY_PEER": ("ISOLATED", "UNKNOWN"),
}


@pytest.mark.parametrize(
    ("state", "trigger"), list(itertools.product(AddressState, AddressTrigger))
)
def test_address_state_transitions_match_the_table(
    state: AddressState, trigger: AddressTrigger
) -> None:
    table = AddressTable(["alpha"], "alpha")
    address = table.local
    table.put(address, state)
    befores, goal = MOVES[trigger.name]
    after = goal if state.name in befores.split() else state.name

    assert table.fire(address, trigger) == (after != state.name)
    assert address.state.name == after
    assert [each.name for each in AddressState if table.in_state(each)] == [after]


def test_address_status_has_the_timestamps_of_the_latest_heartbeat() -> None:
    address = Address("alpha", 0)
    address.set_times(remote_ms=1, local_ms=2)
    address.set_times(remote_ms=11, local_ms=12)

    assert address.body(30) == AddressStatus("alpha", AddressState.UNKNOWN, 11, 12, 30)


def loaded_address(boot: str = "boot", seq: int = 7) -> Address:
    address = Address("alpha", 0)
    address.load(ProcessListLoaded("alpha", boot, seq, ()))
    return address


def record(boot: str = "boot", seq: int = 8) -> GroupRemoved:
    return GroupRemoved("alpha", boot, seq, "shop")


def test_consecutive_records_advance_the_stream_position() -> None:
    address = loaded_address()
    address.follow(record(seq=8))
    address.follow(record(seq=9))
    assert address.stream.seq == 9


@pytest.mark.parametrize("seq", [6, 7, 9])
def test_record_out_of_sequence_is_an_internal_error(seq: int) -> None:
    with pytest.raises(AssertionError, match=rf"record {seq} of alpha follows record 7"):
        loaded_address().follow(record(seq=seq))


def test_record_of_another_boot_is_an_internal_error() -> None:
    with pytest.raises(AssertionError, match=r"boot other.*boot boot"):
        loaded_address().follow(record(boot="other"))


def test_record_before_the_snapshot_is_an_internal_error() -> None:
    with pytest.raises(AssertionError, match="came before its process list was loaded"):
        Address("alpha", 0).follow(record(seq=1))


def test_snapshot_older_than_the_applied_records_is_an_internal_error() -> None:
    with pytest.raises(AssertionError, match=r"record 6.*record 7 of boot boot"):
        loaded_address().load(ProcessListLoaded("alpha", "boot", 6, ()))


@pytest.mark.parametrize(("boot", "seq"), [("boot", 7), ("boot", 90), ("other", 0)])
def test_newer_snapshot_resets_the_stream_position(boot: str, seq: int) -> None:
    address = loaded_address()
    address.load(ProcessListLoaded("alpha", boot, seq, ()))
    address.follow(record(boot, seq + 1))
    assert (address.stream.boot, address.stream.seq) == (boot, seq + 1)
