"""`cluster promote` and `demote` with real supervisords, keys and a NATS server with users."""

from __future__ import annotations

import re
import subprocess
import sys
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Final
from xmlrpc.client import Fault

import pytest

from supvisors.bus.nats.nkey import public_nkey
from supvisors.cli.demo.servers import NatsServers
from supvisors.keys import KeyStore
from tests.support.live.cluster import EVERY_S, QUICK, LiveCluster
from tests.support.live.harness import LiveHost, wait_for
from tests.support.live.managed import managed, pid_of, programs, wait_copies
from tests.support.live.nats_setup import CLUSTER_NAME, as_user, nats_options, servers
from tests.support.messages import internal_errors

pytestmark = [pytest.mark.slow, pytest.mark.long("live-long")]

DIRECTORS: Final = ("d1", "d2", "d3")
NAMES: Final = (*DIRECTORS, "m1", "m2", "m3")
RULES: Final = """
<root>
  <application name="shop">
    <start_sequence>1</start_sequence>
    <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
    <program name="db"><addresses>m1, m2</addresses><start_sequence>1</start_sequence></program>
    <program name="web"><addresses>d1, m2</addresses><start_sequence>1</start_sequence></program>
    <program name="job"><addresses>m3</addresses></program>
  </application>
</root>
"""
PROGRAMS: Final = programs({"shop": ("db", "web", "job")})


def _run(
    hosts: LiveCluster, at: str, *arguments: str, stdin: str = ""
) -> subprocess.CompletedProcess[str]:
    conf = hosts.by_name[at].directory / "supervisord.conf"
    command = [sys.executable, "-m", "supvisors.cli", *arguments, "-c", str(conf)]
    return subprocess.run(
        command, input=stdin, capture_output=True, text=True, timeout=150, check=False
    )


def _change(hosts: LiveCluster, at: str, action: str, name: str) -> None:
    result = _run(hosts, at, "cluster", action, name)
    assert result.returncode == 0, f"{result.stderr}\n{hosts.logs()}"


def _has_seen_restart(host: LiveHost, name: str) -> bool:
    return f"agent restarted address={name} " in host.agent_log()


def _wait_directors(hosts: LiveCluster, directors: Sequence[str], names: Sequence[str]) -> None:
    """Wait until these hosts run in their roles, see each other, and follow one director."""

    def shown(name: str) -> tuple[str, list[str], str, bool] | None:
        try:
            status = hosts.status(name)
        except (OSError, Fault):  # the agent is restarting
            return None
        running = {a["address_name"] for a in status["addresses"] if a["statename"] == "RUNNING"}
        cluster = status["cluster"]
        return status["master"], sorted(cluster["directors"]), cluster["role"], running >= {*names}

    def is_settled() -> bool:
        found = [shown(name) for name in names]
        master = found[0][0] if found[0] else ""
        roles = ["director" if name in directors else "member" for name in names]
        return master in {*directors} & {*names} and found == [
            (master, sorted(directors), r, True) for r in roles
        ]

    wait_for(is_settled, lambda: f"{[*map(shown, names)]}\n{hosts.logs()}", every_s=4 * EVERY_S)


def _give_keys(directory: Path) -> None:
    """Give the directors all keys, and the members only those of the directors."""
    stores = {name: KeyStore(str(directory / name / "state")) for name in NAMES}
    public = {name: store.init() for name, store in stores.items()}
    for name, store in stores.items():
        for other in NAMES if name in DIRECTORS else DIRECTORS:
            if other != name:
                store.add(other, public[other])


def _reload_users(hosts: LiveCluster, nats_servers: NatsServers, at: str, *options: str) -> None:
    lines = "".join(f"{n} {public_nkey(nats_servers.seed_of(n).read_bytes())}\n" for n in NAMES)
    result = _run(hosts, at, "keys", "nats", *options, "-", stdin=lines)
    assert result.returncode == 0, result.stderr
    log = nats_servers.directory / "n0.log"
    reloads = log.read_text().count("Reloaded server configuration")
    nats_servers.configure(result.stdout)
    nats_servers.reload()
    wait_for(
        lambda: log.read_text().count("Reloaded server configuration") > reloads, log.read_text
    )


@pytest.fixture(params=["star", "nats"])
def running(
    request: pytest.FixtureRequest, tmp_path: Path
) -> Iterator[tuple[LiveCluster, NatsServers]]:
    """Three directors and three members. The NATS server runs only in NATS mode."""
    is_nats = request.param == "nats"
    listed = ", ".join(DIRECTORS)
    with servers(tmp_path, 1, started=False) as nats_servers:
        lines = (
            nats_options(nats_servers, listed)
            if is_nats
            else f"cluster = star\ndirectors = {listed}"
        )
        with managed(tmp_path, RULES, f"{QUICK}\n{lines}", PROGRAMS, names=NAMES) as hosts:
            for name in NAMES:
                known = NAMES if name in DIRECTORS else (*DIRECTORS, name)
                credential = as_user(nats_servers, name) if is_nats else ""
                hosts.write(name, known, f"{hosts.options}\n{credential}")
            if is_nats:
                nats_servers.configure(nats_servers.users(CLUSTER_NAME, NAMES, DIRECTORS))
                nats_servers.start()
            else:
                _give_keys(tmp_path)
            hosts.start()
            wait_copies(hosts, "shop:db", ["m1"])
            wait_copies(hosts, "shop:web", ["d1"])
            yield hosts, nats_servers


def test_directors_grow_to_five_and_are_all_replaced_without_touching_a_program(
    running: tuple[LiveCluster, NatsServers],
) -> None:
    hosts, nats_servers = running
    pids = pid_of(hosts, "shop:db", "m1"), pid_of(hosts, "shop:web", "d1")

    if nats_servers.processes:
        assert "nats --director m1" in _run(hosts, "d2", "cluster", "promote", "m1").stderr
        _reload_users(hosts, nats_servers, "d2", "--director", "m1", "--director", "m2")

    # A member misses both promotions, and a director that is dead is replaced.
    hosts.by_name["m3"].ctl("stop", "supvisors")
    _change(hosts, "d2", "promote", "m1")
    _change(hosts, "d2", "promote", "m2")
    _wait_directors(hosts, (*DIRECTORS, "m1", "m2"), hosts.others("m3"))
    hosts.by_name["m3"].ctl("start", "supvisors")
    hosts.kill_host("d3")
    _wait_directors(hosts, (*DIRECTORS, "m1", "m2"), hosts.others("d3"))
    _change(hosts, "m1", "demote", "d3")

    # One of the two is the master, and one is demoted from its own command line.
    _change(hosts, "d1", "demote", "d1")
    # That command returns when one director has accepted d1, but the next one needs the master.
    for host in (hosts.by_name[name] for name in ("d2", "m1", "m2")):
        wait_for(partial(_has_seen_restart, host, "d1"), host.agent_log)
    _change(hosts, "m2", "demote", "d2")
    _wait_directors(hosts, ("m1", "m2"), hosts.others("d3"))
    if nats_servers.processes:
        _reload_users(hosts, nats_servers, "m1")
    _change(hosts, "m1", "demote", "m2")
    assert "last director" in _run(hosts, "m1", "cluster", "demote", "m1").stderr

    # The configuration files still name the three former directors.
    for name in ("m1", "m3", "d1"):
        hosts.by_name[name].ctl("restart", "supvisors")
    _wait_directors(hosts, ("m1",), hosts.others("d3"))
    hosts.by_name["m1"].rpc().supvisors.start_process("CONFIG", "shop:job")
    assert pid_of(hosts, "shop:job", "m3")
    assert (pid_of(hosts, "shop:db", "m1"), pid_of(hosts, "shop:web", "d1")) == pids
    assert not re.search("spawned: '(db|web)'", hosts.by_name["m2"].log())
    assert not internal_errors(hosts.logs())
