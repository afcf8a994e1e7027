"""`--all`, `--any`, `--here`, `loglevel` and `-s` through each interface of a member."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final
from xmlrpc.client import Fault

import pytest

from supvisors.api.roles import Role
from supvisors.client.commands import CommandFailed, Commands
from supvisors.storage.tokens import TokenStore, new_token
from tests.support.cli.harness import run
from tests.support.live.cluster import LiveCluster, now
from tests.support.live.harness import wait_for
from tests.support.live.managed import copies, managed, programs, wait_copies, wait_stages
from tests.support.messages import phrase
from tests.support.ports import free_port

pytestmark = pytest.mark.slow

RULES: Final = """
<root>
  <application name="store">
    <start_sequence>1</start_sequence>
    <program name="db"><start_sequence>1</start_sequence></program>
  </application>
  <application name="front">
    <start_sequence>2</start_sequence>
    <program name="web"><start_sequence>1</start_sequence></program>
  </application>
  <application name="console">
    <program name="screen"><start_sequence>1</start_sequence></program>
  </application>
  <application name="pool"><program pattern="worker"/></application>
</root>
"""
SECTIONS: Final = """
[ctlplugin:supvisors]
supervisor.ctl_factory = supvisors.supvisorsctl:make_supvisors_controller_plugin
[inet_http_server]
port = 127.0.0.1:{port}
username = ann
password = open sesame
"""
PROGRAMS: Final = programs(
    {
        "store": ("db",),
        "front": ("web",),
        "console": ("screen",),
        "pool": ("worker_0", "worker_1", "worker_2"),
    },
    commands={"web": "sh -c 'trap \"sleep 0.5; exit\" TERM; while :; do sleep 0.1; done'"},
    lines={"db": "startsecs = 1"},
)


@dataclass(frozen=True)
class Star:
    """The director `hub` and the console `desk`, with the ports and a token for `desk`."""

    hosts: LiveCluster
    supervisord_url: str
    http_url: str
    token: str

    def run(self, line: str) -> str:
        """Run `supvisors` on the console, and return its output."""
        done = run(*line.split(), "-c", self.hosts.by_name["desk"].conf)
        assert done.returncode == 0, done.stderr
        return done.stdout


@pytest.fixture(scope="module")
def star(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Star]:
    directory = tmp_path_factory.mktemp("star")
    names = ("hub", "desk")
    options = "cluster = star\ndirectors = hub\nconsoles = desk"
    with managed(directory, RULES, options, PROGRAMS, names=names) as hosts:
        http_port = free_port()
        port = free_port()
        hosts.write(
            "desk", names, f"{hosts.options}\nhttp_port = {http_port}\nhttp_anonymous = watch"
        )
        with hosts.by_name["desk"].conf.open("a") as conf:
            conf.write(SECTIONS.format(port=port))
        token, record = new_token("ann", Role.OPERATE, 0)
        TokenStore(str(directory / "desk/state")).add(record)
        hosts.start()
        wait_copies(hosts, "front:web", ["hub"])
        yield Star(hosts, f"http://127.0.0.1:{port}", f"http://127.0.0.1:{http_port}", token)


def test_all_applications_stop_and_start_in_sequence(star: Star) -> None:
    hosts = star.hosts
    steps = json.loads(star.run("what-if stop --all --json"))["steps"]
    assert [(o["step"], o["namespec"]) for o in steps[:2]] == [(1, "front:web"), (2, "store:db")]

    since = now()
    assert star.run("stop --all --yes").endswith("all applications are stopped\n")
    assert copies(hosts, "store:db") == []
    wait_stages(hosts, "hub", since, [["front:web"], ["store:db"]], "STOPPING", ["STOPPED"])
    assert copies(hosts, "ntp") == ["hub", "desk"]

    since = now()
    assert star.run("start --all").endswith("all applications are started\n")
    assert copies(hosts, "front:web") == ["hub"]
    wait_stages(hosts, "hub", since, [["store:db"], ["front:web"]], "STARTING", ["RUNNING"])
    assert copies(hosts, "console:screen") == []


def test_an_application_starts_on_the_member_that_asked_for_it(star: Star) -> None:
    (order,) = json.loads(star.run("what-if start console --here --json"))["steps"]
    assert order["address"] == "desk"
    assert json.loads(star.run("start console --here --json"))["command"] == "start_programs"
    assert copies(star.hosts, "console:screen") == ["desk"]


def test_each_interface_starts_the_next_process_of_a_pool(star: Star) -> None:
    async def start_over_http() -> None:
        async with Commands(star.http_url, token=star.token) as commands:
            assert await commands.start_any_process("worker") == "pool:worker_2"
            with pytest.raises(CommandFailed) as failed:
                await commands.start_any_process("worker")
            assert failed.value.fault == "FAILED"
            with pytest.raises(CommandFailed) as failed:
                await commands.change_log_level("debug")
            assert failed.value.fault == "FORBIDDEN"

    desk = star.hosts.by_name["desk"]
    assert "pool:worker_0" in star.run("what-if start --any worker")
    assert star.run("start --any worker") == "pool:worker_0 is started\n"
    assert desk.ctl("start_any_process", "CONFIG", "worker").strip() == "pool:worker_1: started"
    asyncio.run(start_over_http())
    for number in range(3):
        assert copies(star.hosts, f"pool:worker_{number}") == ["hub"]


def test_a_url_with_credentials_changes_the_log_level_of_that_agent_only(
    star: Star, monkeypatch: pytest.MonkeyPatch
) -> None:
    desk = star.hosts.by_name["desk"]
    rejected = run("-s", star.supervisord_url, "debug", "loglevel", "error")
    assert rejected.returncode == 1
    assert "SUPVISORS_PASSWORD" in rejected.stderr

    monkeypatch.setenv("SUPVISORS_USERNAME", "ann")
    monkeypatch.setenv("SUPVISORS_PASSWORD", "open sesame")
    assert "choose one of" in run("debug", "loglevel", "loud", "-s", star.supervisord_url).stderr
    for level, action in (("ERROR", "stop"), ("debug", "start")):
        assert run("debug", "loglevel", level, "-s", star.supervisord_url).returncode == 0
        star.run(f"{action} ntp --address desk")

    def since(level: str) -> str:
        return desk.agent_log().partition(f"log level changed level={level}\n")[2]

    wait_for(lambda: " debug " in since("debug"), desk.agent_log)
    assert since("error").splitlines()[0].endswith("level=debug")
    assert (
        phrase("log level changed", "agent/supervisord/local_actions.py")
        not in star.hosts.by_name["hub"].agent_log()
    )


def test_the_log_level_of_another_host_is_set_from_a_console_and_from_a_director(
    star: Star,
) -> None:
    desk = star.hosts.by_name["desk"]
    hub = star.hosts.by_name["hub"]
    star.run("debug loglevel warn --address hub")
    warn, critical = (f"log level changed level={level}" for level in ("warn", "critical"))
    wait_for(lambda: warn in hub.agent_log(), hub.agent_log)
    assert hub.rpc().supvisors.change_log_level("critical", "desk") is True
    wait_for(lambda: critical in desk.agent_log(), desk.agent_log)
    assert warn not in desk.agent_log()
    assert critical not in hub.agent_log()
    with pytest.raises(Fault, match="BAD_NAME"):
        hub.rpc().supvisors.change_log_level("debug", "nowhere")
