"""The timestamps of `log_timestamps`, for output that arrives in any pieces."""

from __future__ import annotations

import re

import pytest

from supvisors.text.timestamps import LineStamper, in_order, without_timestamps

OUTPUT = b"one\n\n  two\r\nunfinished"


@pytest.mark.parametrize("cut", range(len(OUTPUT)))
def test_each_line_gets_one_timestamp(cut: int) -> None:
    stamper = LineStamper()
    log = (stamper.stamped(OUTPUT[:cut]) + stamper.stamped(OUTPUT[cut:])).decode()
    assert re.sub(r"[-\dT:.]{23}Z ", "T ", log) == "T one\nT \nT   two\r\nT unfinished"
    assert without_timestamps(log) == OUTPUT.decode()


def test_new_process_begins_a_new_line() -> None:
    stamper = LineStamper()
    log = stamper.stamped(b"killed")
    stamper.begin_process()
    log += stamper.stamped(b"started\n")
    assert without_timestamps(log.decode()) == "killed\nstarted\n"
    assert log.count(b"Z ") == 2


def test_logs_are_merged_by_time_after_those_without_one() -> None:
    def at(second: int) -> str:
        return f"2027-01-09T02:30:0{second}.000Z {second}"

    logs = [["cut off", at(2), at(4)], ["b", "a"], [at(1), at(3)]]
    merged = [without_timestamps(line) for _, line in in_order(logs)]
    assert merged == ["b", "a", "1", "cut off", "2", "3", "4"]
