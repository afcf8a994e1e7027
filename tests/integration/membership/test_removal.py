"""Removal, return and fencing with real hosts, in a star with keys and in NATS mode."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Final
from xmlrpc.client import Fault

import click
import pytest

from supvisors.cli.commands import roster
from supvisors.keys import KeyStore
from tests.support.live.cluster import EVERY_S, LiveCluster
from tests.support.live.harness import wait_for
from tests.support.live.managed import managed, pid_of, programs, wait_copies
from tests.support.live.nats_setup import nats_options, servers

pytestmark = [pytest.mark.slow, pytest.mark.long("live-long")]

NAMES: Final = ("d1", "desk", "m1", "m2")
RULES: Final = """<root><application name="shop"><start_sequence>1</start_sequence>
<program name="db"><addresses>d1</addresses><start_sequence>1</start_sequence></program>
<program name="web"><addresses>m1</addresses><start_sequence>1</start_sequence></program>
</application></root>"""


@pytest.fixture(scope="module", params=["star", "nats"])
def hosts(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[LiveCluster]:
    directory = tmp_path_factory.mktemp("removal")
    with servers(directory, 1, started=request.param == "nats") as nats:
        lines = nats_options(nats, "d1") if nats.processes else "cluster = star\ndirectors = d1"
        written = programs({"shop": ("db", "web")})
        with managed(directory, RULES, f"{lines}\nconsoles = desk", written, names=NAMES) as made:
            if not nats.processes:
                _exchange_keys(directory)
            made.start()
            wait_copies(made, "shop:db", ["d1"])
            wait_copies(made, "shop:web", ["m1"])
            yield made


def _exchange_keys(directory: Path) -> None:
    stores = {name: KeyStore(str(directory / name / "state")) for name in NAMES}
    keys = {name: store.init() for name, store in stores.items()}
    for name in NAMES[1:]:
        stores["d1"].add(name, keys[name])
        stores[name].add("d1", keys["d1"])


def conf(hosts: LiveCluster) -> str:
    return str(hosts.by_name["d1"].conf)


def states(hosts: LiveCluster) -> dict[str, str]:
    return dict(hosts.shows("d1")["addresses"])


def wait_state(hosts: LiveCluster, name: str, state: str) -> None:
    wait_for(lambda: states(hosts).get(name) == state, hosts.logs, every_s=EVERY_S)


def wait_warning(hosts: LiveCluster, name: str, fragment: str) -> None:
    def warns() -> bool:
        try:
            return any(fragment in line for line in hosts.status(name)["warnings"])
        except (OSError, Fault):  # the agent is starting
            return False

    wait_for(warns, hosts.logs, every_s=2 * EVERY_S)


def restart_agent(hosts: LiveCluster, name: str) -> None:
    supervisor = hosts.by_name[name].rpc().supervisor
    supervisor.stopProcess("supvisors")
    supervisor.startProcess("supvisors", False)


def add_again(hosts: LiveCluster, name: str) -> None:
    store = KeyStore(str(hosts.directory / name / "state"))
    if store.has_own():
        roster.add(name, hosts.places[name], store.public(), conf=conf(hosts))
    else:
        roster.add(name, conf=conf(hosts))


def check_console_cannot_stop_programs(hosts: LiveCluster, fragment: str) -> None:
    pid = pid_of(hosts, "shop:db", "d1")
    with pytest.raises(Fault, match=fragment):
        hosts.by_name["desk"].rpc().supvisors.stop_process("shop:db", True)
    assert pid_of(hosts, "shop:db", "d1") == pid != 0


def test_removed_console_warns_and_cannot_send_commands_until_added_again(
    hosts: LiveCluster,
) -> None:
    roster.remove(["desk"], conf=conf(hosts))
    wait_warning(hosts, "desk", "desk was removed")
    check_console_cannot_stop_programs(hosts, "desk was removed")
    store = KeyStore(str(hosts.directory / "d1/state"))
    wait_for(lambda: "desk" not in store.peers(), hosts.logs)
    for name in ("d1", "desk"):
        restart_agent(hosts, name)
    hosts.wait_operation("d1")
    wait_warning(hosts, "desk", "desk was removed")
    check_console_cannot_stop_programs(hosts, "desk was removed")
    if not store.has_own():
        wait_warning(hosts, "d1", "desk was removed from the cluster but is still connected")
    assert "desk" not in states(hosts)

    add_again(hosts, "desk")
    wait_for(lambda: hosts.status("desk")["cluster"]["through"], hosts.logs, every_s=EVERY_S)
    pid = pid_of(hosts, "shop:db", "d1")
    hosts.by_name["desk"].rpc().supvisors.restart_process("", "shop:db", "", True)
    assert pid_of(hosts, "shop:db", "d1") not in (0, pid)


def test_a_fence_survives_remove_add_and_a_restart_of_the_director(hosts: LiveCluster) -> None:
    director = hosts.by_name["d1"].rpc().supvisors
    director.fence("desk")
    roster.remove(["desk"], conf=conf(hosts))
    add_again(hosts, "desk")
    for is_restarted in (False, True):
        if is_restarted:
            restart_agent(hosts, "d1")
            hosts.wait_operation("d1")
        wait_state(hosts, "desk", "ISOLATED")
        wait_warning(hosts, "desk", "has fenced this host")
        check_console_cannot_stop_programs(hosts, "desk")
        assert states(hosts)["desk"] == "ISOLATED"
    hosts.by_name["d1"].rpc().supvisors.unfence("desk")
    wait_state(hosts, "desk", "RUNNING")


def test_remove_dead_skips_a_host_whose_supervisord_is_alive(
    hosts: LiveCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    for name in NAMES:
        wait_state(hosts, name, "RUNNING")
    hosts.kill_host("m1", "m2")
    hosts.by_name["desk"].rpc().supervisor.stopProcess("supvisors")
    preview = hosts.by_name["d1"].rpc().supvisors.preview_removal
    expected = {"desk": False, "m1": True, "m2": True}
    wait_for(
        lambda: {each["address_name"]: each["dead"] for each in preview()} == expected,
        hosts.logs,
        every_s=5 * EVERY_S,
    )
    roster.remove(dead=True, older_than="1h", yes=True, conf=conf(hosts))
    roster.remove(dead=True, dry_run=True, conf=conf(hosts))
    with pytest.raises(click.BadParameter, match="--yes"):
        roster.remove(dead=True, conf=conf(hosts))
    assert tuple(states(hosts)) == NAMES
    assert "m1, m2 would be removed" in capsys.readouterr().out

    roster.remove(dead=True, older_than="1s", yes=True, as_json=True, conf=conf(hosts))
    printed = capsys.readouterr()
    assert [each["address_name"] for each in json.loads(printed.out)["hosts"]] == ["m1", "m2"]
    assert "shop:web may still be running on m1" in printed.err
    assert "skipping desk" in printed.err
    assert list(states(hosts)) == ["d1", "desk"]

    hosts.by_name["m1"].launch()  # it was down when it was removed
    wait_warning(hosts, "m1", "m1 was removed")
