"""If supervisord imports the package through a link, the agent runs where the link leads."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import supervisor

import supvisors

pytestmark = pytest.mark.slow

#: Loads both plugins with only the standard library and the folder in argv[1] on the path.
PROBE = """
import json, sys
sys.path.append(sys.argv[1])
import supvisors.plugin, supvisors.supervisorctl
from supervisor.options import UnhosedConfigParser
from supvisors.plugin.config import config_hook
parser = UnhosedConfigParser()
config_hook.add_agent_program(parser)
config_hook.add_http_program(parser, {})
print(json.dumps([parser.get(section, "command") for section in parser.sections()]))
"""


def commands_with_link_to(package: Path, system: Path) -> list[str]:
    system.mkdir()
    (system / "supvisors").symlink_to(package)
    (system / "supervisor").symlink_to(supervisor.__path__[0])
    for name in ("pkg_resources", "setuptools"):  # for Supervisor 4.2
        for legacy in Path(supervisor.__path__[0]).parent.glob(name):
            (system / name).symlink_to(legacy)
    output = subprocess.check_output([sys.executable, "-I", "-S", "-c", PROBE, system])
    return list(json.loads(output))


def test_a_link_into_a_virtual_environment_selects_its_interpreter(tmp_path: Path) -> None:
    private = tmp_path / "private"
    package = private / "lib/python3.11/site-packages/supvisors"
    shutil.copytree(supvisors.__path__[0], package)
    (private / "pyvenv.cfg").touch()
    assert commands_with_link_to(package, tmp_path / "system") == [
        f"{private}/bin/python -I -m supvisors.agent",
        f"{private}/bin/python -I -m supvisors.web",
    ]


def test_a_link_to_a_checkout_keeps_the_interpreter_of_supervisord(tmp_path: Path) -> None:
    agent, _ = commands_with_link_to(Path(supvisors.__path__[0]), tmp_path / "system")
    assert agent == f"{sys.executable} -P -m supvisors.agent"
