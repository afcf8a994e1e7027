"""A site grows and shrinks while its programs run, its agents live, and its clients listen."""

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
from supvisors.cli.commands.key_files import export, take
from supvisors.cli.commands.keys import list_keys
from supvisors.cli.commands.rotate import rotate
from supvisors.cli.conf import supervisor_conf
from supvisors.cli.conf.section import examine_section
from supvisors.cli.errors import CommandError
from supvisors.client.subscriber import SupvisorsEventInterface
from supvisors.keys import KeyStore
from supvisors.keys.pairs import new_pair
from tests.cli.harness import RPC, check_one_line, run
from tests.live.cluster import EVERY_S, HOST, PROGRAMS, Cluster, cluster, now
from tests.live.harness import BASE, Site, listen, wait_for
from tests.live.managed import programs
from tests.ports import internal_port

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
#: Events all the time, which no rule is about.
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
        self.holes: list[object] = []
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
        self.holes.append((header, first, last))

    def on_missed(self, address: str, boot: str, first: int, last: int) -> None:
        self.holes.append((address, first, last))


class Growing:
    """A cluster whose hosts come and go. Commands are called here, which is quicker."""

    def __init__(
        self, hosts: Cluster, stack: ExitStack, capsys: pytest.CaptureFixture[str]
    ) -> None:
        self.hosts = hosts
        self._stack = stack
        self._capsys = capsys

    def conf(self, name: str) -> str:
        return str(self.hosts.sites[name].conf)

    def store(self, name: str) -> KeyStore:
        return KeyStore(str(self.hosts.directory / name / "state"))

    def said(self) -> str:
        """Return the standard output since the last time."""
        return self._capsys.readouterr().out

    def bare(self, name: str, base: str = BASE) -> Site:
        """Make a host that belongs to no site, and is not started."""
        hosts = self.hosts
        (hosts.directory / name).mkdir()
        site = hosts.sites[name] = Site(hosts.directory / name)
        hosts.places[name] = f"{HOST}:{internal_port()}"
        hosts.heard[name] = self._stack.enter_context(listen(site.event_port))
        own = f"event_port = {site.event_port}\ninternal_port = {hosts.port(name)}\n{STATE}"
        site.write(hosts.programs, own, base.replace("= alpha", f"= {name}"))
        return site

    def invite(self, at: str) -> str:
        self.said()
        roster.invite(conf=self.conf(at))
        line = self.said()
        assert line.count("\n") == 1, line
        return line

    def join(self, name: str, at: str) -> None:
        roster.join(self.invite(at), conf=self.conf(name))

    def hand_on_keys(self, *names: str) -> None:
        self.said()
        for name in names:
            export(self.conf(name))
        file = self.hosts.directory / "site.keys"
        lines = zip(names, self.said().splitlines(), strict=True)
        file.write_text("".join(f"from={name} {line}\n" for name, line in lines))
        for name in names:
            take(str(file), self.conf(name), replace=True)

    def wait_site(self, *names: str) -> None:
        """Wait until each of these hosts shows that they are the site, and that all is well."""

        def shown(name: str) -> object:
            try:
                status = self.hosts.status(name)
            except (OSError, Fault):
                return None
            states = [(each["address_name"], each["statename"]) for each in status["addresses"]]
            # a host that was told later than another one has refused its key for a moment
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
        """Return what the supervisords say of all that runs on, agents included."""
        return {
            (name, info["name"]): info["pid"]
            for name in names
            for info in self.hosts.sites[name].rpc().supervisor.getAllProcessInfo()
            if info["pid"] and info["name"] != "flip"
        }

    def findings(self, name: str) -> list[str]:
        """Return what `check` says of `[supvisors]`, its keys and its rules."""
        found = examine_section(supervisor_conf.read(self.conf(name)))
        return [str(each) for each in (*found.faults, *found.warnings)]

    def restart_agent(self, name: str) -> None:
        supervisor = self.hosts.sites[name].rpc().supervisor
        supervisor.reloadConfig()
        supervisor.stopProcess("supvisors")
        supervisor.startProcess("supvisors", False)


@contextmanager
def growing(
    directory: Path, capsys: pytest.CaptureFixture[str], **options: Any
) -> Iterator[Growing]:
    with ExitStack() as stack, cluster(directory, **options) as hosts:
        yield Growing(hosts, stack, capsys)


@contextmanager
def client_of(site: Site) -> Iterator[Client]:
    with zmq.Context() as context:
        client = Client(context, site.event_port)
        client.start()
        try:
            wait_for(lambda: client.cluster.addresses, "the client has the state")
            yield client
        finally:
            client.stop()
            client.join()


def spawned(site: Site) -> list[int]:
    """Return the process ids that `flip` has had, by the log of supervisord."""
    lines = site.log().splitlines()
    return [int(line.split()[-1]) for line in lines if "spawned: 'flip' with pid" in line]


def grow(site: Growing) -> bytes:
    """Add delta and epsilon by invitations, and zeta by hand; return delta's file of before."""
    hosts = site.hosts
    plain = site.bare("delta", BASE.replace(RPC, "")).conf.read_bytes()
    assert b"make_supvisors_rpcinterface" not in plain
    line = site.invite("beta")
    done = run("site", "join", line.strip(), "-c", site.conf("delta"))
    assert done.returncode == 0, done.stderr
    assert site.findings("delta") == []
    site.bare("epsilon")
    done = run("site", "join", "-", "-c", site.conf("epsilon"), stdin=line)
    check_one_line(done, 1, "was already used by delta", "cluster invite")
    site.join("epsilon", at="alpha")

    site.bare("zeta")
    hosts.write("zeta", list(hosts.sites))
    key = site.store("zeta").init()
    site.said()
    export(site.conf("alpha"), every=True)
    (hosts.directory / "all.keys").write_text(site.said())
    take(str(hosts.directory / "all.keys"), site.conf("zeta"))
    mistaken = new_pair()[0]
    for each in (mistaken, key):
        roster.add("zeta", hosts.places["zeta"], each, conf=site.conf("gamma"))
    for name in ("delta", "epsilon", "zeta"):
        hosts.sites[name].launch()
    site.wait_site(*hosts.sites)
    assert all(site.store(name).peers()["zeta"] == key for name in list(hosts.sites)[:-1])
    return plain


def shrink(site: Growing, plain: bytes) -> None:
    """Take all hosts out but alpha and beta, each in another way."""
    hosts = site.hosts
    roster.leave(conf=site.conf("delta"))
    assert hosts.sites["delta"].conf.read_bytes() == plain
    assert site.store("delta").peers() == {}
    assert not (hosts.directory / "delta/state/roster.json").exists()
    assert "delta was removed from the cluster" in hosts.status("delta")["warnings"][0]

    # a host that was removed by mistake, and whose key is forgotten, comes back as it runs
    roster.remove(["epsilon"], conf=site.conf("alpha"))
    wait_for(lambda: "epsilon" not in site.store("gamma").peers(), hosts.logs)
    key = site.store("epsilon").public()
    roster.add("epsilon", hosts.places["epsilon"], key, conf=site.conf("alpha"))
    site.wait_site("alpha", "beta", "gamma", "epsilon", "zeta")

    hosts.sites["zeta"].stop()
    for name in ("zeta", "epsilon"):
        roster.remove([name], conf=site.conf("beta"))
    with pytest.raises(
        CommandError, match=r"shop:worker_19 may still be running on gamma.*drain gamma"
    ):
        roster.remove(["gamma"], conf=site.conf("alpha"))
    hosts.sites["alpha"].rpc().supvisors.drain("gamma", True)
    roster.leave(conf=site.conf("gamma"))
    assert "gamma keeps the host list" in site.said()
    site.wait_site("alpha", "beta")
    wait_for(lambda: list(site.store("beta").peers()) == ["alpha"], hosts.logs)


def replace_key(site: Growing) -> None:
    """A host that has joined changes its key; the commands for keys know all hosts."""
    hosts = site.hosts
    six = list(site.hosts.sites)
    assert rotate(True, None, site.conf("epsilon")) == 0
    site.hand_on_keys(*six)
    wait_for(lambda: rotate(False, None, site.conf("epsilon")) == 0, site.said)
    new = site.store("epsilon").public()
    wait_for(lambda: site.store("alpha").peers()["epsilon"] == new, hosts.logs)
    site.said()
    list_keys(site.conf("alpha"))
    assert [line.split()[0] for line in site.said().splitlines()] == six


def check_client(hosts: Cluster, client: Client) -> None:
    """It lists the two that stay, and has heard every start of `flip` on each host, once."""
    last = spawned(hosts.sites["alpha"])[-1]
    wait_for(lambda: last in client.flips["alpha"], "the client hears on")
    assert list(client.cluster.addresses) == ["alpha", "beta"]
    assert client.holes == []
    for name, heard in list(client.flips.items()):
        pids = list(heard)
        truth = spawned(hosts.sites[name])
        assert pids == truth[truth.index(pids[0]) :][: len(pids)], name


def go_on(site: Growing) -> None:
    """The site of two checks its files, loads its rules, restarts an agent, and grows again."""
    hosts = site.hosts
    # the rules name gamma, and so does address_list
    assert site.findings("alpha") == []
    hosts.sites["alpha"].rpc().supvisors.reload_rules()
    site.restart_agent("beta")
    site.wait_site("alpha", "beta")

    # from the second machine on, arguments are as limited as in a site that began so
    rules_of = hosts.sites["alpha"].rpc().supvisors.get_process_rules
    assert rules_of("shop:worker_0")[0]["extra_args"] == "all"
    later = new_pair()[0]  # stands for a key that a rotation has brought since the entry was made
    site.store("beta").add("192.0.2.1", later)
    os.utime(hosts.directory / "beta/state/keys/peers/192.0.2.1.pub", (0, time.time() + 3600))
    for far in ("192.0.2.1", "192.0.2.2"):
        roster.add(far, far, new_pair()[0], conf=site.conf("alpha"))
    wait_for(lambda: rules_of("shop:worker_0")[0]["extra_args"] == "local", hosts.logs)
    wait_for(lambda: "192.0.2.2" in site.store("beta").peers(), hosts.logs)
    assert site.store("beta").peers()["192.0.2.1"] == later
    with pytest.raises(Fault, match="extra arguments only on the host"):
        hosts.sites["alpha"].rpc().supvisors.restart_process("", "shop:worker_0", "1", False)


def test_three_hosts_grow_to_six_and_shrink_to_two(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "rules.xml").write_text(RULES)
    options = f"{PATIENT}\n{STATE}\nrules_file = {tmp_path}/rules.xml"
    written = programs({"shop": WORKERS}) + FLIP
    with growing(tmp_path, capsys, options=options, programs=written) as site:
        hosts = site.hosts
        for name in hosts.names:
            site.store(name).init()
        site.hand_on_keys(*hosts.names)
        hosts.start()
        wait_for(lambda: len(site.pids(*hosts.names)) == 20 + 3 + 3, hosts.logs, every_s=EVERY_S)
        first = site.pids(*hosts.names)
        began = now()
        with client_of(hosts.sites["beta"]) as client:
            plain = grow(site)
            six = list(hosts.sites)
            grown = site.pids(*six)
            assert grown.items() >= first.items()
            assert {program for _, program in grown.keys() - first} == {"supvisors", "ntp"}
            wait_for(lambda: client.flips.keys() == set(six), "events of all hosts")

            replace_key(site)
            assert site.pids(*six) == grown

            shrink(site, plain)
            moved = first.keys() ^ site.pids(*hosts.names).keys()
            assert moved == {("gamma", "worker_19"), ("alpha", "worker_19")}
            del grown["gamma", "worker_19"]
            stayed = {place: pid for place, pid in grown.items() if place[0] != "zeta"}
            assert site.pids(*six[:-1]).items() >= stayed.items()
            assert hosts.states_of("alpha", "beta", began) in ([], ["RUNNING"])
            assert hosts.supvisors_of("beta", began) in ([], ["OPERATION"])

            check_client(hosts, client)
        go_on(site)


def test_one_host_grows_to_two(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Without keys, and beside a supervisord that runs: no program is touched on either host."""
    with growing(tmp_path, capsys, names=["alpha"], options=STATE) as site:
        hosts = site.hosts
        beta = site.bare("beta")
        alone = beta.conf.read_bytes()
        hosts.start("alpha")
        beta.start()
        with pytest.raises(CommandError, match="agents need keys to communicate over the network"):
            roster.add("far", "192.0.2.1", conf=site.conf("alpha"))
        before = site.pids("alpha", "beta")
        site.join("beta", at="alpha")
        site.restart_agent("beta")
        site.wait_site("alpha", "beta")
        hosts.poke("beta", witnesses=["alpha"])
        roster.leave(conf=site.conf("beta"))
        assert beta.conf.read_bytes() == alone
        site.restart_agent("beta")
        site.wait_site("alpha")
        beta.wait_ready()
        del before["beta", "supvisors"]
        assert site.pids("alpha", "beta").items() >= before.items()


def test_a_star_gets_a_member(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    options = f"{PATIENT}\n{STATE}\ncluster = star\ndirectors = alpha"
    with growing(tmp_path, capsys, names=["alpha"], options=options, programs=PROGRAMS) as site:
        hosts = site.hosts
        site.store("alpha").init()
        hosts.start()
        agent = hosts.sites["alpha"].agent_pid()
        roster.add("other", "192.0.2.1", new_pair()[0], conf=site.conf("alpha"))
        roster.add("third", "192.0.2.2", new_pair()[0], conf=site.conf("alpha"))
        member = site.bare("m1")
        site.join("m1", at="alpha")
        assert "other" not in member.conf.read_text()
        assert list(site.store("m1").peers()) == ["alpha"]
        for name in ("other", "third"):
            roster.remove([name], conf=site.conf("alpha"))
        member.launch()
        site.wait_site("alpha", "m1")
        hosts.poke("m1", witnesses=["alpha"])
        with pytest.raises(CommandError, match=r"cluster remove m1.*--force") as rejected:
            roster.leave(conf=site.conf("m1"))
        # Following this advice would make alpha leave instead.
        assert "run the command on alpha" not in str(rejected.value)
        roster.remove(["m1"], conf=site.conf("alpha"))
        capsys.readouterr()
        roster.leave(force=True, conf=site.conf("m1"))
        assert "hosts still list m1" not in capsys.readouterr().err
        site.wait_site("alpha")
        assert hosts.sites["alpha"].agent_pid() == agent
