"""Boots a copy of a host's disk in another network namespace."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final
from xmlrpc.client import Fault

from supvisors.supervision.instance import OWNER_NAME
from tests.support.live.harness import LiveHost, wait_for
from tests.support.live.netns import EVENT_PORT, Net

#: The namespace that a cluster needs among its guests.
CLONE: Final = "clone"


@contextmanager
def booted_clone(original: LiveHost, net: Net, directory: Path) -> Iterator[LiveHost]:
    """Run a supervisord with the configuration, keys and state of another one, then kill it.

    The records of the owning process are not copied. They name a process that this clone could see
    because it shares the kernel, which a real clone does not.
    """
    directory.mkdir()
    for pattern in ("*.conf", "*.xml"):
        for path in original.directory.glob(pattern):
            shutil.copy(path, directory)
    with suppress(shutil.Error):  # the running agent replaces files while they are copied
        ignored = shutil.ignore_patterns(OWNER_NAME, "journal")
        shutil.copytree(original.directory / "state", directory / "state", ignore=ignored)
    clone = LiveHost(directory, EVENT_PORT)
    clone.prefix = ("ip", "netns", "exec", net.space(CLONE))
    clone.environment = original.environment
    clone.launch()
    try:
        yield clone
    finally:
        clone.kill()
        clone.end_processes()
        for leftover in (clone.tmpdir, *clone.pid_tables()):
            shutil.rmtree(leftover, ignore_errors=True)


def wait_for_rejection(host: LiveHost, original_ip: str, clone_ip: str) -> None:
    """Wait until a host warns that the original is running and that the clone is ignored."""

    def is_rejected() -> bool:
        with suppress(OSError, Fault):
            facts = (f"{original_ip}, which is running", clone_ip)
            warnings = host.rpc().supvisors.get_warnings()
            return any(all(fact in warning for fact in facts) for warning in warnings)
        return False

    wait_for(is_rejected, f"{host.directory.name} reports the clone at {clone_ip}", every_s=0.5)
