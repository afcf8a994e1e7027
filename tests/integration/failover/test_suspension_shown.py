"""A real suspension, and the loss of one of two hosts, as the commands show them."""

from __future__ import annotations

import shutil
from pathlib import Path

from tests.support.cli.harness import run
from tests.support.live.cluster import QUICK, cluster
from tests.support.live.harness import LiveHost, wait_for
from tests.support.messages import assert_mentions

PROGRAMS = """
[program:shop]
command = sleep 600
failover = together
startsecs = 2

[program:tunnel]
command = sh -c 'exec %(here)s/ssh 600'
failover = together
startsecs = 0
"""


def test_every_command_shows_a_suspension_and_a_client_gets_auto(tmp_path: Path) -> None:
    options = f"{QUICK}\nstate_dir = %(here)s/state"
    with cluster(tmp_path, options=options, programs=PROGRAMS) as hosts:
        for each in hosts.by_name.values():
            (each.directory / "ssh").symlink_to(shutil.which("sleep") or "")
        hosts.start()

        def home(program: str) -> str:
            states = {name: each.info(program)["statename"] for name, each in hosts.by_name.items()}
            return next((name for name in states if states[name] == "RUNNING"), "")

        name = wait_for(lambda: home("shop"), "shop runs")
        host = hosts.by_name[name]
        wait_for(lambda: home("tunnel"), "tunnel runs")
        (rule,) = host.rpc().supvisors.get_process_rules("tunnel:tunnel")
        assert (rule["self_fence"], rule["suspends"]) == (9, False)

        hosts.kill_host(*hosts.others(name))
        wait_for(lambda: hosts.warnings_with(name, "programs_suspended"), "shop is suspended")
        wait_for(lambda: not hosts.status(name)["master"], "there is no master")
        status = run("status", "-c", host.conf).stdout
        assert_mentions(status, f"shop was suspended on {name}", "RUNNING (suspended)", "recover")
        why = run("why", "shop", "-c", host.conf).stdout
        assert_mentions(why, f"shop was suspended on {name}", "directors", "cluster recover")
        assert "RUNNING (suspended)" in run("why", "shop", "--verbose", "-c", host.conf).stdout
        assert f"{name} suspended shop:shop" in run("history", "-c", host.conf).stdout

        host.ctl("stop", "supvisors")
        assert_mentions(host.ctl("status", "shop"), "RUNNING", "SUSPENDED for", "directors")
        assert_restart_is_explained(host)


def assert_restart_is_explained(host: LiveHost) -> None:
    """Restart the suspended shop while the agent is stopped, which kills it and starts nothing."""
    # supervisorctl prints only "spawn error" for the rejected start.
    host.ctl("restart", "shop")
    assert_mentions(host.ctl("status", "shop"), "STOPPED", "cannot start", "cluster recover")
    assert "cannot start" not in host.ctl("status", "supvisors")
    (killed,) = (line for line in host.log().splitlines() if "killing shop:shop" in line)
    assert_mentions(killed, "an operator sent a command", "suspended")

    # Without this, the state changes suggest that it has worked until it was stopped.
    host.ctl("start", "supvisors")

    def stop_in_why() -> str:
        lines = run("why", "shop", "--verbose", "-c", host.conf).stdout.splitlines()
        return next((line for line in lines if "signal 9" in line), "")

    assert_mentions(wait_for(stop_in_why, "the agent is back"), "STOPPED", "suspended")


def test_standby_of_two_hosts_shows_that_the_programs_of_its_partner_may_be_down(
    tmp_path: Path,
) -> None:
    programs = "[program:shop]\ncommand = sleep 600\nfailover = together\n"
    options = f"{QUICK}\nstate_dir = %(here)s/state"
    with cluster(tmp_path, options=options, programs=programs, names=("alpha", "beta")) as hosts:
        hosts.start()
        conf = hosts.by_name["beta"].conf

        def why() -> str:
            return run("why", "shop", "-c", conf).stdout

        wait_for(lambda: why().startswith("shop:shop is RUNNING on alpha"), why)
        hosts.kill_host("alpha")
        wait_for(lambda: why().startswith("shop:shop, last seen on alpha, may be down"), why)
        assert_mentions(run("status", "-c", conf).stdout, "shop may be down", "(last known)")
        title, *lines = run("why", "shop", "--verbose", "-c", conf).stdout.splitlines()
        assert_mentions(title, "RUNNING (last known)", "alpha")
        (marked,) = (line for line in lines if "(last known)" in line)
        assert marked.startswith("alpha")

        assert run("cluster", "recover", "--yes", "-c", conf).returncode == 0
        assert_mentions(run("history", "-c", conf).stdout, "cluster recover", "without alpha")
