"""`supvisors check` warns about a `tick_period` that is too short for the number of hosts."""

from __future__ import annotations

from pathlib import Path

import pytest

from supvisors.cli.setup import supervisor_conf
from supvisors.cli.setup.config_checks import examine
from tests.support.cli.harness import BASE, write


@pytest.mark.parametrize(("count", "warns"), [(75, False), (76, True)])
def test_warns_about_too_many_heartbeats(tmp_path: Path, count: int, warns: bool) -> None:
    hosts = ", ".join(f"<h{n}>localhost:{65001 - 10 * n}" for n in range(count))
    conf = write(tmp_path, f"{BASE}[supvisors]\naddress_list = {hosts}\ntick_period = 0.25\n")
    assert ("heartbeats per second" in str(examine(supervisor_conf.read(str(conf))))) == warns
