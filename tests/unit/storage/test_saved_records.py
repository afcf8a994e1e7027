"""Tests that saved records are loaded unless their numbers are too high to be superseded."""

from __future__ import annotations

from pathlib import Path

from supvisors.core.protocol.inputs import Started
from supvisors.core.protocol.limits import NUMBER_MAX
from supvisors.core.protocol.messages import Absence, Fence
from supvisors.core.protocol.records import Cause, DesiredState
from supvisors.daemon.log import Log
from supvisors.storage.record_file import ABSENCES, DESIRED, FENCES, StateFile
from supvisors.storage.saved_records import SavedRecords


def test_saved_records_with_an_implausibly_high_timestamp_or_generation_are_skipped(
    tmp_path: Path,
) -> None:
    numbers = (("beta", 1), ("gamma", NUMBER_MAX))
    fences = tuple(Fence(name, number, True, "alpha") for name, number in numbers)
    drains = tuple(DesiredState("", name, stop=Cause(number)) for name, number in numbers)
    absences = tuple(Absence(name, True, number, "alpha") for name, number in numbers)
    StateFile(str(tmp_path), FENCES).save(fences)
    StateFile(str(tmp_path), DESIRED).save(drains)
    StateFile(str(tmp_path), ABSENCES).save(absences)
    started = SavedRecords(str(tmp_path), Log()).load({})
    assert started == Started(fences[:1], drains[:1], {}, absences[:1])


def test_saved_fence_that_would_make_peers_reject_every_heartbeat_is_not_loaded(
    tmp_path: Path,
) -> None:
    StateFile(str(tmp_path), FENCES).save((Fence("", 1, True, "alpha"),))
    assert SavedRecords(str(tmp_path), Log()).load({}).fences == ()
    assert (tmp_path / "fences.json.damaged").exists()
