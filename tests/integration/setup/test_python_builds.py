"""Supvisors works on Python builds whose standard library lacks optional names.

`make smoke-conda` runs this file on conda-forge's builds. On any other build, the live test deletes
the optional names when the interpreter starts.
"""

from __future__ import annotations

import ast
import importlib
import os
import re
import signal
import socket
from pathlib import Path

import pytest

import supvisors
from tests.support.cli.harness import run_in_new_interpreter
from tests.support.live.harness import alive, wait_for
from tests.support.web.harness import hosted, receiving, until

PLATFORM_MODULES = set(
    "errno fcntl grp mmap os pwd resource select signal socket sqlite3 ssl termios time".split()
)
#: Names that depend on the C headers and libraries with which Python was built.
OPTIONAL = re.compile(
    r"os\.(memfd_create|MFD_.*|pidfd_open|P_PIDFD|copy_file_range|RWF_.*|getrandom|GRND_.*"
    r"|eventfd.*|timerfd_.*|splice|setns|unshare|sched_[gs]etscheduler|O_TMPFILE)"
    r"|signal\.pidfd_send_signal|select\.EPOLLEXCLUSIVE|mmap\.MADV_FREE|fcntl\.F_(.*SEAL|OFD).*"
    r"|socket\.(TCP_NOTSENT_LOWAT|TCP_USER_TIMEOUT|SO_INCOMING_CPU|IPPROTO_MPTCP)"
)
#: The optional names that the sources use, all with a fallback that a test exercises.
WITH_FALLBACK = {"os.memfd_create", "os.pidfd_open", "os.sched_getscheduler"}

SITECUSTOMIZE = f"""
import re, sys
sys.modules["_ctypes"] = None
for module in map(__import__, ("fcntl", "mmap", "os", "select", "signal", "socket")):
    for name in dir(module):
        if re.fullmatch({OPTIONAL.pattern!r}, module.__name__ + "." + name):
            delattr(module, name)
"""
SECTIONS = """
[program:camera]
command = sleep 1000
startsecs = 0
stopsignal = KILL

[program:radio]
command = sleep 1000
startsecs = 0
autostart = false
stopsignal = KILL

[supvisors_hook:web]
on = event
url = {url}/hook
"""


def platform_names(source: Path) -> set[tuple[str, str]]:
    """Return the module and the name of each platform-specific attribute that a file uses."""
    nodes = list(ast.walk(ast.parse(source.read_text())))
    modules = {
        alias.asname or alias.name: alias.name
        for node in nodes
        if isinstance(node, ast.Import)
        for alias in node.names
        if alias.name in PLATFORM_MODULES
    }
    found = set()
    for node in nodes:
        match node:
            case ast.Attribute(value=ast.Name(id=name)) if name in modules:
                found.add((modules[name], node.attr))
            case ast.ImportFrom(module=str(module)) if module in PLATFORM_MODULES:
                found.update((module, alias.name) for alias in node.names)
    # Some files have a variable named `socket` besides the module.
    return found - {("socket", name) for name in dir(socket.socket)}


def test_sources_use_platform_dependent_python_apis_only_with_a_fallback() -> None:
    unportable = {
        f"{module}.{name}"
        for source in Path(supvisors.__file__).parent.rglob("*.py")
        for module, name in platform_names(source)
        if OPTIONAL.fullmatch(f"{module}.{name}")
        or not hasattr(importlib.import_module(module), name)
    }
    assert unportable == WITH_FALLBACK


@pytest.mark.slow
def test_http_hooks_and_orphan_adoption_work_without_platform_dependent_python_apis(
    tmp_path: Path,
) -> None:
    with receiving() as receiver, hosted(tmp_path) as host:
        live_host = host.supervisord
        live_host.module_path("sitecustomize.py").write_text(SITECUSTOMIZE)
        host.write(SECTIONS.format(url=receiver.url))
        host.start()

        assert host.alice.get("/").status == 200
        assert host.alice.get("addresses/alpha/statistics").json["memory_total_bytes"] > 0
        with host.alice.stream() as messages:
            until(messages, "snapshot")
            live_host.rpc().supvisors.start_process("", "radio")
            until(messages, "process", process_name="radio", statename="RUNNING")
        receiver.wait("/hook")
        status = run_in_new_interpreter("status", "-c", live_host.conf)
        assert "radio:radio" in status.stdout, status.stderr

        camera = host.pid("camera")
        radio = host.pid("radio")
        live_host.wait_executed()
        live_host.kill()
        host.start()
        assert (host.pid("camera"), host.pid("radio")) == (camera, radio)

        # Without a pidfd, supervisord has to poll for the exit of an adopted process.
        os.kill(camera, signal.SIGKILL)
        live_host.rpc().supervisor.stopProcess("radio")
        assert not alive(radio)
        wait_for(lambda: host.pid("camera") != camera, live_host.log)
