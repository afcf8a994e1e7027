"""One table of requests has the same outcomes through every interface, and in its previews."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, Final, NamedTuple
from xmlrpc.client import Fault

import pytest

from supvisors.api.roles import Role
from supvisors.api.table import SPECS
from supvisors.storage.tokens import TokenStore, new_token
from tests.support.cli.harness import run
from tests.support.cli.top.harness import Terminal, terminal
from tests.support.live.cluster import LiveCluster
from tests.support.live.harness import LiveHost, wait_for
from tests.support.live.managed import managed, programs
from tests.support.ports import free_port
from tests.support.web.harness import Caller

pytestmark = [
    pytest.mark.slow,
    pytest.mark.needs("tmux"),
    pytest.mark.timers({"api.table.HEALTHY_TIME_S": 1}),
]

RULES: Final = """<root>
  <application name="shop">
    <program name="db"><start_sequence>1</start_sequence></program>
    <program name="shop"><start_sequence>2</start_sequence></program>
  </application>
  <application name="late">
    <program name="one"><stop_sequence>1</stop_sequence></program>
    <program name="two"><stop_sequence>2</stop_sequence></program>
  </application>
</root>"""
GROUPS: Final = {"shop": ("db", "shop"), "late": ("one", "two"), "plain": ("plain",)}
OPTIONS: Final = "cluster = star\ndirectors = alpha\nconsoles = beta\ninactivity_ticks = 30"


class Row(NamedTuple):
    """A request, a part of its message, and the processes that it starts (+) and stops (-).

    `changes` is None if the request is rejected.
    """

    action: str
    name: str
    options: dict[str, Any]
    text: str
    changes: str | None = None


#: The requests are sent to the member beta. Afterwards, nothing runs, as at the beginning.
# fmt: off
TABLE: Final = [
    Row("start", "plain", {}, "plain is started", "+plain@alpha"),
    Row("start", "plain", {}, "plain is already running on alpha", ""),
    Row("start", "plain", {"args": "5"}, "to apply 'args', restart"),
    Row("stop", "plain", {"address": "beta"}, "stopped on beta; it keeps running on alpha", ""),
    Row("restart", "plain", {}, "plain is restarted", "-plain@alpha +plain@alpha"),
    Row("start", "plain", {"here": True}, "plain is started on beta", "+plain@beta"),
    Row("start", "plain", {"here": True}, "plain is already running on beta", ""),
    Row("stop", "plain", {}, "plain is stopped", "-plain@alpha -plain@beta"),
    Row("stop", "plain", {}, "plain is already stopped", ""),
    Row("start", "late", {}, "late is started", "+one@alpha +two@alpha"),
    Row("restart", "late", {}, "a stop order but no start order"),
    Row("restart", "late", {"args": "5"}, "'args' applies to processes"),
    Row("stop", "late", {}, "late is stopped", "-one@alpha -two@alpha"),
    Row("restart", "late", {"rolling": 1}, "is not running on any host"),
    Row("start", "shop", {"address": "beta"}, "'address' applies to processes"),
    Row("start", "shop", {"here": True}, "shop is started", "+db@beta +shop@beta"),
    Row("start", "shop", {}, "shop is already running on beta", ""),
    Row("start", "shop:db", {"address": "alpha"}, "its rule allows only one copy"),
    Row("restart", "shop:db", {"rolling": 1}, "shop:db is restarted", "-db@beta +db@beta"),
    Row("stop", "shop:db", {}, "shop:db is stopped", "-db@beta"),
    Row("stop", "shop", {}, "shop is stopped", "-shop@beta"),
    Row("stop", "supvisors_http", {}, "this would stop the HTTP server"),
    Row("start", "shpo", {}, "Did you mean 'shop'?"),
    Row("stop", "db", {}, "Did you mean 'shop:db'?"),
    Row("start", "shop:db", {"address": "betta"}, "Did you mean 'beta'?"),
    Row("start", "shop", {"strategy": "FASTEST"}, "unknown starting strategy 'FASTEST'"),
    Row("start", "shop:db", {"here": True, "strategy": "0"}, "cannot be combined"),
    Row("start", "shop:db", {"here": True, "address": "beta"}, "cannot be combined"),
    Row("restart", "shop:db", {"rolling": 1, "address": "beta"}, "cannot be combined"),
    Row("restart", "shop:db", {"rolling": 1, "args": "5"}, "cannot be combined"),
    Row("restart", "shop:db", {"rolling": 1, "strategy": "LOCAL"}, "cannot be combined"),
]
# fmt: on

#: Whether a request has succeeded, and its message.
Outcome = tuple[bool, str]


@pytest.fixture(scope="module")
def running(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[LiveCluster, Caller]]:
    directory = tmp_path_factory.mktemp("same")
    names = ("alpha", "beta")
    with managed(directory, RULES, OPTIONS, programs(GROUPS), names=names) as hosts:
        port = free_port()
        hosts.write("beta", names, f"{hosts.options}\nhttp_port = {port}")
        token, record = new_token("ann", Role.ADMIN, 0)
        TokenStore(str(directory / "beta/state")).add(record)
        hosts.start()
        http = Caller(port, token)
        wait_for(lambda: http.status_of("status") == 200, hosts.logs)
        yield hosts, http


def check_names(row: Row, error: str, spelling: str) -> None:
    """Require that an error about the options names each of them in the interface's spelling."""
    if re.search("cannot be combined|applies to|to apply", row.text):
        names = [name for name, value in row.options.items() if name != "json" and value != "LOCAL"]
        assert all(spelling.format(name) in error for name in names), (row, error)


def by_command_line(host: LiveHost, row: Row, *prefix: str) -> Outcome:
    options = [f"--{k}" if v is True else f"--{k}={v}" for k, v in row.options.items()]
    done = run(*prefix, row.action, row.name, *options, "-c", host.conf)
    is_usage = "cannot be combined" in row.text or "applies to" in row.text
    assert done.returncode in (0, 2 if is_usage else 1), done.stderr
    check_names(row, done.stderr, "--{}")
    return done.returncode == 0, done.stderr if done.returncode else done.stdout


def by_xmlrpc(host: LiveHost, row: Row) -> Outcome:
    spec = SPECS[f"{row.action}_programs"]
    params = [row.options.get(each.name, each.default) for each in spec.parameters[1:]]
    try:
        result = getattr(host.rpc().supvisors, spec.name)(row.name, *params)
    except Fault as fault:
        check_names(row, fault.faultString, "'{}'")
        return False, fault.faultString
    assert result["changed"] == bool(row.changes)
    return True, result["message"]


def by_rest(http: Caller, row: Row) -> Outcome:
    response = http.post(f"programs/{row.name}/{row.action}", row.options)
    if response.status != 200:
        check_names(row, response.json["detail"], "'{}'")
        return False, response.json["detail"]
    return response.json["done"], response.json["result"]["message"]


def by_top(top: Terminal, host: LiveHost, row: Row) -> Outcome:
    if row.options or "Did you mean" in row.text:  # `top` has no way to enter these
        return by_xmlrpc(host, row)
    top.select(row.name, "p" if ":" in row.name else "a")
    top.press({"start": "s", "stop": "x", "restart": "r"}[row.action], "y")
    pattern = "^([✓✕]) (.*)"
    ((sign, text),) = re.findall(pattern, top.wait(pattern), re.M)
    top.press("Escape")
    top.wait("q quit", without=pattern)
    return sign == "✓", text


def processes(hosts: LiveCluster) -> dict[int, str]:
    """Return the running processes by pid, according to the supervisords."""
    return {
        info["pid"]: f"{info['name']}@{name}"
        for name, host in hosts.by_name.items()
        for info in host.rpc().supervisor.getAllProcessInfo()
        if info["pid"]
    }


def is_known_to_master(hosts: LiveCluster) -> bool:
    bodies = hosts.status("alpha")["processes"]
    known = {f"{each['process_name']}@{host}" for each in bodies for host in each["addresses"]}
    return known == set(processes(hosts).values())


def check_table(hosts: LiveCluster, send: Callable[[Row], Outcome]) -> None:
    for row in TABLE:
        wait_for(lambda: is_known_to_master(hosts), hosts.logs)
        before = processes(hosts)
        has_succeeded, text = send(row)
        after = processes(hosts)
        assert (has_succeeded, row.text in text) == (row.changes is not None, True), (row, text)
        changes = [f"-{before[pid]}" for pid in before.keys() - after.keys()]
        changes += [f"+{after[pid]}" for pid in after.keys() - before.keys()]
        assert sorted(changes) == sorted((row.changes or "").split()), row


def test_table_through_the_command_line_and_what_if(running: tuple[LiveCluster, Caller]) -> None:
    hosts, _ = running
    beta = hosts.by_name["beta"]

    def preview_and_send(row: Row) -> Outcome:
        as_json = row._replace(options={**row.options, "json": True})
        is_accepted, preview = by_command_line(beta, as_json, "what-if")
        outcome = by_command_line(beta, row)
        if row.changes is None:
            assert (is_accepted, preview) == outcome
        else:
            assert is_accepted, (row, preview)
            steps = [
                f"{'+' if s['verb'] == 'start' else '-'}"
                f"{s['namespec'].split(':')[1]}@{s['address']}"
                for s in json.loads(preview)["steps"]
            ]
            assert sorted(steps) == sorted(row.changes.split()), row
        return outcome

    check_table(hosts, preview_and_send)


def test_table_through_xmlrpc(running: tuple[LiveCluster, Caller]) -> None:
    hosts, _ = running
    check_table(hosts, partial(by_xmlrpc, hosts.by_name["beta"]))


def test_table_through_rest(running: tuple[LiveCluster, Caller]) -> None:
    hosts, http = running
    check_table(hosts, partial(by_rest, http))


def test_table_through_top(running: tuple[LiveCluster, Caller]) -> None:
    hosts, _ = running
    beta = hosts.by_name["beta"]
    with terminal(width=200) as top:
        top.run_top("-c", beta.conf)
        top.wait("2/2 hosts +live")
        check_table(hosts, partial(by_top, top, beta))


def test_bare_name_means_the_whole_group_even_if_a_program_has_that_name(
    running: tuple[LiveCluster, Caller],
) -> None:
    hosts, _ = running
    conf = hosts.by_name["alpha"].conf

    def disabled_after(command: str) -> set[str]:
        assert run(command, "shop", "-c", conf).returncode == 0
        intents = hosts.status("alpha")["intents"]
        return {each["name"] for each in intents if each["wanted"] == "disabled"}

    assert [disabled_after("disable"), disabled_after("enable")] == [
        {"shop:db", "shop:shop"},
        set(),
    ]
    assert '"process_name": "db"' in run("why", "shop", "--json", "-c", conf).stdout
