"""Hosts join and leave a cluster while its programs, agents and clients keep running."""

from __future__ import annotations

import logging
import os
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any
from xmlrpc.client import Fault

import pytest
import zmq

from supvisors.cli.commands import roster
from supvisors.cli.commands.key_files import export, import_keys
from supvisors.cli.commands.keys import list_keys
from supvisors.cli.commands.rotate import rotate
from supvisors.cli.setup import supervisor_conf
from supvisors.cli.setup.section import examine_section
from supvisors.client.errors import CommandError
from supvisors.client.subscriber import SupvisorsEventInterface
from supvisors.keys import KeyStore
from supvisors.keys.pairs import new_pair
from tests.support.cli.harness import RPC, check_one_line, run
from tests.support.live.cluster import EVERY_S, HOST, PROGRAMS, LiveCluster, cluster, now
from tests.support.live.harness import BASE, LiveHost, listen, wait_for
from tests.support.live.managed import programs
from tests.support.messages import phrase
from tests.support.ports import internal_port

pytestmark = pytest.mark.slow

STATE = "state_dir = %(here)s/state"
#: Hosts start beside those that run, on a machine that others use too.
PATIENT = "inactivity_ticks = 15"
WORKERS = [f"worker_{number}" for number in range(20)]
#: Most of the workers have two hosts that stay; the last one has to move when gamma goes.
RULES = """<root><application name="shop"><start_sequence>1</start_sequence>
<starting_strategy>LESS_LOADED</starting_strategy>
<program pattern="worker_"><addresses>alpha, beta</addresses>
<start_sequence>1</start_sequence><expected_loading>1</expected_loading></program>
<program name="worker_19"><addresses>gamma, alpha</addresses>
<start_sequence>1</start_sequence></program>
</application></root>"""
#: An unmanaged program that produces events continuously.
FLIP = """
[program:flip]
command = sleep 1
autorestart = true
startsecs = 0
"""


class Client(SupvisorsEventInterface):
    """A synchronised client that keeps the starts of `flip`, and all that it has missed."""

    def __init__(self, context: zmq.Context[Any], port: int) -> None:
        super().__init__(context, port, logging.getLogger(__name__), synchronised=True)
        self.flips: dict[str, list[int]] = {}
        self.gaps: list[object] = []
        self.subscribe("")

    def on_process_event(self, data: dict[str, Any]) -> None:
        if data["name"] == "flip" and data["state"] == 20:
            self.flips.setdefault(data["address"], []).append(data["pid"])

    def on_process_status(self, data: dict[str, Any]) -> None:
        """Print nothing."""

    on_supvisors_status = on_process_status
    on_address_status = on_process_status
    on_application_status = on_process_status

    def on_gap(self, header: str, first: int, last: int) -> None:
        self.gaps.append((header, first, last))

    def on_missed(self, address: str, boot: str, first: int, last: int) -> None:
        self.gaps.append((address, first, last))


class Administrator:
    """Adds and removes hosts. It calls the commands in this process, which is faster."""

    def __init__(
        self, hosts: LiveCluster, stack: ExitStack, capsys: pytest.CaptureFixture[str]
    ) -> None:
        self.hosts = hosts
        self._stack = stack
        self._capsys = capsys

    def conf(self, name: str) -> str:
        return str(self.hosts.by_name[name].conf)

    def store(self, name: str) -> KeyStore:
        return KeyStore(str(self.hosts.directory / name / "state"))

    def output(self) -> str:
        """Return the standard output since the last time."""
        return self._capsys.readouterr().out

    def bare(self, name: str, base: str = BASE) -> LiveHost:
        """Create a host that belongs to no cluster, without starting it."""
        hosts = self.hosts
        (hosts.directory / name).mkdir()
        host = hosts.by_name[name] = LiveHost(hosts.directory / name)
        hosts.places[name] = f"{HOST}:{internal_port()}"
        hosts.received[name] = self._stack.enter_context(listen(host.event_port))
        own = f"event_port = {host.event_port}\ninternal_port = {hosts.port(name)}\n{STATE}"
        host.write(hosts.programs, own, base.replace("= alpha", f"= {name}"))
        return host

    def invite(self, at: str) -> str:
        self.output()
        roster.invite(conf=self.conf(at))
        line = self.output()
        assert line.count("\n") == 1, line
        return line

    def join(self, name: str, at: str) -> None:
        roster.join(self.invite(at), conf=self.conf(name))

    def hand_on_keys(self, *names: str) -> None:
        self.output()
        for name in names:
            export(self.conf(name))
        file = self.hosts.directory / "site.keys"
        lines = zip(names, self.output().splitlines(), strict=True)
        file.write_text("".join(f"from={name} {line}\n" for name, line in lines))
        for name in names:
            import_keys(str(file), self.conf(name), replace=True)

    def wait_cluster(self, *names: str) -> None:
        """Wait until these hosts show exactly each other as RUNNING, without warnings."""

        def shown(name: str) -> object:
            try:
                status = self.hosts.status(name)
            except (OSError, Fault):
                return None
            states = [(each["address_name"], each["statename"]) for each in status["addresses"]]
            # A host that received the new roster late has briefly rejected the new host's key.
            warnings = [w for w in status["warnings"] if "rejected because of their key" not in w]
            return states, status["supvisors"]["statename"], warnings

        well: object = [(name, "RUNNING") for name in names], "OPERATION", []
        for name in names:
            wait_for(
                lambda name=name: shown(name) == well,  # type: ignore[misc]
                lambda name=name: f"{name}: {shown(name)}\n{self.hosts.logs()}",  # type: ignore[misc]
                every_s=2 * EVERY_S,
            )

    def pids(self, *names: str) -> dict[tuple[str, str], int]:
        """Return the PID of each long-running process by host and name, including the agents."""
        return {
            (name, info["name"]): info["pid"]
            for name in names
            for info in self.hosts.by_name[name].rpc().supervisor.getAllProcessInfo()
            if info["pid"] and info["name"] != "flip"
        }

    def findings(self, name: str) -> list[str]:
        """Return the errors and warnings of `check` for `[supvisors]`, the keys and the rules."""
        found = examine_section(supervisor_conf.read(self.conf(name)))
        return [str(each) for each in (*found.faults, *found.warnings)]

    def restart_agent(self, name: str) -> None:
        supervisor = self.hosts.by_name[name].rpc().supervisor
        supervisor.reloadConfig()
        supervisor.stopProcess("supvisors")
        supervisor.startProcess("supvisors", False)


@contextmanager
def growing(
    directory: Path, capsys: pytest.CaptureFixture[str], **options: Any
) -> Iterator[Administrator]:
    with ExitStack() as stack, cluster(directory, **options) as hosts:
        yield Administrator(hosts, stack, capsys)


@contextmanager
def client_of(host: LiveHost) -> Iterator[Client]:
    with zmq.Context() as context:
        client = Client(context, host.event_port)
        client.start()
        try:
            wait_for(lambda: client.cluster.addresses, "the client has the state")
            yield client
        finally:
            client.stop()
            client.join()


def spawned(host: LiveHost) -> list[int]:
    """Return the process ids that `flip` has had, by the log of supervisord."""
    lines = host.log().splitlines()
    return [int(line.split()[-1]) for line in lines if "spawned: 'flip' with pid" in line]


def grow(admin: Administrator) -> bytes:
    """Add delta and epsilon by invitation, and zeta manually. Return delta's original file."""
    hosts = admin.hosts
    plain = admin.bare("delta", BASE.replace(RPC, "")).conf.read_bytes()
    assert b"make_supvisors_rpcinterface" not in plain
    line = admin.invite("beta")
    done = run("cluster", "join", line.strip(), "-c", admin.conf("delta"))
    assert done.returncode == 0, done.stderr
    assert admin.findings("delta") == []
    admin.bare("epsilon")
    done = run("cluster", "join", "-", "-c", admin.conf("epsilon"), stdin=line)
    check_one_line(done, 1, "was already used by delta", "cluster invite")
    admin.join("epsilon", at="alpha")

    admin.bare("zeta")
    hosts.write("zeta", list(hosts.by_name))
    key = admin.store("zeta").init()
    admin.output()
    export(admin.conf("alpha"), include_others=True)
    (hosts.directory / "all.keys").write_text(admin.output())
    import_keys(str(hosts.directory / "all.keys"), admin.conf("zeta"))
    mistaken = new_pair()[0]
    for each in (mistaken, key):
        roster.add("zeta", hosts.places["zeta"], each, conf=admin.conf("gamma"))
    for name in ("delta", "epsilon", "zeta"):
        hosts.by_name[name].launch()
    admin.wait_cluster(*hosts.by_name)
    assert all(admin.store(name).peers()["zeta"] == key for name in list(hosts.by_name)[:-1])
    return plain


def shrink(admin: Administrator, plain: bytes) -> None:
    """Take all hosts out but alpha and beta, each in another way."""
    hosts = admin.hosts
    roster.leave(conf=admin.conf("delta"))
    assert hosts.by_name["delta"].conf.read_bytes() == plain
    assert admin.store("delta").peers() == {}
    assert not (hosts.directory / "delta/state/roster.json").exists()
    assert "delta was removed from the cluster" in hosts.status("delta")["warnings"][0]

    # A host that was removed accidentally, along with its key, can be added again while it runs.
    roster.remove(["epsilon"], conf=admin.conf("alpha"))
    wait_for(lambda: "epsilon" not in admin.store("gamma").peers(), hosts.logs)
    status = ("status", "-c", admin.conf("epsilon"))
    wait_for(lambda: "this host is not part of the cluster" in run(*status).stdout, hosts.logs)
    key = admin.store("epsilon").public()
    roster.add("epsilon", hosts.places["epsilon"], key, conf=admin.conf("alpha"))
    admin.wait_cluster("alpha", "beta", "gamma", "epsilon", "zeta")

    hosts.by_name["zeta"].stop()
    for name in ("zeta", "epsilon"):
        roster.remove([name], conf=admin.conf("beta"))
    with pytest.raises(CommandError, match=r"shop:worker_19 .*running on gamma.*drain gamma"):
        roster.remove(["gamma"], conf=admin.conf("alpha"))
    with pytest.raises(CommandError, match="drain gamma") as rejected:
        roster.leave(conf=admin.conf("gamma"))
    assert "cluster remove" not in str(rejected.value)  # that has just failed too
    hosts.by_name["alpha"].rpc().supvisors.drain("gamma", True)
    roster.leave(conf=admin.conf("gamma"))
    assert "gamma keeps the host list" in admin.output()
    admin.wait_cluster("alpha", "beta")
    wait_for(lambda: list(admin.store("beta").peers()) == ["alpha"], hosts.logs)


def replace_key(admin: Administrator) -> None:
    """A host that has joined changes its key; the commands for keys know all hosts."""
    hosts = admin.hosts
    six = list(admin.hosts.by_name)
    assert rotate(True, (), admin.conf("epsilon")) == 0
    admin.hand_on_keys(*six)
    wait_for(lambda: rotate(False, (), admin.conf("epsilon")) == 0, admin.output)
    new = admin.store("epsilon").public()
    wait_for(lambda: admin.store("alpha").peers()["epsilon"] == new, hosts.logs)
    admin.output()
    list_keys(admin.conf("alpha"))
    assert [line.split()[0] for line in admin.output().splitlines()] == six


def check_client(hosts: LiveCluster, client: Client) -> None:
    """Check that the client lists the two remaining hosts, and received each `flip` start once."""
    last = spawned(hosts.by_name["alpha"])[-1]
    wait_for(lambda: last in client.flips["alpha"], "the client still receives events")
    wait_for(lambda: list(client.cluster.addresses) == ["alpha", "beta"], "it lists two hosts")
    assert client.gaps == []
    for name, received in list(client.flips.items()):
        pids = list(received)
        truth = spawned(hosts.by_name[name])
        assert pids == truth[truth.index(pids[0]) :][: len(pids)], name


def go_on(admin: Administrator) -> None:
    """Check the two remaining hosts, reload their rules, restart an agent, and add hosts again."""
    hosts = admin.hosts
    # the rules name gamma, and so does address_list
    assert admin.findings("alpha") == []
    hosts.by_name["alpha"].rpc().supvisors.apply_rules()
    admin.restart_agent("beta")
    admin.wait_cluster("alpha", "beta")

    # Once a second machine is added, extra arguments are restricted as in any such cluster.
    rules_of = hosts.by_name["alpha"].rpc().supvisors.get_process_rules
    assert rules_of("shop:worker_0")[0]["extra_args"] == "all"
    later = new_pair()[0]  # stands for a key that a rotation has brought since the entry was made
    admin.store("beta").add("192.0.2.1", later)
    os.utime(hosts.directory / "beta/state/keys/peers/192.0.2.1.pub", (0, time.time() + 3600))
    for far in ("192.0.2.1", "192.0.2.2"):
        roster.add(far, far, new_pair()[0], conf=admin.conf("alpha"))
    wait_for(lambda: rules_of("shop:worker_0")[0]["extra_args"] == "local", hosts.logs)
    wait_for(lambda: "192.0.2.2" in admin.store("beta").peers(), hosts.logs)
    assert admin.store("beta").peers()["192.0.2.1"] == later
    with pytest.raises(Fault, match="extra arguments only on the host"):
        hosts.by_name["alpha"].rpc().supvisors.restart_process("", "shop:worker_0", "1", False)


@pytest.mark.timers({"bus.recent.RECENT_S": 3, "core.explain.diagnosis.RECENT_S": 3})
def test_cluster_grows_to_six_hosts_and_shrinks_to_two_while_running(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "rules.xml").write_text(RULES)
    options = f"{PATIENT}\n{STATE}\nrules_file = {tmp_path}/rules.xml"
    written = programs({"shop": WORKERS}) + FLIP
    with growing(tmp_path, capsys, options=options, programs=written) as admin:
        hosts = admin.hosts
        for name in hosts.names:
            admin.store(name).init()
        admin.hand_on_keys(*hosts.names)
        hosts.start()
        wait_for(lambda: len(admin.pids(*hosts.names)) == 20 + 3 + 3, hosts.logs, every_s=EVERY_S)
        first = admin.pids(*hosts.names)
        began = now()
        with client_of(hosts.by_name["beta"]) as client:
            plain = grow(admin)
            six = list(hosts.by_name)
            grown = admin.pids(*six)
            assert grown.items() >= first.items()
            assert {program for _, program in grown.keys() - first} == {
                "supvisors",
                "supvisors_http",
                "ntp",
            }
            wait_for(lambda: client.flips.keys() == set(six), "events of all hosts")

            replace_key(admin)
            assert admin.pids(*six) == grown

            shrink(admin, plain)
            moved = first.keys() ^ admin.pids(*hosts.names).keys()
            assert moved == {("gamma", "worker_19"), ("alpha", "worker_19")}
            del grown["gamma", "worker_19"]
            stayed = {place: pid for place, pid in grown.items() if place[0] != "zeta"}
            assert admin.pids(*six[:-1]).items() >= stayed.items()
            assert hosts.states_of("alpha", "beta", began) in ([], ["RUNNING"])
            assert hosts.supvisors_states("beta", began) in ([], ["OPERATION"])

            check_client(hosts, client)
        go_on(admin)


def test_second_host_joins_and_leaves_without_restarting_programs(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """Without keys, and beside a supervisord that runs: no program is touched on either host."""
    with growing(tmp_path, capsys, names=["alpha"], options=STATE) as admin:
        hosts = admin.hosts
        beta = admin.bare("beta")
        alone = beta.conf.read_bytes()
        hosts.start("alpha")
        beta.start()
        with pytest.raises(CommandError, match="need keys"):
            roster.add("far", "192.0.2.1", conf=admin.conf("alpha"))
        before = admin.pids("alpha", "beta")
        admin.join("beta", at="alpha")
        admin.restart_agent("beta")
        admin.wait_cluster("alpha", "beta")
        hosts.cause_events("beta", observers=["alpha"])
        roster.leave(conf=admin.conf("beta"))
        assert beta.conf.read_bytes() == alone
        admin.restart_agent("beta")
        admin.wait_cluster("alpha")
        beta.wait_ready()
        del before["beta", "supvisors"]
        assert admin.pids("alpha", "beta").items() >= before.items()


def test_member_joins_and_leaves_a_star_without_restarting_the_director(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    options = f"{PATIENT}\n{STATE}\ncluster = star\ndirectors = alpha"
    with growing(tmp_path, capsys, names=["alpha"], options=options, programs=PROGRAMS) as admin:
        hosts = admin.hosts
        admin.store("alpha").init()
        hosts.start()
        agent = hosts.by_name["alpha"].agent_pid()
        roster.add("other", "192.0.2.1", new_pair()[0], conf=admin.conf("alpha"))
        roster.add("third", "192.0.2.2", new_pair()[0], conf=admin.conf("alpha"))
        member = admin.bare("m1")
        admin.join("m1", at="alpha")
        assert "other" not in member.conf.read_text()
        assert list(admin.store("m1").peers()) == ["alpha"]
        for name in ("other", "third"):
            roster.remove([name], conf=admin.conf("alpha"))
        member.launch()
        admin.wait_cluster("alpha", "m1")
        hosts.cause_events("m1", observers=["alpha"])
        with pytest.raises(CommandError, match=r"cluster remove m1.*--force") as rejected:
            roster.leave(conf=admin.conf("m1"))
        # Following this advice would make alpha leave instead.
        advice = phrase("run the command on ", "agent/relay/service.py")
        assert f"{advice}alpha" not in str(rejected.value)
        roster.remove(["m1"], conf=admin.conf("alpha"))
        capsys.readouterr()
        roster.leave(force=True, conf=admin.conf("m1"))
        # m1 may not have received its removal, but must not claim that it is still listed.
        printed = capsys.readouterr().err
        uncertain = phrase("may still list", "cli/commands/joining.py")
        assert printed.count("still list") == printed.count(uncertain)
        admin.wait_cluster("alpha")
        assert hosts.by_name["alpha"].agent_pid() == agent
