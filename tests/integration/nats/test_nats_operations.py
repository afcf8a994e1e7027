"""The documented NATS procedures and metrics, with real hosts on three servers with TLS."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final
from xmlrpc.client import Fault

import pytest

from supvisors.bus.nats.server_conf import Role
from supvisors.bus.nats.subjects import Subjects, api
from supvisors.cli.demo.servers import NatsServers
from tests.support.live.cluster import LiveCluster
from tests.support.live.harness import TIMEOUT_S, wait_for
from tests.support.live.managed import copies, managed, pid_of, programs, wait_copies
from tests.support.live.nats_admin import (
    POLL_S,
    blocks,
    documented,
    remove_peer,
    replace_server,
    request,
    start_replacement,
    use_tls,
    wait_replicated,
)
from tests.support.live.nats_setup import as_user, nats_options, servers
from tests.support.messages import phrase
from tests.support.ports import free_port
from tests.support.runner.requirements import find_program
from tests.support.web.harness import Caller

pytestmark = [pytest.mark.slow, pytest.mark.long("live-long"), pytest.mark.needs("openssl")]

CLUSTER_NAME: Final = "plant7"
SUBJECTS: Final = Subjects(CLUSTER_NAME)
DIRECTOR: Final = "alpha"
MEMBER: Final = "beta"
NAMES: Final = (DIRECTOR, MEMBER)
RULES: Final = f"""<root><application name="shop"><start_sequence>1</start_sequence>
  <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
  <program name="db"><addresses>{MEMBER}, {DIRECTOR}</addresses><start_sequence>1</start_sequence>
  </program></application></root>"""


@dataclass(frozen=True)
class MeteredNatsCluster:
    hosts: LiveCluster
    nats_servers: NatsServers
    http: dict[str, Caller]

    def wait_metric(self, host: str, name: str, value: float | None, **labels: str) -> None:
        metric = partial(self.http[host].metric, name, **labels)
        wait_for(lambda: metric() == value, lambda: f"{name} is {metric()}", every_s=POLL_S)

    def wait_replicas(self, count: int) -> None:
        for stream in ("lease", "table", "events"):
            self.wait_metric(DIRECTOR, "nats_stream_replicas", count, stream=stream)

    def warnings(self) -> str:
        return "\n".join(self.hosts.status(DIRECTOR)["warnings"])

    def wait_warning(self, fragment: str, *, is_shown: bool = True) -> None:
        wait_for(lambda: (fragment in self.warnings()) == is_shown, self.warnings, every_s=POLL_S)

    def stored_events(self) -> int:
        """Return how many events of the member the stream has, or -1 if it does not respond."""
        body = {"subjects_filter": SUBJECTS.event(MEMBER, "*")}
        info = request(self.nats_servers, Role.OPERATOR, api("INFO", SUBJECTS.event_stream), body)
        return sum(info.get("state", {}).get("subjects", {"": -1}).values())

    def check_that_events_are_stored(self) -> None:
        self.wait_metric(MEMBER, "nats_stream_lag_events", 0)
        before = wait_for(lambda: max(0, self.stored_events()), every_s=POLL_S)
        self.hosts.cause_events(MEMBER, observers=[MEMBER])
        wait_for(lambda: self.stored_events() == before + 4, every_s=POLL_S)

    def run(self, script: str) -> str:
        """Run commands of the page with the real `nats`, and return their output."""
        environment = {
            "PATH": f"{Path(str(find_program('nats'))).parent}:{os.environ['PATH']}",
            "HOME": str(self.nats_servers.directory),
            "NATS_URL": ",".join(self.nats_servers.urls),
            "NATS_CA": "ca/ca.pem",
        }
        done = subprocess.run(
            ["bash", "-ec", script],
            cwd=self.nats_servers.directory,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=TIMEOUT_S,
            check=False,
        )
        assert done.returncode == 0, f"{script}\n{done.stdout}"
        assert "Violation" not in done.stdout, f"{script}\n{done.stdout}"
        return done.stdout


@pytest.fixture(scope="module")
def started(tmp_path_factory: pytest.TempPathFactory) -> Iterator[MeteredNatsCluster]:
    directory = tmp_path_factory.mktemp("nats")
    written = programs({"shop": ["db", "web"], "station": ["radio"]})
    with (
        servers(directory, started=False) as nats_servers,
        managed(directory, RULES, "", written, names=NAMES) as hosts,
    ):
        authority = use_tls(nats_servers)
        nats_servers.configure(nats_servers.users(CLUSTER_NAME, NAMES, [DIRECTOR]))
        nats_servers.start()
        http = {name: Caller(free_port()) for name in NAMES}
        for name in NAMES:
            options = [
                hosts.options,
                nats_options(nats_servers, DIRECTOR),
                as_user(nats_servers, name),
                f"cluster_name = {CLUSTER_NAME}",
                f"cluster_ca = {authority.ca}",
                f"http_port = {http[name].port}\nhttp_anonymous = watch",
            ]
            hosts.write(name, NAMES, "\n".join(options))
        hosts.start()
        wait_copies(hosts, "shop:db", [MEMBER])
        for caller in http.values():
            caller.wait_ready()
        yield MeteredNatsCluster(hosts, nats_servers, http)


@pytest.fixture
def cluster(started: MeteredNatsCluster) -> Iterator[MeteredNatsCluster]:
    """Give the healthy cluster. Its program must be the same one after the test."""
    wait_replicated(started.nats_servers, CLUSTER_NAME)
    pid = pid_of(started.hosts, "shop:db", MEMBER)
    yield started
    started.hosts.wait_operation()
    wait_copies(started.hosts, "shop:db", [MEMBER])
    assert pid_of(started.hosts, "shop:db", MEMBER) == pid


def test_metrics_follow_an_outage_of_the_servers(cluster: MeteredNatsCluster) -> None:
    director = cluster.http[DIRECTOR]
    cluster.wait_replicas(3)
    cluster.wait_metric(MEMBER, "nats_stream_lag_events", 0)
    token = director.metric("nats_lease_token")
    assert token
    assert any(director.metric("nats_server_info", server=url) for url in cluster.nats_servers.urls)
    assert cluster.http[MEMBER].metric("nats_lease_token") is None
    disconnects = cluster.http[MEMBER].metric("nats_disconnects_total")
    assert disconnects is not None

    cluster.nats_servers.kill()
    cluster.wait_metric(MEMBER, "nats_connected", 0)
    cluster.hosts.cause_events(MEMBER, observers=[MEMBER])
    cluster.wait_metric(MEMBER, "nats_stream_lag_events", 4)
    assert (cluster.http[MEMBER].metric("nats_disconnects_total") or 0) > disconnects
    wait_for(lambda: (director.metric("nats_lease_age_seconds") or 0) > 10, every_s=1)

    cluster.nats_servers.start()
    cluster.wait_metric(MEMBER, "nats_connected", 1)
    cluster.wait_metric(MEMBER, "nats_stream_lag_events", 0)
    wait_for(lambda: (director.metric("nats_lease_token") or 0) > token, every_s=1)
    wait_for(lambda: (director.metric("nats_lease_age_seconds") or 0) < 3, every_s=1)
    assert cluster.http[MEMBER].metric("nats_stream_lost_total") == 0


@pytest.mark.needs("nats-cli")
def test_documented_nats_commands_are_permitted(cluster: MeteredNatsCluster) -> None:
    lines = [line for block in blocks() for line in block.splitlines() if line.startswith("nats ")]
    assert len(lines) > 5
    for line in lines:
        if " subscribe " in line:
            with ThreadPoolExecutor() as pool:
                output = pool.submit(cluster.run, line)
                while not wait([output], timeout=1).done:
                    cluster.hosts.cause_events(MEMBER, observers=[MEMBER])
            assert "radio" in output.result()
        else:
            cluster.run(line)


@pytest.mark.needs("nats-cli")
def test_commands_suggested_by_warnings_restore_missing_stream_replicas(
    cluster: MeteredNatsCluster,
) -> None:
    def set_replicas(stream: str, count: int) -> None:
        config = request(cluster.nats_servers, Role.OPERATOR, api("INFO", stream))["config"]
        request(
            cluster.nats_servers,
            Role.OPERATOR,
            api("UPDATE", stream),
            {**config, "num_replicas": count},
        )

    streams = SUBJECTS.lease_stream, SUBJECTS.table_stream, SUBJECTS.event_stream
    for stream in streams:
        set_replicas(stream, 1)
    for stream in streams:
        cluster.wait_warning(f"stream edit {stream} --replicas 3")
    for command in set(re.findall(r"'(nats .*?)'", cluster.warnings())):
        if SUBJECTS.lease_stream in command:  # for a bucket, `nats` asks on a terminal
            set_replicas(SUBJECTS.lease_stream, 3)
        else:
            cluster.run(f"{command} --nkey operator.nk --force")
    cluster.wait_warning("stream edit", is_shown=False)
    cluster.wait_replicas(3)


@pytest.mark.needs("nats-cli")
def test_the_documented_commands_replace_a_server(cluster: MeteredNatsCluster) -> None:
    nats_servers = cluster.nats_servers
    old_name = start_replacement(nats_servers, 2)
    assert nats_servers.names[2] in cluster.run(documented("server list").splitlines()[-1])
    cluster.run(documented("peer-remove").replace("n1", old_name))
    wait_replicated(nats_servers, CLUSTER_NAME)
    report = cluster.run("nats --nkey operator.nk stream report")
    assert report.count(nats_servers.names[2]) == 3


def test_after_a_replacement_the_cluster_survives_the_loss_of_another_server(
    cluster: MeteredNatsCluster,
) -> None:
    nats_servers = cluster.nats_servers
    cluster.hosts.cause_events(MEMBER, observers=[MEMBER])
    nats_servers.kill(0)
    cluster.wait_warning(f"the NATS server {nats_servers.names[0]} has no current copy")
    cluster.wait_replicas(2)
    replace_server(nats_servers, 0, CLUSTER_NAME, keeps_address=True)
    cluster.wait_warning("no current copy", is_shown=False)
    cluster.wait_replicas(3)

    nats_servers.kill(1)
    cluster.check_that_events_are_stored()
    supvisors = cluster.hosts.by_name[DIRECTOR].rpc().supvisors

    def master_starts_a_program() -> bool:
        with suppress(Fault):  # while the servers elect new leaders
            supvisors.start_process("", "shop:web")
        return bool(copies(cluster.hosts, "shop:web"))

    wait_for(master_starts_a_program, cluster.warnings, every_s=1)
    nats_servers.start(1)
    restored = phrase("was restored", "core/replication/streamed.py")
    assert restored not in cluster.hosts.by_name[DIRECTOR].agent_log()


def test_warns_about_a_removed_server_until_a_new_one_starts(cluster: MeteredNatsCluster) -> None:
    nats_servers = cluster.nats_servers
    nats_servers.kill(1)
    remove_peer(nats_servers, nats_servers.names[1])
    cluster.wait_warning("stored on only 2 of 3 servers")
    start_replacement(nats_servers, 1, keeps_address=True)
    wait_replicated(nats_servers, CLUSTER_NAME)
    cluster.wait_warning("stored on only", is_shown=False)
    cluster.check_that_events_are_stored()


def test_directors_restore_the_assignment_table_after_all_nats_servers_lose_their_disks(
    cluster: MeteredNatsCluster,
) -> None:
    nats_servers = cluster.nats_servers
    nats_servers.kill()
    for name in nats_servers.names:
        shutil.rmtree(nats_servers.directory / name)
    nats_servers.start()
    wait_replicated(nats_servers, CLUSTER_NAME)
    cluster.wait_replicas(3)
    cluster.wait_warning("was restored")


@pytest.mark.needs("nats-cli")
def test_nats_streams_are_recreated_after_the_operator_deletes_them(
    cluster: MeteredNatsCluster,
) -> None:
    for command in (
        f"kv del {SUBJECTS.bucket}",
        f"stream rm {SUBJECTS.table_stream}",
        f"stream rm {SUBJECTS.event_stream}",
    ):
        cluster.run(f"nats --nkey operator.nk {command} --force")
    cluster.wait_warning("deleted or recreated")
    wait_replicated(cluster.nats_servers, CLUSTER_NAME)
