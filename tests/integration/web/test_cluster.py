"""Three hosts with HTTP servers. The tests share them, and the last one kills the master."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from supvisors.web.feed.samples import BACKGROUND_PERIODS
from tests.support.cli.harness import COMMAND, run
from tests.support.live.cluster import LiveCluster, now
from tests.support.live.harness import wait_for
from tests.support.live.managed import changes, crash, managed, programs, wait_copies
from tests.support.messages import assert_mentions
from tests.support.web.harness import Host, Receiver, receiving, running, until
from tests.support.web.hooks import hook

pytestmark = pytest.mark.also_in("live-long")

RULES = """<root><application name="shop">
<running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
<program name="db"><start_sequence>1</start_sequence>
<expected_loading>60</expected_loading></program>
<program name="web"><start_sequence>2</start_sequence>
<expected_loading>60</expected_loading></program>
</application></root>"""
COUNT = "sh -c 'for i in $(seq 12); do seq ${i}00 ${i}99; sleep 0.1; done; exec sleep 1000'"
WRITTEN = programs(
    {"shop": ("db", "web"), "tool": ("count", "zeros", "crash")},
    {
        "count": COUNT,
        "zeros": "sh -c 'head -c 70000 /dev/zero; exec sleep 1000'",
        "web": "sh -c 'echo open; sleep 1000 & wait'",
    },
    {
        "count": "stdout_logfile_maxbytes = 1000",
        "crash": "autorestart = false",
        "web": "stopasgroup = true",
    },
)


@dataclass
class HttpCluster:
    cluster: LiveCluster
    hosts: dict[str, Host]
    server: Receiver


@pytest.fixture(scope="module")
def http_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[HttpCluster]:
    with receiving() as server:
        lines = {
            "exits": "state = EXITED\nexpected = false",
            "hosts": "on = address\nstate = SILENT",
        }
        hooks = "".join(
            hook(name, server.url, text, "timeout = 100") for name, text in lines.items()
        )
        directory = tmp_path_factory.mktemp("servers")
        with managed(directory, RULES, "synchro_timeout = 100", f"{WRITTEN}\n{hooks}") as cluster:
            hosts = {name: Host(supervisord) for name, supervisord in cluster.by_name.items()}
            for name, host in hosts.items():
                own = f"http_port = {host.port}\nstatistics = {name != 'gamma'}"
                own += "\nhttp_anonymous = watch"
                cluster.write(name, cluster.names, f"{cluster.options}\n{own}")
            cluster.start()
            for host in hosts.values():
                host.anonymous.wait_ready()
            yield HttpCluster(cluster, hosts, server)


def test_a_start_matches_its_dry_run_and_records_the_caller_on_every_host(
    http_cluster: HttpCluster,
) -> None:
    gamma = http_cluster.hosts["gamma"]
    since = now()
    shown = run("what-if", "start", "shop", "-c", gamma.supervisord.conf).stdout
    planned = [line.split() for line in shown.splitlines()[1:]]
    assert planned == [["1", "start", "shop:db", "alpha"], ["2", "start", "shop:web", "beta"]]
    assert not [each for each in changes(http_cluster.cluster, "gamma", since) if "shop" in each[0]]
    assert gamma.alice.post("applications/shop/start").json["done"]
    for _, _, name, address in planned:
        wait_copies(http_cluster.cluster, name, [address])
    assert (
        b"(alice by http)" in http_cluster.hosts["beta"].alice.get("processes/shop:web/facts").body
    )
    preview = gamma.alice.get("plans/start/shop").json
    assert preview["steps"] == []
    assert "is already running" in preview["notes"][0]
    assert gamma.alice.get("plans/drain/beta").json["steps"][-1]["address"] == "gamma"


def test_tails_follow_several_programs_of_other_hosts(
    http_cluster: HttpCluster, tmp_path: Path
) -> None:
    gamma = http_cluster.hosts["gamma"]
    beta = http_cluster.hosts["beta"]
    out = tmp_path / "out"
    argv = [
        "tail",
        "-f",
        "tool:count",
        "shop:web",
        "--address",
        "beta",
        "-c",
        str(gamma.supervisord.conf),
    ]
    Path(beta.supervisord.info("tool:count")["stdout_logfile"]).write_text("99\n")
    with running([*COMMAND, *argv], out):
        wait_for(lambda: "shop:web   | open\n" in out.read_text() and "| 99\n" in out.read_text())
        beta.spawn("tool:count")
        wait_for(lambda: "| 1299\n" in out.read_text(), out.read_text)
    counted = [line for line in out.read_text().splitlines() if line.startswith("tool")]
    assert counted == [f"tool:count | {number}" for number in range(99, 1300)]
    beta.spawn("tool:zeros")
    wait_for(
        lambda: Path(beta.supervisord.info("tool:zeros")["stdout_logfile"]).stat().st_size == 70_000
    )
    assert gamma.alice.get("processes/tool:zeros/output?offset=0&address=beta").body == bytes(65536)
    assert "action=tail" not in http_cluster.cluster.logs()


def test_statistics_come_from_any_host_unless_they_are_off(http_cluster: HttpCluster) -> None:
    gamma = http_cluster.hosts["gamma"]
    path = "addresses/beta/statistics/history?namespec=shop:web"
    wait_for(lambda: len(gamma.alice.get(path).json.get("process", ())) >= 2, every_s=0.5)
    web = gamma.alice.get(path).json["process"][-1]
    assert (web["pid"], web["children"]) == (http_cluster.hosts["beta"].pid("shop:web"), 1)
    done = run("stats", "-c", gamma.supervisord.conf)
    assert done.returncode == 1
    assert_mentions(done.stderr, "gamma", "statistics = true")
    assert ["shop:web", "beta", str(web["pid"])] in [
        row.split()[:3] for row in done.stdout.splitlines()
    ]


@pytest.mark.long("live-long")
def test_statistics_history_begins_before_the_first_request(http_cluster: HttpCluster) -> None:
    alpha = http_cluster.hosts["alpha"].alice
    began_ms = time.time_ns() // 1_000_000

    def own_samples_since_then() -> int:
        found = alpha.get("addresses/alpha/statistics/history").json["host"]
        return sum(each["date_ms"] > began_ms for each in found)

    wait_for(lambda: own_samples_since_then() > BACKGROUND_PERIODS + 1, every_s=1, timeout_s=120)
    asked_ms = time.time_ns() // 1_000_000
    found = alpha.get("addresses/beta/statistics/history?namespec=supvisors:supvisors").json
    assert found["host"][0]["date_ms"] < asked_ms
    assert found["process"][0]["date_ms"] < asked_ms


def test_a_crash_and_a_lost_master_notify_once_and_failover_matches_the_dry_run(
    http_cluster: HttpCluster,
) -> None:
    http_cluster.hosts["beta"].spawn("tool:crash")
    crash(http_cluster.cluster, "tool:crash", "beta")
    http_cluster.server.wait("/exits")
    master = http_cluster.cluster.wait_agreement()["master"]
    others = http_cluster.cluster.others(master)
    caller = http_cluster.hosts[others[-1]].alice
    planned = caller.get(f"addresses/{master}/loss").json
    assert "is the master" in planned["notes"][0]
    with caller.stream(f"processes/shop:db/output?follow=1&address={master}") as tail:
        http_cluster.cluster.kill_host(master)
        assert master in until(tail, "problem")[-1]["data"]["detail"]
    assert len(planned["steps"]) == (master != "gamma")
    for order in planned["steps"]:
        wait_copies(http_cluster.cluster, order["namespec"], [order["address"]], *others)
    lost = {
        "kind": "process",
        "who": "supvisors:supvisors",
        "why": f"host {master} stopped responding",
    }
    wait_for(
        lambda: any(
            lost.items() <= each["data"].items()
            for each in caller.get(f"history?state=FATAL&address={master}").json["items"]
        )
    )
    assert caller.get("history?state=RUNNING&header=history").json["items"] == []
    http_cluster.server.wait("/hosts")
    for name in others:
        wait_for(
            lambda: not any(h["waiting"] for h in http_cluster.hosts[name].alice.get("hooks").json)  # noqa: B023
        )
    ((_, text),) = {(each["id"], each["text"]) for each in http_cluster.server.bodies("/hosts")}
    assert text == f"{master} is SILENT"
    assert [each["process"] for each in http_cluster.server.bodies("/exits")] == ["tool:crash"]
    check_health_after_loss([http_cluster.hosts[name] for name in others], master)


def check_health_after_loss(hosts: list[Host], lost: str) -> None:
    """Check that `status`, REST and the metrics of all hosts agree, also after a repair."""

    def is_shown(cluster: str, shop: str) -> bool:
        for host in hosts:
            status = json.loads(run("status", "--json", "-c", host.supervisord.conf).stdout)
            for body in (status, host.alice.get("summary").json):
                if (body["cluster_health"], body["application_health"]["shop"]) != (cluster, shop):
                    return False
            if not (
                host.alice.metric("cluster_health", status=cluster)
                and host.alice.metric("application_health", application="shop", status=shop)
            ):
                return False
        return True

    wait_for(lambda: is_shown("Degraded", "Healthy"))
    text = run("status", "-c", hosts[0].supervisord.conf).stdout
    assert text.startswith(f"ntp is degraded: {lost} stopped responding"), text
    (problem,) = (
        p for p in hosts[0].alice.get("summary").json["problems"] if p["cause"] != "other"
    )
    assert problem["id"] == f"host_down:{lost}"
    assert [(each["command"], each["params"]) for each in problem["actions"]] == [
        ("absent", {"name": lost})
    ]
    hosts[0].supervisord.rpc().supvisors.absent(lost)
    wait_for(lambda: is_shown("Healthy", "Healthy"))
