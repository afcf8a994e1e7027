"""A deployment that an operator begins on a console, for programs that run on members."""

from __future__ import annotations

from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.support.cli.harness import run
from tests.support.live.cluster import LiveCluster
from tests.support.live.harness import wait_for
from tests.support.live.managed import managed, wait_copies
from tests.support.live.nats_setup import nats_options, servers
from tests.support.messages import assert_mentions

pytestmark = pytest.mark.slow


def web(release: str, loading: int, script: str = "exec sleep 1000") -> str:
    command = f"sh -c 'echo {release} >> %(here)s/../starts; {script}'"
    rules = f"failover = together\naddresses = beta, gamma\nloading = {loading}\n"
    return f"[program:web]\ncommand = {command}\nstartsecs = 0\n{rules}"


def deploy(hosts: LiveCluster, text: str, healthy_time_s: int, status: int) -> str:
    hosts.programs = text
    for name in hosts.names:
        hosts.write(name, hosts.names)

    words = "cluster", "update", "--yes", "--healthy-time", str(healthy_time_s)
    done = run(*words, "-c", hosts.by_name["gamma"].conf)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout + done.stderr


@pytest.mark.parametrize(
    "topology", [pytest.param("star", marks=pytest.mark.long("live-long")), "nats"]
)
def test_a_good_release_is_kept_and_a_bad_one_is_reverted(topology: str, tmp_path: Path) -> None:
    with ExitStack() as stack:
        options = "cluster = star\ndirectors = alpha"
        if topology == "nats":
            options = nats_options(stack.enter_context(servers(tmp_path)), "alpha")
        options += "\nconsoles = gamma"
        hosts = stack.enter_context(managed(tmp_path, "<root/>", options, web("v1", 10)))
        hosts.start()
        wait_copies(hosts, "web:web", ["beta"])

        output = deploy(hosts, web("v2", 20), 1, status=0)
        assert output.index("beta: updated") < output.index("gamma: updated")
        member = hosts.by_name["beta"].conf
        wait_for(lambda: "update 1 of web succeeded" in run("status", "-c", member).stdout)

        output = deploy(hosts, web("bad", 30, "echo KeyError; sleep 0.5; exit 1"), 600, status=1)
        assert_mentions(output, "KeyError", "rules: reverted", "update 2 of web failed on beta")

        wait_for(lambda: (tmp_path / "starts").read_text().split() == ["v1", "v2", "bad", "v2"])
        (rule,) = hosts.by_name["alpha"].rpc().supvisors.get_process_rules("web:web")
        assert rule["expected_loading"] == 20
        wait_for(lambda: len(hosts.warnings_with("gamma", "update_failed")) == 1, hosts.logs)
