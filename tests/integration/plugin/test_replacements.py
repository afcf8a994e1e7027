"""`docs/internals/supervisor.md` lists exactly the functions that the plugin replaces."""

from __future__ import annotations

import json
import shutil
from typing import NamedTuple

from supervisor.options import VERSION

from tests.support.live.harness import BASE, LiveHost, wait_for
from tests.support.tree import ROOT

PAGE = ROOT / "docs" / "internals" / "supervisor.md"
HEADING = "## Functions that the plugin replaces\n"

#: It is copied and not imported, because its import changes Supervisor's classes.
INSPECTOR_FILE = ROOT / "tests" / "support" / "live" / "inspector.py"
INSPECTOR = """
[rpcinterface:inspector]
supervisor.rpcinterface_factory = inspector:make_rpcinterface
"""

PROGRAMS = """
    [group:shop]
    programs = web

    [program:web]
    command = sleep 1000
    startsecs = 0

    [program:unmanaged]
    command = sleep {seconds}
    startsecs = 0

    [program:logged]
    command = sleep 1000
    startsecs = 0
    failover = spread
    log_timestamps = true

    [eventlistener:listener]
    command = sleep 1000
    startsecs = 0
    events = TICK_3600
"""
RULES = '<root><application name="shop"><stop_sequence>1</stop_sequence></application></root>'


class Replacement(NamedTuple):
    function: str
    where: str
    module: str


def documented() -> list[Replacement]:
    """Return the rows of the table that apply to the installed release of Supervisor."""
    section = PAGE.read_text().partition(HEADING)[2].partition("\n#")[0]
    rows = []
    for line in section.splitlines():
        if not line.startswith("| `"):
            continue
        function, place, file, reason = (cell.strip(" `") for cell in line.split("|")[1:-1])
        assert reason, f"{function} has no reason"
        where, _, release = place.partition(", only in ")
        if VERSION.startswith(release):
            module = "supvisors." + file.removesuffix(".py").replace("/", ".")
            rows.append(Replacement(function, where, module))
    return rows


def use_the_plugin(host: LiveHost) -> None:
    """Run supervisord through the situations in which the plugin replaces a function."""
    base = INSPECTOR + BASE
    (host.directory / "rules.xml").write_text(RULES)
    options = f"address_list = alpha\nevent_port = {host.event_port}\nrules_file = rules.xml\n"
    host.write(PROGRAMS.format(seconds=1000), options, base)
    host.start()
    host.wait_state("shop:web", "RUNNING")
    host.wait_state("logged", "RUNNING")
    host.wait_executed()

    host.ctl("stop", "all")
    host.ctl("start", "all")
    host.wait_state("shop:web", "RUNNING")
    host.wait_executed()

    host.write(PROGRAMS.format(seconds=2000), options, base)
    supvisors = host.rpc().supvisors
    supvisors.begin_deployment("", "", 1, 300, 0)
    wait_for(lambda: supvisors.get_deployment()["has_ended"], "the update")

    assert host.stop() == 0


def test_the_table_lists_exactly_the_functions_that_are_replaced(host: LiveHost) -> None:
    shutil.copy(INSPECTOR_FILE, host.module_path("inspector.py"))

    use_the_plugin(host)

    report = json.loads((host.directory / "replacements.json").read_text())
    observed = {Replacement(*each) for each in report}
    listed = documented()
    assert sorted(observed.difference(listed)) == [], f"add these to {PAGE.name}"
    assert sorted(set(listed) - observed) == [], "remove these, or extend use_the_plugin()"
    assert len(listed) == len(observed), "a row is repeated"
