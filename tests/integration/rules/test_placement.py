"""Colocated applications, LOCAL and the cluster failure strategies, in classic configurations."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import cached_property
from pathlib import Path

import pytest

from tests.support.cli.harness import run
from tests.support.live.cluster import HOST, LiveCluster
from tests.support.live.harness import BASE, wait_for
from tests.support.live.managed import copies, crash, managed, pid_of, programs, wait_copies
from tests.support.ports import free_port

pytestmark = pytest.mark.slow

FACTORY = "supervisor.rpcinterface_factory = supvisors.plugin:make_supvisors_rpcinterface\n"


class ClassicCluster(LiveCluster):
    """A cluster whose options are in `[rpcinterface:supvisors]`, with their classic names."""

    @cached_property
    def _http_ports(self) -> dict[str, int]:
        return {name: free_port() for name in self.names}

    def write(self, name: str, order: Sequence[str], options: str | None = None) -> None:
        host = self.by_name[name]
        entries = (f"<{n}>{HOST}:{self._http_ports[n]}:{self.port(n)}" for n in order)
        lines = (
            f"supvisors_list = {', '.join(entries)}\nevent_port = {host.event_port}\n"
            f"rules_files = {self.directory}/rules*.xml\nsynchro_timeout = 60\n"
            f"state_dir = {host.directory}/state\n"
        )
        base = BASE.replace("identifier = alpha", f"identifier = {name}")
        host.write(self.programs, "", base.replace(FACTORY, FACTORY + lines))
        host.conf.write_text(host.conf.read_text().replace("[supvisors]\n", ""))


@contextmanager
def classic(
    directory: Path, rules: str, written: str, names: Sequence[str]
) -> Iterator[LiveCluster]:
    (directory / "rules.xml").write_text(rules)
    with ExitStack() as stack:
        hosts = ClassicCluster(directory, stack, names, programs=written)
        try:
            hosts.start()
            yield hosts
        finally:
            left = hosts.clean()
    assert not left


def supvisors(hosts: LiveCluster, name: str, *arguments: str) -> None:
    """Run a command on a host, and require that it succeeds."""
    result = run("-c", hosts.by_name[name].conf, *arguments)
    assert result.returncode == 0, result.stdout + result.stderr


REPEATED = """<root>
  <application name="base">
    <start_sequence>1</start_sequence>
    <programs><program name="ballast">
      <identifiers>alpha</identifiers>
      <start_sequence>1</start_sequence><expected_loading>35</expected_loading>
    </program></programs>
  </application>
  <application pattern="^line_\\d+$">
    <distributed>false</distributed>
    <identifiers>alpha, beta, gamma</identifiers>
    <start_sequence>2</start_sequence>
    <starting_strategy>LESS_LOADED</starting_strategy>
    <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
    <programs>
      <program pattern="reader">
        <start_sequence>1</start_sequence><expected_loading>5</expected_loading>
      </program>
      <program pattern="writer">
        <start_sequence>2</start_sequence><expected_loading>20</expected_loading>
      </program>
    </programs>
  </application>
</root>"""


@pytest.mark.long("live-long")
def test_each_copy_of_a_repeated_application_runs_together_on_the_least_loaded_host(
    tmp_path: Path,
) -> None:
    lines = {f"line_{n}": (f"reader{n}", f"writer{n}") for n in range(1, 6)}
    written = programs({"base": ("ballast",), **lines})
    with classic(tmp_path, REPEATED, written, ("alpha", "beta", "gamma")) as hosts:

        def homes(*names: str) -> list[str]:
            """Return the host of each line, or '' unless both its programs run there alone."""
            found = [
                {tuple(copies(hosts, f"{line}:{each}", *names)) for each in members}
                for line, members in lines.items()
            ]
            return [" ".join(each.pop()) if len(each) == 1 else "" for each in found]

        # Each line counts as 25 from its first program on. alpha has 35 before them.
        assert homes() == ["beta", "gamma", "beta", "gamma", "alpha"]

        hosts.kill_host("gamma")
        expected = ["beta", "beta", "beta", "alpha", "alpha"]
        wait_for(lambda: homes("alpha", "beta") == expected, hosts.logs, every_s=0.2)


CONSOLE = """<root>
  <application name="desk">
    <distribution>SINGLE_INSTANCE</distribution>
    <identifiers>left, right</identifiers>
    <starting_strategy>LOCAL</starting_strategy>
    <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
    <programs>
      <program name="model"><start_sequence>1</start_sequence></program>
      <program name="window"><start_sequence>2</start_sequence></program>
    </programs>
  </application>
</root>"""


@pytest.mark.long("live-long")
def test_a_console_application_starts_on_the_host_that_asked_for_it(tmp_path: Path) -> None:
    written = programs({"desk": ("model", "window")}, lines={"window": "autorestart = false"})
    with classic(tmp_path, CONSOLE, written, ("server", "left", "right")) as hosts:
        refused = run("-c", hosts.by_name["server"].conf, "start", "desk")
        assert refused.returncode != 0
        assert "LOCAL allows only server" in " ".join((refused.stdout + refused.stderr).split())
        assert copies(hosts, "desk:model") == []

        supvisors(hosts, "right", "start", "desk")
        assert copies(hosts, "desk:model") == copies(hosts, "desk:window") == ["right"]

        before = pid_of(hosts, "desk:window", "right")
        crash(hosts, "desk:window", "right")
        wait_for(lambda: pid_of(hosts, "desk:window", "right") not in (0, before), hosts.logs)

        supvisors(hosts, "left", "stop", "desk")
        assert hosts.by_name["left"].rpc().supvisors.start_application(3, "desk", True)
        assert copies(hosts, "desk:model") == copies(hosts, "desk:window") == ["left"]


@pytest.mark.long("live-long")
def test_here_follows_the_rules_of_an_application_without_a_start_sequence(tmp_path: Path) -> None:
    rules = """<root><application name="pool">
      <program pattern=""><addresses>left</addresses></program></application></root>"""
    written = programs({"pool": ("one", "two")})
    with managed(tmp_path, rules, written=written, names=("server", "left")) as hosts:
        hosts.start()
        refused = run("-c", hosts.by_name["server"].conf, "start", "pool", "--here")
        assert "LOCAL allows only server" in " ".join(refused.stderr.split())
        supvisors(hosts, "left", "start", "pool", "--here")
        assert copies(hosts, "pool:one") == copies(hosts, "pool:two") == ["left"]


@pytest.mark.long("live-long")
def test_local_is_the_console_and_not_the_director_that_relays_its_command(tmp_path: Path) -> None:
    rules = CONSOLE.replace("left, right", "server, left")
    options = "cluster = star\ndirectors = server\nconsoles = left"
    written = programs({"desk": ("model", "window")})
    with managed(tmp_path, rules, options, written, names=("server", "left")) as hosts:
        hosts.start()
        preview = run("-c", hosts.by_name["left"].conf, "what-if", "start", "desk", "--json")
        assert '"left"' in preview.stdout, preview.stdout + preview.stderr
        assert '"server"' not in preview.stdout
        supvisors(hosts, "left", "start", "desk", "--here")
        assert copies(hosts, "desk:model") == copies(hosts, "desk:window") == ["left"]


FRAGILE = """<root><application name="plant"><start_sequence>1</start_sequence>
  <program name="pump"><start_sequence>1</start_sequence>
    <running_failure_strategy>RESTART</running_failure_strategy></program>
  <program name="valve"><start_sequence>1</start_sequence>
    <running_failure_strategy>SHUTDOWN</running_failure_strategy></program>
</application></root>"""


@pytest.mark.long("live-long")
def test_a_crash_restarts_the_cluster_once_and_another_shuts_it_down(tmp_path: Path) -> None:
    written = programs({"plant": ("pump", "valve")})
    with managed(tmp_path, FRAGILE, written=written, names=("alpha",)) as hosts:
        hosts.start()
        host = hosts.by_name["alpha"]
        crash(hosts, "plant:pump", "alpha")
        wait_for(lambda: "RESTARTING" in hosts.supvisors_states("alpha"), hosts.logs)
        wait_for(lambda: hosts.supvisors_states("alpha")[-1] == "OPERATION", hosts.logs)
        wait_copies(hosts, "plant:valve", ["alpha"])

        valve = pid_of(hosts, "plant:valve", "alpha")
        crash(hosts, "plant:pump", "alpha")
        wait_for(lambda: "once in 10 minutes" in str(hosts.status("alpha")["warnings"]), hosts.logs)
        assert pid_of(hosts, "plant:valve", "alpha") == valve

        crash(hosts, "plant:valve", "alpha")
        assert host.wait_ended() == 0


APART = """<root><application name="store"><failover>spread</failover>
  <program pattern="db_"><apart>db</apart></program>
</application></root>"""


def test_process_with_apart_waits_for_a_free_machine_after_the_master_is_lost(
    tmp_path: Path,
) -> None:
    lines = {"db": "numprocs = 3\nprocess_name = db_%(process_num)d"}
    names = [f"store:db_{number}" for number in range(3)]
    with managed(tmp_path, APART, written=programs({"store": ("db",)}, lines=lines)) as hosts:
        hosts.separate_nodes()
        hosts.start()
        spread = [[host] for host in hosts.names]
        wait_for(lambda: sorted(copies(hosts, name) for name in names) == spread, hosts.logs)
        held = {copies(hosts, name)[0]: name for name in names}
        lost = hosts.status("alpha")["master"]
        others = hosts.others(lost)
        pids = [pid_of(hosts, held[host], host) for host in others]
        hosts.kill_host(lost)
        wait_for(lambda: "stay apart" in str(hosts.status(others[0])["warnings"]), hosts.logs)
        assert "apart" in run("-c", hosts.by_name[others[0]].conf, "status").stdout
        assert held[others[1]] in run("-c", hosts.by_name[others[0]].conf, "why", held[lost]).stdout
        assert not copies(hosts, held[lost], *others)
        hosts.start(lost)
        wait_copies(hosts, held[lost], [lost])
        assert [pid_of(hosts, held[host], host) for host in others] == pids
