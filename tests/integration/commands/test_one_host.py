"""Commands that name a host, through every interface, on one cluster of three real hosts."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

import pytest

from supvisors.client.commands import Commands
from tests.support.cli.harness import run
from tests.support.cli.top.harness import terminal
from tests.support.live.cluster import LiveCluster, now
from tests.support.live.harness import wait_for
from tests.support.live.managed import PLAIN, copies, managed, pid_of, programs, wait_copies
from tests.support.web.harness import HTTP_PROGRAM, Host

pytestmark = pytest.mark.slow

DB: Final = "shop:db"
WEB: Final = "shop:web"
RULES: Final = """<root><application name="shop">
  <start_sequence>1</start_sequence>
  <program name="db"><start_sequence>1</start_sequence></program>
  <program name="web"><instances>each</instances><start_sequence>1</start_sequence></program>
</application></root>"""
PROGRAMS: Final = programs({"shop": ("db", "web")})
#: No host is declared lost because the machine is busy. Directors may pass extra arguments.
OPTIONS: Final = "inactivity_ticks = 15\nsynchro_timeout = 120\ndirectors = alpha, beta, gamma"
METHODS: Final = {
    "start": "start_programs",
    "stop": "stop_programs",
    "restart": "restart_programs",
    "move": "move_process",
    "keep": "keep_copy",
}

#: Sends an action for a process and a host to beta, and fails the test if the command fails.
Send = Callable[[str, str, str], None]


@pytest.fixture(scope="module")
def started(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[LiveCluster, Host]]:
    with managed(tmp_path_factory.mktemp("one"), RULES, OPTIONS, PROGRAMS) as hosts:
        beta = Host(hosts.by_name["beta"])
        hosts.write(
            "beta", hosts.names, f"{hosts.options}\nhttp_port = {beta.port}\nhttp_anonymous = watch"
        )
        hosts.start()
        beta.anonymous.wait_ready()
        wait_copies(hosts, WEB, hosts.names)
        wait_copies(hosts, DB, ["alpha"])
        yield hosts, beta


@pytest.fixture
def hosts(started: tuple[LiveCluster, Host]) -> LiveCluster:
    return started[0]


@pytest.fixture
def beta(started: tuple[LiveCluster, Host]) -> Host:
    return started[1]


def pids(hosts: LiveCluster, name: str) -> list[int]:
    return [pid_of(hosts, name, host) for host in hosts.names]


def check_every_action(hosts: LiveCluster, send: Send) -> None:
    """Use each action once, and leave `shop:db` on alpha and `shop:web` on every host."""
    *others, pid = pids(hosts, WEB)
    send("restart", WEB, "gamma")
    assert pid_of(hosts, WEB, "gamma") not in (0, pid)
    send("stop", WEB, "gamma")
    assert pids(hosts, WEB) == [*others, 0]
    send("start", WEB, "gamma")
    assert copies(hosts, WEB) == list(hosts.names)
    assert pids(hosts, WEB)[:2] == others

    send("move", DB, "gamma")
    assert copies(hosts, DB) == ["gamma"]
    hosts.by_name["alpha"].rpc().supervisor.startProcess(DB)
    wait_copies(hosts, DB, ["alpha", "gamma"])
    kept = pid_of(hosts, DB, "alpha")
    send("keep", DB, "alpha")
    assert pids(hosts, DB) == [kept, 0, 0]


def test_per_host_actions_work_through_xml_rpc(hosts: LiveCluster, beta: Host) -> None:
    def send(action: str, name: str, host: str) -> None:
        method = getattr(beta.supervisord.rpc().supvisors, METHODS[action])
        result = method(name, "", host) if action in ("start", "restart") else method(name, host)
        assert result is True or result["changed"]

    check_every_action(hosts, send)


def test_per_host_actions_work_through_the_command_line(hosts: LiveCluster, beta: Host) -> None:
    def send(action: str, name: str, host: str) -> None:
        words = {"move": ["move", name, host], "keep": ["conciliate", "--keep", host, name]}
        arguments = words.get(action, [action, name, "--address", host])
        arguments += ["-c", str(beta.supervisord.conf)]
        if action in ("restart", *words):
            preview = run("what-if", *arguments)
            assert f"stop {name}" in " ".join(preview.stdout.split()), preview.stderr
        done = run(*arguments)
        assert done.returncode == 0, done.stderr
        assert f"on {host}" in done.stdout

    check_every_action(hosts, send)


@pytest.mark.parametrize(
    ("words", "status", "text"),
    [
        (f"start {DB} --address alpha", 0, "already running on alpha"),
        (f"stop {DB} --address gamma", 0, "it keeps running on alpha"),
        (f"start {DB} --address gamma", 1, f"supvisors move {DB} gamma"),
        (f"move {DB} gama", 1, "Did you mean 'gamma'"),
        ("stop supvisors --address gamma", 1, "the agent cannot be stopped"),
    ],
)
def test_redundant_or_invalid_per_host_command_changes_nothing(
    hosts: LiveCluster, beta: Host, words: str, status: int, text: str
) -> None:
    before = pids(hosts, DB)
    done = run(*words.split(), "-c", beta.supervisord.conf)
    assert done.returncode == status
    assert text in done.stdout + done.stderr
    assert pids(hosts, DB) == before


def test_per_host_actions_work_through_rest(hosts: LiveCluster, beta: Host) -> None:
    def send(action: str, name: str, host: str) -> None:
        if action in ("move", "keep"):
            answer = beta.alice.post(f"processes/{name}/{action}", {"address": host})
        else:
            answer = beta.alice.post(f"programs/{name}/{action}", {"address": host})
        assert answer.json.get("done") is True, answer.json

    check_every_action(hosts, send)


def test_per_host_actions_work_through_the_python_client(hosts: LiveCluster, beta: Host) -> None:
    async def call(action: str, name: str, host: str) -> None:
        async with Commands(beta.alice.url, token=beta.alice.token) as client:
            if action == "move":
                preview = await client.plan_on_host(name, action, host)
                assert preview["steps"][-1]["address"] == host
            await getattr(client, METHODS[action])(name, address=host)

    check_every_action(hosts, lambda *params: asyncio.run(call(*params)))


@pytest.mark.needs("tmux")
def test_per_host_actions_work_through_top(hosts: LiveCluster, beta: Host) -> None:
    #: The key, the choices to skip, and the hosts that the row must show first.
    keys = {
        "restart": ("rk", r"alpha \+2"),
        "stop": ("xk", r"alpha \+2"),
        "start": ("sj", r"alpha \+1"),
        "move": ("mj", "alpha"),
        "keep": ("c", r"alpha \+1"),
    }
    with terminal() as top:

        def send(action: str, name: str, host: str) -> None:
            pressed, shown = keys[action]
            top.select(name)
            top.wait(f"^▸ {name} +● RUNNING +{shown} ", "Conflicts 1" if action == "keep" else "")
            top.press(pressed)
            top.wait(rf"^{action.capitalize()} {name} (on|to) {host}\?")
            top.press("y")
            top.wait(f"✓ {name} is .* {host}")
            top.press("Escape")
            top.wait("q quit", without="✓")

        top.run_top("-c", beta.supervisord.conf)
        top.wait("3/3 hosts")  # a filter that is typed before the snapshot selects no row
        check_every_action(hosts, send)


@pytest.mark.parametrize("name", [WEB, f"{PLAIN}:{PLAIN}"])
def test_extra_arguments_apply_to_the_named_host_alone(
    hosts: LiveCluster, beta: Host, name: str
) -> None:
    def arguments(host: str) -> list[str]:
        hosts.by_name[host].wait_executed()
        return Path(f"/proc/{pid_of(hosts, name, host)}/cmdline").read_text().split("\0")[1:-1]

    rpc = beta.supervisord.rpc().supvisors
    assert rpc.restart_programs(name, "", "gamma", "7")["changed"]
    assert rpc.restart_programs(name, "", "alpha")["changed"]
    assert (arguments("alpha"), arguments("gamma")) == (["1000"], ["1000", "7"])


def test_restart_on_host_restarts_a_duplicate_or_http_server_only_on_the_named_host(
    hosts: LiveCluster, beta: Host
) -> None:
    rpc = beta.supervisord.rpc().supvisors
    hosts.by_name["gamma"].rpc().supervisor.startProcess(DB)
    wait_copies(hosts, DB, ["alpha", "gamma"])
    first, _, second = pids(hosts, DB)
    assert rpc.restart_programs(DB, "", "gamma")["changed"]
    assert pid_of(hosts, DB, "gamma") not in (0, second)
    assert rpc.stop_programs(DB, "gamma")["changed"]
    assert pids(hosts, DB) == [first, 0, 0]

    pid = beta.pid()
    assert (
        hosts.by_name["gamma"].rpc().supvisors.restart_programs(HTTP_PROGRAM, "", "beta")["changed"]
    )
    wait_for(lambda: beta.pid() not in (0, pid), hosts.logs)


def test_stop_on_a_lost_host_is_not_reported_as_done(hosts: LiveCluster, beta: Host) -> None:
    begin = now()
    hosts.kill_host("gamma")
    hosts.wait_address("gamma", "SILENT", "alpha", "beta", since=begin)
    arguments = ("stop", WEB, "--address", "gamma", "-c", beta.supervisord.conf)
    # The command fails until the master has declared the host lost.
    wait_for(lambda: run(*arguments).returncode == 0, "the stop to be accepted")
    assert "will stay stopped on gamma" in run(*arguments).stdout

    hosts.start("gamma")
    hosts.wait_consistent()
    assert pid_of(hosts, WEB, "gamma") == 0
    assert beta.supervisord.rpc().supvisors.start_programs(WEB, "", "gamma")["changed"] is True
