"""Runs a supervisord that does not have the plugin yet."""

from __future__ import annotations

import subprocess

from tests.support.cli.harness import write
from tests.support.live.harness import LiveHost, wait_for
from tests.support.ports import internal_port

DAEMON = """\
[supervisord]
nodaemon = true
[rpcinterface:supervisor]
supervisor.rpcinterface_factory = supervisor.rpcinterface:make_main_rpcinterface
"""
SOCKET = "[unix_http_server]\nfile = supervisor.sock\n"
CLIENT = "[supervisorctl]\nserverurl = unix://supervisor.sock\n"


def launch(host: LiveHost, text: str, **variables: str) -> None:
    write(host.directory, DAEMON + text)
    host.environment.update(variables)
    host.launch()
    pidfile = host.directory / "supervisord.pid"
    wait_for(lambda: pidfile.exists() and "started with pid" in host.log(), host.log)


def place() -> tuple[str, str]:
    return "--at", f"127.0.0.1:{internal_port()}"


def succeeded(done: subprocess.CompletedProcess[str]) -> str:
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout
