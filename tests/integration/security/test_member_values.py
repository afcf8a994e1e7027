"""A real director keeps working whatever names and values a member reports or has left on disk."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from supvisors.core.protocol.messages import HostLost
from supvisors.core.protocol.records import HostRecord
from supvisors.domain.model import ProcessState
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import PROGRAMS_MAX
from supvisors.storage.record_file import REPORTS, StateFile
from supvisors.storage.table_file import TableFile
from tests.support.cli.harness import run
from tests.support.live.cluster import EVERY_S, QUICK, LiveCluster
from tests.support.live.harness import wait_for
from tests.support.live.managed import copies, managed, programs, wait_copies
from tests.support.messages import internal_errors
from tests.support.ports import free_port

pytestmark = pytest.mark.slow

NAMES = ("d1", "m1")
RULES = """<root><application name="shop">
  <start_sequence>1</start_sequence>
  <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
  <program name="db"><addresses>m1, d1</addresses><start_sequence>1</start_sequence></program>
</application></root>"""
IDLE = "command = cat\nautostart = false\nstdout_logfile = NONE\nstderr_logfile = NONE\n"


@pytest.fixture
def hosts(tmp_path: Path) -> Iterator[LiveCluster]:
    """A director with an HTTP server, and a member that runs `shop:db`."""
    options = f"{QUICK}\ncluster = star\ndirectors = d1"
    with managed(tmp_path, RULES, options, programs({"shop": ("db",)}), names=NAMES) as made:
        made.write("d1", NAMES, f"{made.options}\nhttp_port = {free_port()}")
        made.start()
        wait_copies(made, "shop:db", ["m1"])
        yield made


def add_group(hosts: LiveCluster, name: str, lines: str = "") -> None:
    """Add a program to the running supervisord of the member."""
    member = hosts.by_name["m1"]
    member.conf.write_text(f"{member.conf.read_text()}\n[program:{name}]\n{IDLE}{lines}\n")
    member.rpc().supervisor.reloadConfig()
    member.rpc().supervisor.addProcessGroup(name)


def test_commands_work_when_a_name_has_a_control_character(hosts: LiveCluster) -> None:
    member = hosts.by_name["m1"]
    member.stop()
    text = member.conf.read_text().replace("programs = db", "programs = db, odd")
    odd = f"[program:a\x01b]\n{IDLE}[program:odd]\n{IDLE}process_name = c\x01d\n"
    member.conf.write_text(f"{text}\n{odd}")
    member.launch()
    hosts.received["d1"].wait("application", application_name="a\x01b")
    conf = hosts.by_name["d1"].conf
    done = run("status", "--json", "-c", conf)
    assert done.returncode == 0, done.stderr
    assert "a␁b" in [each["application_name"] for each in json.loads(done.stdout)["applications"]]
    assert "shop:db" in run("why", "shop", "--verbose", "-c", conf).stdout
    wait_for(
        lambda: "shop" in run("status", "--availability", "-c", conf).stdout,
        "shop has data",
        20,
        0.5,
    )


def test_member_reports_a_program_that_directors_reject_and_recovers(hosts: LiveCluster) -> None:
    too_long = "too long"
    add_group(hosts, "odd", f"process_name = {'x' * 1001}")

    def warnings(name: str) -> str:
        return str(hosts.by_name[name].rpc().supvisors.get_warnings())

    for name in NAMES:
        wait_for(
            lambda name=name: (
                f"name is {too_long} in the process 'odd:xxx" in warnings(name).replace("\\", "")
            ),  # type: ignore[misc]
            hosts.logs,
            20,
            EVERY_S,
        )
    hosts.by_name["m1"].rpc().supervisor.removeProcessGroup("odd")
    wait_for(lambda: too_long not in warnings("d1"), lambda: warnings("d1"), every_s=EVERY_S)
    wait_for(lambda: hosts.shows("d1")["addresses"]["m1"] == "RUNNING", hosts.logs)
    assert copies(hosts, "shop:db") == ["m1"]
    hosts.by_name["d1"].rpc().supvisors.stop_application("shop")
    assert copies(hosts, "shop:db") == []


def test_director_starts_with_invalid_values_of_a_member_on_disk(hosts: LiveCluster) -> None:
    director = hosts.by_name["d1"]
    director.stop()
    hosts.kill_host("m1")
    state_dir = str(director.directory / "state")
    file = TableFile(state_dir)
    saved = file.load()
    records = {record.key: record for record in saved.table.records}
    stored = records["host", "", "m1"]
    assert isinstance(stored, HostRecord)
    assert stored.machine is not None
    records[stored.key] = replace(stored, machine=replace(stored.machine, ip=".."))
    file.write(replace(saved, table=replace(saved.table, records=tuple(records.values()))))
    made = (ProcessInfo("made", f"p{n}", ProcessState.STOPPED) for n in range(PROGRAMS_MAX + 1))
    report = HostLost("m1", "boot", 1, 0, tuple(made), witness=stored.probe_secret)
    StateFile(state_dir, REPORTS).save((report,))

    director.start()
    director.wait_state("shop:db", "RUNNING")  # after the probes of m1
    assert not internal_errors(director.agent_log())
    assert not list(Path(state_dir).glob("*.damaged"))
    assert "made" not in [each["application_name"] for each in hosts.status("d1")["applications"]]
