"""Sends the same command through XML-RPC or through the command line."""

from __future__ import annotations

import json
import shlex
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Any, Final
from xmlrpc.client import Fault

from tests.support.cli.harness import run
from tests.support.live.cluster import QUICK, LiveCluster
from tests.support.live.harness import LiveHost, wait_for
from tests.support.live.managed import RUN_FOREVER, managed, programs

TIMEOUT_S: Final = 120.0

#: No host has capacity for `heavy` beside `base`. `slow` stays in STARTING, and `idle` starts only
#: on command.
RULES: Final = """
<root>
  <application name="app">
    <start_sequence>1</start_sequence>
    <program name="base">
      <addresses>alpha</addresses>
      <start_sequence>1</start_sequence>
      <expected_loading>10</expected_loading>
    </program>
    <program name="heavy">
      <addresses>alpha</addresses>
      <expected_loading>100</expected_loading>
    </program>
  </application>
  <application name="late">
    <program name="slow"><start_sequence>1</start_sequence></program>
  </application>
  <application name="other">
    <program name="idle"><start_sequence>1</start_sequence></program>
  </application>
</root>
"""
PROGRAMS: Final = (
    programs(
        {"app": ("base", "heavy"), "late": ("slow",), "other": ("idle",)},
        commands={"base": f"sh -c 'echo written; exec {RUN_FOREVER}'"},
        lines={"slow": "startsecs = 1000"},
    )
    + "\n[ctlplugin:supvisors]\n"
    + "supervisor.ctl_factory = supvisors.supervisorctl:make_supvisors_controller_plugin\n"
)


class Interface(StrEnum):
    """A way to send a command."""

    XML_RPC = "xml-rpc"
    COMMAND_LINE = "command-line"


@dataclass(frozen=True)
class Call:
    """One command, both as an XML-RPC call and as a command line.

    Attributes:
        command_line: the arguments of `supvisors`, or a whole `supervisorctl` command line. The
            latter is for queries that have no subcommand because `supvisors status` covers them.
    """

    method: str
    params: tuple[object, ...]
    command_line: str

    def __str__(self) -> str:
        return f"{self.method}({', '.join(map(str, self.params))})"


@dataclass(frozen=True)
class Outcome:
    """The result of a call, or its error message."""

    is_done: bool
    text: str


def through(interface: Interface, host: LiveHost, call: Call) -> Outcome:
    """Send a command to a host through an interface."""
    if interface is Interface.XML_RPC:
        try:
            result = getattr(host.rpc().supvisors, call.method)(*call.params)
        except Fault as fault:
            return Outcome(False, fault.faultString)
        return Outcome(True, json.dumps(result))
    program, *arguments = shlex.split(call.command_line)
    if program == "supervisorctl":
        done = host.run_ctl(*arguments)
    else:
        done = run(program, *arguments, "-c", host.conf)
    assert "Traceback" not in done.stderr, done.stderr
    if done.returncode and program != "supervisorctl":
        assert done.stdout == "", done.stdout  # errors go to stderr, and only results to stdout
    return Outcome(done.returncode == 0, done.stdout + done.stderr)


def call_ignoring_fault(host: LiveHost, method: str, *params: object) -> None:
    """Call a method and ignore a fault, because the action may already have been done."""
    with suppress(Fault):
        getattr(host.rpc().supvisors, method)(*params)


@contextmanager
def command_test_cluster(directory: Path, options: str = QUICK) -> Iterator[LiveCluster]:
    """Create a cluster with `RULES` and `PROGRAMS`, without starting it."""
    with managed(directory, RULES, options, PROGRAMS) as hosts:
        yield hosts


def wait_alone(host: LiveHost, warning: str) -> None:
    """Start one host of a cluster, and wait until it has no master and shows a warning."""
    host.launch()

    def warns() -> bool:
        try:
            found: dict[str, Any] = host.rpc().supvisors.get_status()
        except (OSError, Fault):
            return False
        is_warned = any(warning in text for text in found["warnings"])
        return bool(found["processes"]) and not found["master"] and is_warned

    wait_for(warns, lambda: f"{warning}\n{host.log()}\n{host.agent_log()}")
