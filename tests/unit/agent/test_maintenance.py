"""Which component needs a restart after an upgrade, and the check of the configuration."""

from __future__ import annotations

import asyncio
import dataclasses
import json
from pathlib import Path
from typing import NoReturn

import pytest
from msgspec.structs import replace

from supvisors import __version__
from supvisors.agent.supervisord.maintenance import HostMaintenance, versions
from supvisors.agent.supervisord.tap_frames import DoneFrame, HelloFrame
from tests.support.cli.harness import BASE, write
from tests.support.disks import hanging

HELLO = HelloFrame(3, "boot", 1, "alpha", "", {}, {})
NOW = __version__


@pytest.mark.parametrize(
    ("package", "plugin", "supervisor_package", "restart"),
    [
        (NOW, NOW, "4.3.0", ""),
        ("", NOW, "", ""),
        ("9.0", NOW, "4.3.0", "supervisord"),
        ("0.0.1", "0.0.1", "4.3.0", "agent"),
        (NOW, "0.0.1", "4.3.0", "supervisord"),
        (NOW, NOW, "4.4.0", "supervisord"),
    ],
)
def test_version_check_names_the_component_that_needs_a_restart(
    package: str, plugin: str, supervisor_package: str, restart: str
) -> None:
    hello = replace(HELLO, plugin=plugin, supervisor="4.3.0")
    assert versions(hello, package, supervisor_package)["restart"] == restart


def check(conf: Path, directory: Path, timeout_s: float = 60) -> DoneFrame:
    """Check the configuration of a supervisord that was started in `directory`."""

    def unused(*_: object) -> NoReturn:
        raise AssertionError

    classic = dataclasses.replace(HELLO.classic, directory=str(directory))
    hello = replace(HELLO, conf=str(conf), classic=classic)
    work = HostMaintenance(hello, unused, unused).perform("check", unused)
    return asyncio.run(asyncio.wait_for(work, timeout_s))


@pytest.mark.slow
@pytest.mark.needs("root", "fuse")
def test_check_does_not_block_the_agent_if_the_start_directory_hangs(tmp_path: Path) -> None:
    with hanging(tmp_path), pytest.raises(TimeoutError):
        check(Path("/missing.conf"), tmp_path, timeout_s=0.5)


@pytest.mark.slow
def test_check_runs_in_the_start_directory_unless_it_has_been_removed(tmp_path: Path) -> None:
    conf = tmp_path / "supervisord.conf"
    conf.write_text("[supervisord]\nloglevel = mistyped\n")
    assert "mistyped" in check(Path(conf.name), tmp_path).result
    assert "mistyped" in check(conf, tmp_path / "removed").result


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "prevents_start"),
    [
        ("stdout_logfile = /missing/web.log", True),
        ("[supvisors]\ntick_period = often", True),
        ("failover = together\nmove_after = soon", False),
    ],
)
def test_check_names_the_errors_that_prevent_a_start(
    tmp_path: Path, text: str, prevents_start: bool
) -> None:
    conf = write(tmp_path, f"{BASE}[program:web]\ncommand = true\n{text}\n")
    found = json.loads(check(conf, tmp_path).result)
    assert not found["ok"]
    assert bool(found["start_errors"]) is prevents_start, found
