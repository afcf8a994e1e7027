"""The assignment table returns to its former size after many groups have come and gone."""

from __future__ import annotations

from pathlib import Path

import pytest

from supvisors.core.orchestration.cleanup import MISSING_S
from supvisors.storage.table_file import TableFile
from tests.support.live.harness import wait_for
from tests.support.live.managed import managed, programs
from tests.support.runner.scale import LIVE_SCALE

pytestmark = [
    pytest.mark.slow,
    pytest.mark.long("live-long"),
    pytest.mark.timeout(900 * LIVE_SCALE),
]

GROUP_COUNT = 1000 * LIVE_SCALE
BATCH_SIZE = 250
RULES = """
<root>
  <application pattern="^job">
    <start_sequence>1</start_sequence>
    <program pattern="job"><start_sequence>1</start_sequence></program>
  </application>
</root>
"""
JOB = """
[program:job{0}]
command = true
autostart = false
autorestart = false
startsecs = 0
stdout_logfile = NONE
stderr_logfile = NONE
"""


def test_table_shrinks_after_many_groups_were_added_and_removed(tmp_path: Path) -> None:
    with managed(tmp_path, RULES, written=programs({})) as hosts:
        files = [TableFile(str(tmp_path / name / "state")) for name in hosts.names]

        def record_counts() -> list[int]:
            return [len(file.load().table.records) for file in files]

        def has_run(number: int) -> bool:
            keys = {record.key for record in files[0].load().table.records}
            return all(("slot", f"job{n}:job{n}", "") in keys for n in range(number, last))

        def update_beta(numbers: range) -> None:
            hosts.programs = programs({}) + "".join(map(JOB.format, numbers))
            hosts.write("beta", hosts.names)
            hosts.by_name["beta"].ctl("update", timeout_s=600)

        hosts.start()
        hosts.wait_consistent()
        before = max(record_counts())
        peak_bytes = 0
        for first in range(0, GROUP_COUNT, BATCH_SIZE):
            last = first + BATCH_SIZE
            update_beta(range(first, last))
            wait_for(lambda first=first: has_run(first), hosts.logs, 600, 2)  # type: ignore[misc]
            peak_bytes = max(peak_bytes, Path(files[0].path).stat().st_size)
        update_beta(range(0))
        wait_for(
            lambda: max(record_counts()) <= before + 1,
            lambda: str(record_counts()),
            3 * MISSING_S,
            every_s=5,
        )
        sizes = [Path(file.path).stat().st_size for file in files]
        print(f"{before} records before, {record_counts()} after; {peak_bytes} to {sizes} bytes")
        assert max(sizes) < peak_bytes / 2
