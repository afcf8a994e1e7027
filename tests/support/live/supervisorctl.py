"""Runs a real supervisorctl with the commands of Supvisors."""

from __future__ import annotations

import subprocess
import sys

from supervisor.supervisorctl import LSBInitExitStatuses

from tests.support.live.harness import LiveHost

PLUGIN = """
[ctlplugin:supvisors]
supervisor.ctl_factory = supvisors.supervisorctl:make_supvisors_controller_plugin
"""


def ctl(host: LiveHost, *words: str, status: int = LSBInitExitStatuses.SUCCESS) -> str:
    """Run supervisorctl, which ends with this exit status; return what it prints."""
    done = subprocess.run(
        [sys.executable, "-m", "supervisor.supervisorctl", "-c", str(host.conf), *words],
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert (done.returncode, done.stderr) == (status, "")
    return done.stdout
