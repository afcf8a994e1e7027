"""The errors after an upgrade of the package, while the old plugin or agent is still running."""

from __future__ import annotations

from pathlib import Path
from xmlrpc.client import Fault

from supervisor.xmlrpc import Faults

from tests.support.cli.harness import check_one_line, run
from tests.support.cli.stub import Stub, serving


def test_a_plugin_that_lacks_a_parameter_is_reported_as_outdated(tmp_path: Path) -> None:
    stub = Stub(plan_stop=Fault(Faults.INCORRECT_PARAMETERS, "INCORRECT_PARAMETERS"))
    with serving(stub, tmp_path) as conf:
        check_one_line(run("what-if", "stop", "web", "-c", conf), 1, "restart supervisord")


def test_a_result_that_lacks_a_key_suggests_restarting_the_agent(tmp_path: Path) -> None:
    stub = Stub(plan_drain={"orders": [], "down": [], "problems": [], "notes": []})
    with serving(stub, tmp_path) as conf:
        check_one_line(run("what-if", "drain", "beta", "-c", conf), 1, "upgraded", "the agent")
