"""The alarm panel, the auditor and the README's messages, during the failover of a real host."""

from __future__ import annotations

import json
import re
import signal
import sqlite3
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any, Final

import pytest

from supvisors.domain.model import ProcessEvent, ProcessState
from tests.support.client.agent_publisher import AgentPublisher
from tests.support.live.cluster import QUICK, LiveCluster, pause
from tests.support.live.harness import wait_for
from tests.support.live.managed import PLAIN, crash, managed, programs, wait_copies
from tests.support.ports import free_port
from tests.support.tree import ROOT

pytestmark = pytest.mark.slow

WEB: Final = "shop:web"
RULES: Final = '<root><application name="shop"><failover>together</failover></application></root>'
PROGRAMS: Final = "[group:shop]\nprograms = web\n[program:web]\ncommand = sleep 1000\nstartsecs = 3"
#: The values that differ from one run to the next.
VARIABLE: Final = ("remote_time", "local_time", "last_event_time", "now", "pid")


@contextmanager
def running(example: str, output: Path, *arguments: object) -> Iterator[None]:
    """Run an example, and kill it as a power cut would."""
    command = [sys.executable, f"{ROOT}/examples/{example}", *map(str, arguments)]
    with output.open("w") as file, subprocess.Popen(command, stdout=file, stderr=file) as process:
        try:
            yield
            assert process.poll() is None, output.read_text()
        finally:
            process.kill()


def query(database: Path, statement: str) -> list[tuple[Any, ...]]:
    with closing(sqlite3.connect(database)) as connection:
        tables = connection.execute("SELECT count(*) FROM sqlite_master WHERE type = 'table'")
        return connection.execute(statement).fetchall() if tables.fetchone() == (5,) else []


def wait_for_rows(database: Path, expected: list[tuple[str, str, str, str]]) -> None:
    statement = f"SELECT host, state, cause, previous_host FROM events WHERE process = '{WEB}'"
    wait_for(
        lambda: query(database, statement) == expected, lambda: str(query(database, statement))
    )


def wait_for_panel(output: Path, text: str) -> None:
    wait_for(lambda: output.read_text().endswith(f" {text}\n"), output.read_text)


def check_readme(hosts: LiveCluster) -> None:
    """Check that the README's messages were received, in that order for each header."""

    def constant(header: str, body: dict[str, Any]) -> tuple[str, dict[str, Any]]:
        return header, {key: None if key in VARIABLE else value for key, value in body.items()}

    lines = re.findall(r"^(\w+) +(\{.*\})$", (ROOT / "README.md").read_text(), re.M)
    received = [constant(*message) for message in list(hosts.received["beta"].messages)]
    remaining = {header: iter(received) for header, _ in lines}
    assert lines
    for header, body in lines:
        assert constant(header, json.loads(body)) in remaining[header], body


def test_panel_and_auditor_follow_a_failover(tmp_path: Path) -> None:
    database = tmp_path / "audit.db"
    panel = tmp_path / "panel.txt"
    errors = tmp_path / "auditor.txt"
    with managed(tmp_path, RULES, QUICK, PROGRAMS) as hosts:
        hosts.start()
        wait_copies(hosts, WEB, ["alpha"])
        ports = {name: host.event_port for name, host in hosts.by_name.items()}
        rows = [("alpha", state, "automatic", "") for state in ("STARTING", "RUNNING")]
        with running("auditor.py", errors, database, ports["alpha"]):
            wait_for_rows(database, rows)

        with running("alarm_panel.py", panel, ports["beta"]):
            wait_for_panel(panel, "GREEN")
            hosts.kill_host("alpha")
            wait_for(lambda: "RED: shop is DOWN" in panel.read_text(), panel.read_text)
            wait_for_panel(panel, "GREEN")
            wait_for(lambda: hosts.received["beta"].bodies("alarm", statename="HEALTHY"))
            check_readme(hosts)

            with running("auditor.py", errors, database, ports["gamma"]):
                crash(hosts, WEB, "beta")
                rows += [("beta", state, "host_lost", "alpha") for state in ("STARTING", "RUNNING")]
                rows += [("beta", "EXITED", "crash", "")]
                rows += [("beta", state, "recovery", "") for state in ("STARTING", "RUNNING")]
                wait_for_rows(database, rows)
            assert ("alpha", WEB) in query(database, "SELECT host, process FROM lost_with_host")
            assert query(database, "SELECT * FROM gaps") == []

            hosts.signal_agent("beta", signal.SIGSTOP)
            wait_for_panel(panel, "GREY: no contact with the agent")
            hosts.signal_agent("beta", signal.SIGCONT)
            wait_for_panel(panel, "GREEN")


def test_auditor_records_that_a_lost_process_has_survived(tmp_path: Path) -> None:
    database = tmp_path / "audit.db"
    agent = AgentPublisher(free_port(), tmp_path / "state")
    try:
        for number, state in enumerate((ProcessState.FATAL, ProcessState.RUNNING), 1):
            body = ProcessEvent("shop", "web", state, True, number, 0, "alpha")
            agent.publish(body, ("alpha/lost", "17", number))
        with running("auditor.py", tmp_path / "auditor.txt", database, agent.port):
            wait_for(lambda: query(database, "SELECT * FROM survived") == [(2, "alpha", WEB)])
    finally:
        agent.stop()
    assert query(database, "SELECT * FROM lost_with_host") == [(1, "alpha", WEB)]
    assert query(database, "SELECT * FROM events") == []


def test_auditor_that_resumes_on_a_member_without_a_director_loses_nothing(tmp_path: Path) -> None:
    database = tmp_path / "audit.db"
    errors = tmp_path / "auditor.txt"
    star = f"{QUICK}\ncluster = star\ndirectors = alpha"
    with managed(tmp_path, "<root/>", star, programs({}), names=("alpha", "beta")) as hosts:
        hosts.start()
        alpha, beta = hosts.by_name["alpha"], hosts.by_name["beta"]
        stops = "SELECT host FROM events WHERE state = 'STOPPED'"
        with running("auditor.py", errors, database, alpha.event_port):
            alpha.ctl("restart", PLAIN)
            wait_for(lambda: query(database, stops) == [("alpha",)])
        alpha.ctl("restart", PLAIN)
        wait_for(lambda: len(hosts.received["beta"].bodies("event", name=PLAIN, state=0)) == 2)
        hosts.signal_agent("alpha", signal.SIGSTOP)
        wait_for(lambda: hosts.received["beta"].bodies("address", statename="SILENT"))
        with running("auditor.py", errors, database, beta.event_port):
            pause(3)  # the member could respond from its own journal
            hosts.signal_agent("alpha", signal.SIGCONT)
            wait_for(lambda: len(query(database, stops)) == 2, errors.read_text)
        assert query(database, "SELECT * FROM gaps") == []
