"""A clone of a real host, in a network namespace of its own."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Final
from xmlrpc.client import Fault

import pytest

from supvisors.agent.relay.router import STREAM_MARK
from supvisors.daemon.position_file import PositionFile
from tests.support.live.clones import CLONE, booted_clone, wait_for_rejection
from tests.support.live.cluster import QUICK
from tests.support.live.harness import LiveHost, wait_for
from tests.support.live.managed import programs
from tests.support.live.netkeys import make_keys
from tests.support.live.netns import NetCluster, net_cluster
from tests.support.live.netns_nats import SERVERS, net_servers

pytestmark = [pytest.mark.long("live-long"), pytest.mark.needs("netns"), pytest.mark.timeout(400)]

NAMES: Final = ("alpha", "beta")
RULES: Final = (
    '<root><application name="shop"><start_sequence>1</start_sequence>'
    "<running_failure_strategy>RESTART_PROCESS</running_failure_strategy>"
    '<program name="db"><start_sequence>1</start_sequence><addresses>{}</addresses></program>'
    "</application></root>"
)


@contextmanager
def running(directory: Path, topology: str, host: str) -> Iterator[NetCluster]:
    """Start two hosts, with `shop:db` on one. Outside a mesh, beta is a member."""
    rules = directory / "rules.xml"
    rules.write_text(RULES.format(host))
    options = f"{QUICK}\nrules_file = {rules}\nlogfile = %(here)s/agent.log\n"
    options += "cluster = star\ndirectors = alpha" if topology == "star" else ""
    keys = make_keys(directory / "keys", NAMES)
    guests = (*SERVERS, CLONE) if topology == "nats" else (CLONE,)
    written = programs({"shop": ["db"]})
    with ExitStack() as stack:
        hosts = stack.enter_context(
            net_cluster(directory, keys, NAMES, guests=guests, options=options, programs=written)
        )
        if topology == "nats":
            stack.enter_context(net_servers(hosts, ["alpha"]))
        hosts.start()
        wait_for(lambda: db_pid(hosts.by_name[host]), hosts.logs, every_s=0.3)
        yield hosts


def db_pid(host: LiveHost) -> int:
    return int(host.info("shop:db")["pid"])


def streamed_boot(host: LiveHost) -> str:
    """Return the supervisord whose event the NATS stream last accepted from a host, or ''."""
    with closing(PositionFile(str(host.directory / "state" / STREAM_MARK))) as mark:
        position = mark.read()
    return position[0] if position is not None else ""


@pytest.mark.parametrize(
    ("topology", "name"), [("mesh", "alpha"), ("star", "beta"), ("nats", "alpha"), ("nats", "beta")]
)
def test_clone_is_rejected_even_while_the_agents_restart(
    tmp_path: Path, topology: str, name: str
) -> None:
    with running(tmp_path, topology, name) as hosts:
        original = hosts.by_name[name]
        (other,) = (hosts.by_name[each] for each in hosts.others(name))
        ips = hosts.net.ip(name), hosts.net.ip(CLONE)
        pid = db_pid(original)
        original.ctl("stop", "supvisors")
        other.ctl("restart", "supvisors")
        with booted_clone(original, hosts.net, tmp_path / CLONE) as clone:
            wait_for_rejection(clone, *ips)
            if (topology, name) != ("nats", "alpha"):  # there is no second director to warn
                wait_for_rejection(other, *ips)
            assert ips[0] in (clone.directory / "agent.log").read_text()

            original.ctl("start", "supvisors")
            hosts.wait_operation()
            director = hosts.by_name["alpha"].rpc().supvisors
            # A member can be in OPERATION before its director has its process list.
            wait_for(lambda: director.get_address_info(name)["statename"] == "RUNNING", hosts.logs)
            with pytest.raises(Fault, match="still running"):
                director.replace_address(name)
            assert db_pid(original) == pid

            director.restart_application("CONFIG", "shop")
            assert db_pid(original) not in (0, pid)
            assert "spawned: 'db'" not in clone.log()


def test_cloned_host_takes_the_name_of_a_dead_member_only_after_cluster_replace(
    tmp_path: Path,
) -> None:
    with running(tmp_path, "nats", "beta") as hosts:
        director = hosts.by_name["alpha"].rpc().supvisors
        boot = wait_for(lambda: streamed_boot(hosts.by_name["beta"]), hosts.logs, every_s=0.3)
        with booted_clone(hosts.by_name["beta"], hosts.net, tmp_path / CLONE) as clone:
            wait_for_rejection(clone, hosts.net.ip("beta"), hosts.net.ip(CLONE))
            hosts.kill_host("beta")
            wait_for(
                lambda: "cluster replace beta" in " ".join(director.get_warnings()),
                hosts.logs,
                every_s=0.5,
            )
            # A name can be released only once its host is lost, which is later than SILENT.
            log = hosts.by_name["alpha"].directory / "agent.log"
            wait_for(lambda: "host lost address=beta" in log.read_text(), hosts.logs)
            assert db_pid(clone) == 0
            assert streamed_boot(clone) == boot

            assert director.replace_address("beta")
            wait_for(lambda: db_pid(clone), hosts.logs, every_s=0.5)
            wait_for(lambda: streamed_boot(clone) != boot, hosts.logs, every_s=0.3)
