"""Clients receive no false status while agents restart and no program changes its state."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

import pytest

from supvisors.client import Status, Vanished, connect
from supvisors.domain.model import ApplicationStatus, ProcessStatus
from tests.support.live.cluster import LiveCluster
from tests.support.live.harness import wait_for
from tests.support.live.managed import managed, programs

pytestmark = pytest.mark.slow

#: `huge` fits on no host, and only gamma has the application `office`.
RULES: Final = """
<root>
  <application name="shop">
    <start_sequence>1</start_sequence>
    <program name="db">
      <addresses>gamma</addresses><start_sequence>1</start_sequence>
      <required>true</required><expected_loading>60</expected_loading>
    </program>
    <program name="web"><addresses>beta</addresses><start_sequence>1</start_sequence></program>
    <program name="huge">
      <addresses>gamma</addresses><start_sequence>2</start_sequence>
      <expected_loading>60</expected_loading>
    </program>
  </application>
</root>
"""
SHOP: Final = programs({"shop": ("db", "web", "huge")})
OFFICE: Final = "\n[program:office]\ncommand = sleep 1000\nstartsecs = 0\n"
TRUE_PROCESSES: Final = {
    ("db", "RUNNING", "gamma"),
    ("web", "RUNNING", "beta"),
    ("huge", "FATAL"),
    ("office", "RUNNING", "gamma"),
}
TRUE_APPLICATIONS: Final = {("shop", "RUNNING", False, True), ("office", "RUNNING", False, False)}


class SynchronisedClient:
    """Records the changes of `shop` and `office` that a synchronised client reports."""

    def __init__(self) -> None:
        self.changes: list[object] = []
        self.has_joined = threading.Event()
        self.must_stop = threading.Event()

    async def run(self, port: int) -> None:
        task = asyncio.create_task(self._follow(port))
        await asyncio.to_thread(self.must_stop.wait)
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task

    async def _follow(self, port: int) -> None:
        async with connect(port=port) as stream:
            # A status is also reported if only the reason for its state has changed.
            known = {body for body, _ in stream.cluster.statuses()}
            self.has_joined.set()
            async for each in stream:
                if isinstance(each, Vanished) or (
                    isinstance(each, Status)
                    and isinstance(each.body, ProcessStatus | ApplicationStatus)
                    and each.body.application_name in ("shop", "office")
                    and each.body not in known
                ):
                    self.changes.append(each)


@contextmanager
def synchronised(port: int) -> Iterator[SynchronisedClient]:
    client = SynchronisedClient()
    thread = threading.Thread(target=lambda: asyncio.run(client.run(port)))
    thread.start()
    try:
        wait_for(client.has_joined.is_set, "the client has a snapshot")
        yield client
    finally:
        client.must_stop.set()
        thread.join()


def statuses(hosts: LiveCluster, name: str, first: int) -> set[tuple[object, ...]]:
    """Return the statuses of `shop` and `office` that a plain client got from message `first`."""
    found: set[tuple[object, ...]] = set()
    for header, body in hosts.received[name].messages[first:]:
        if body.get("application_name") not in ("shop", "office"):
            continue
        if header == "process":
            found.add((body["process_name"], body["statename"], *body["addresses"]))
        elif header == "application":
            flags = body["major_failure"], body["minor_failure"]
            found.add((body["application_name"], body["statename"], *flags))
    return found


def wait_true_statuses(hosts: LiveCluster, name: str, first: int) -> None:
    wait_for(lambda: statuses(hosts, name, first) >= TRUE_PROCESSES | TRUE_APPLICATIONS, hosts.logs)


def restart_agents(hosts: LiveCluster, names: Sequence[str]) -> None:
    """Stop agents, start them one after another, and wait until each has published everything."""
    for name in names:
        hosts.by_name[name].rpc().supervisor.stopProcess("supvisors")
    firsts = {name: len(hosts.received[name].messages) for name in names}
    for name in names:
        hosts.by_name[name].rpc().supervisor.startProcess("supvisors")
    for name in names:
        wait_true_statuses(hosts, name, firsts[name])
    hosts.wait_operation()


@pytest.mark.parametrize(
    "topology",
    ["", pytest.param("cluster = star\ndirectors = alpha", marks=pytest.mark.long("live-long"))],
    ids=["mesh", "star"],
)
def test_clients_receive_only_true_statuses_while_agents_restart(
    tmp_path: Path, topology: str
) -> None:
    options = f"inactivity_ticks = 15\nsynchro_timeout = 60\n{topology}"
    with managed(tmp_path, RULES, options, SHOP) as hosts:
        hosts.programs += OFFICE
        hosts.write("gamma", hosts.names)
        hosts.start()
        for name in hosts.names:
            wait_true_statuses(hosts, name, 0)
        firsts = {name: len(hosts.received[name].messages) for name in hosts.names}

        with synchronised(hosts.by_name["beta"].event_port) as client:
            restart_agents(hosts, ["beta"])
            restart_agents(hosts, ["alpha"])  # the master
            restart_agents(hosts, ["beta", "alpha", "gamma"])
            for name in hosts.names:
                assert statuses(hosts, name, firsts[name]) == TRUE_PROCESSES | TRUE_APPLICATIONS

            assert not client.changes, "\n".join(map(str, client.changes))
            hosts.by_name["gamma"].rpc().supervisor.stopProcess("office")
            wait_for(lambda: client.changes, "the client still follows the statuses")
