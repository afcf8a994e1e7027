"""All commands that check or change the rules or the hosts agree on which rules are valid."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Final
from xmlrpc.client import Fault

import pytest

from tests.support.live.cluster import EVERY_S, HOST, QUICK, LiveCluster, cluster
from tests.support.live.harness import wait_for
from tests.support.live.topologies import run, warnings
from tests.support.ports import internal_port

pytestmark = pytest.mark.slow

PROGRAMS: Final = """
[group:station]
programs = camera, radio
[program:camera]
command = true
startsecs = 0
[program:radio]
command = sleep 1000
autostart = false
"""
SELF_FENCE: Final = "<self_fence>12</self_fence>"


def rules(elements: str, program: str = "radio") -> str:
    rule = f'<program name="{program}">{elements}</program>'
    return f'<root><application name="station">{rule}</application></root>'


@contextmanager
def started(directory: Path, text: str, options: str = "", count: int = 3) -> Iterator[LiveCluster]:
    options += f"\n{QUICK}\nrules_file = %(here)s/rules.xml\nstate_dir = %(here)s/state"
    names = ("alpha", "beta", "gamma")[:count]
    with cluster(directory, names=names, options=options, programs=PROGRAMS) as hosts:
        for host in hosts.by_name.values():
            (host.directory / "rules.xml").write_text(text)
        hosts.start()
        yield hosts


def assert_rejected(hosts: LiveCluster, text: str, error: str, *, by_api: bool = True) -> None:
    """Assert that every entry point of alpha rejects the rules with this error."""
    alpha = hosts.by_name["alpha"]
    digests = hosts.status("alpha")["rules"]
    file = alpha.directory / "rules.xml"
    file.write_text(text)
    commands = (
        ["check"],
        ["rules", "check", file],
        ["rules", "apply", file, "--dry-run"],
        ["rules", "apply", file, "--yes"],
        ["rules", "apply", "--yes"],
    )
    with ThreadPoolExecutor() as pool:
        results = pool.map(lambda command: run(hosts, "alpha", *command), commands)
        verdicts = [(done.returncode, error in done.stdout + done.stderr) for done in results]
    assert verdicts == [(1, True)] * len(commands), error
    if by_api:
        with pytest.raises(Fault, match=error):
            alpha.rpc().supvisors.apply_rules(text)
        with pytest.raises(Fault, match=error):
            alpha.rpc().supvisors.apply_rules()
    assert hosts.status("alpha")["rules"] == digests


def wait_warning(hosts: LiveCluster, text: str) -> None:
    wait_for(lambda: text in warnings(hosts, "beta"), hosts.logs, every_s=EVERY_S)


def test_every_entry_point_rejects_the_same_rules(tmp_path: Path) -> None:
    with started(tmp_path, rules(SELF_FENCE)) as hosts:
        api = hosts.by_name["alpha"].rpc().supvisors
        assert_rejected(hosts, rules("<self_fence>4</self_fence>"), "Use auto or at least 5")
        assert_rejected(hosts, rules("<requires>camera</requires>"), "Write :camera")
        # These two depend on supervisord.conf, which only the command line reads.
        assert_rejected(hosts, rules(SELF_FENCE, "camera"), "Set autostart = false", by_api=False)
        assert_rejected(hosts, rules('<liveness exec="x"/>'), "cannot be checked", by_api=False)

        (times,) = api.apply_rules(rules("<self_fence>auto</self_fence>"))["moves"]
        assert "after 9 s without contact" in times
        assert "about 12 s" in times
        assert api.get_process_rules("station:radio")[0]["self_fence"] == 9

        # Two hosts never replace each other, so the same rules stay valid.
        api.remove_address("gamma")
        wait_for(lambda: len(api.get_all_addresses_info()) == 2, hosts.logs, every_s=EVERY_S)
        hosts.wait_operation("alpha", "beta")
        api.apply_rules(rules(SELF_FENCE))
        assert "self_fence" not in warnings(hosts, "alpha")


def test_host_is_not_added_if_the_quorum_would_no_longer_be_a_majority(tmp_path: Path) -> None:
    with started(tmp_path, rules(SELF_FENCE), "quorum = 2") as hosts:
        api = hosts.by_name["alpha"].rpc().supvisors
        with pytest.raises(Fault, match=r"4 hosts.*quorum.* 2 of 4"):
            api.add_address("delta", HOST, internal_port(), "")


def test_single_host_grows_to_three_with_a_note_while_it_is_a_pair(tmp_path: Path) -> None:
    with started(tmp_path, rules(SELF_FENCE), count=1) as hosts:
        api = hosts.by_name["alpha"].rpc().supvisors
        api.add_address("beta", HOST, internal_port(), "")
        assert "self_fence" not in warnings(hosts, "alpha")
        for command in ["check"], ["status", "--check"]:
            assert "needs a witness" in run(hosts, "alpha", *command).stdout
        api.add_address("gamma", HOST, internal_port(), "")
        assert "witness" not in run(hosts, "alpha", "status", "--check").stdout
        assert "self_fence" not in warnings(hosts, "alpha")
        wait_for(lambda: run(hosts, "alpha", "check").returncode == 0, hosts.logs)


def test_status_warns_about_active_rules_that_cannot_work(tmp_path: Path) -> None:
    text = rules("<self_fence>4</self_fence><requires>camera</requires>")
    with started(tmp_path, text) as hosts:
        wait_warning(hosts, "use auto or at least 5")
        wait_warning(hosts, "write :camera")

        api = hosts.by_name["alpha"].rpc().supvisors
        (warning,) = api.apply_rules(rules("<requires>:camra</requires>"))["warnings"]
        assert "If you meant :camera" in warning
        wait_warning(hosts, "station:radio cannot start or fail over")
        assert run(hosts, "beta", "status", "--check").returncode == 1

        api.apply_rules(rules("<requires>:camera</requires>"))
        assert "requires" not in warnings(hosts, "alpha")
        assert "self_fence" not in warnings(hosts, "alpha")
