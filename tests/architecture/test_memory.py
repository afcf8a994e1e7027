"""The long-running processes load only what they need, because code is most of their memory."""

from __future__ import annotations

import re
import subprocess
import sys
import tomllib
from importlib.metadata import packages_distributions

import pytest

from tests.architecture.imports import ALLOWED
from tests.support.tree import ROOT


@pytest.mark.parametrize(
    ("modules", "unneeded"),
    [
        pytest.param(
            "supervisor.supervisord, supvisors.plugin",
            "asyncio logging lxml msgspec psutil zmq supvisors.config supvisors.domain.model",
            id="supervisord",
        ),
        pytest.param(
            "supvisors.agent.main, supvisors.rules.reader, supvisors.agent.checks.service",
            "email html http.client importlib.metadata importlib.resources tomllib "
            "supvisors.journal.incidents",
            id="agent with rules and checks",
        ),
        pytest.param(
            "supvisors.web.__main__, supvisors.web.server",
            "html http.server lxml prometheus_client psutil rich sqlite3 supervisor urllib.request "
            "supvisors.core",
            id="HTTP server",
        ),
    ],
)
def test_a_process_starts_without_the_modules_that_it_may_never_use(
    modules: str, unneeded: str
) -> None:
    # Tools such as coverage load modules before the program starts.
    program = (
        f"import sys; old = set(sys.modules); import {modules}; print(*{{*sys.modules}} - old)"
    )
    loaded = subprocess.check_output([sys.executable, "-c", program], text=True, timeout=120)
    assert sorted(set(unneeded.split()).intersection(loaded.split())) == []


def test_the_libraries_that_the_agent_imports_late_are_installed_without_extras() -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    required = {re.split("[<>=]", each)[0] for each in project["dependencies"]}
    distributions = packages_distributions()
    libraries = {name for row in ("agent", "rules", "daemon") for name in ALLOWED[row].libraries}
    assert {distributions[name][0] for name in libraries} - required == set()
