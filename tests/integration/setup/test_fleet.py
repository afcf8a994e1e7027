"""`supvisors cluster update`, `versions` and `check` on three real hosts."""

from __future__ import annotations

import io
import json
import signal
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, redirect_stdout, suppress
from functools import partial
from pathlib import Path
from typing import Any, Final
from xmlrpc.client import Fault

import pytest

import supvisors
from supvisors.cli.commands import fleet
from supvisors.cli.commands.update import update
from supvisors.client.errors import CommandError
from tests.support.cli.harness import run
from tests.support.live.cluster import EVERY_S, LONG, LiveCluster, now
from tests.support.live.harness import LiveHost, wait_for
from tests.support.live.managed import changes, managed, pid_of, programs, wait_copies
from tests.support.live.nats_setup import nats_options, servers
from tests.support.messages import assert_mentions

pytestmark = [pytest.mark.slow, pytest.mark.also_in("live-long")]

RULES: Final = """
<root>
  <application name="shop">
    <start_sequence>1</start_sequence>
    <program name="cache"><addresses>alpha</addresses><start_sequence>1</start_sequence></program>
    <program name="db"><addresses>beta</addresses><start_sequence>1</start_sequence></program>
    <program name="web"><addresses>beta</addresses><start_sequence>2</start_sequence></program>
    <program name="copy">
      <addresses>beta</addresses><instances>each</instances><start_sequence>1</start_sequence>
    </program>
  </application>
</root>
"""
SHOP: Final = {"shop": ("cache", "copy", "db", "web")}
#: This program ignores SIGTERM. It exits when the file `go` appears, and removes the file.
SLOW: Final = (
    """sh -c 'trap "" TERM; echo deaf; until rm %(here)s/go 2>/dev/null; do sleep 0.1; done'"""
)
MAIL: Final = "\n[program:mail]\ncommand = sleep 1000\nstartsecs = 0\n"


@pytest.fixture(params=["star", "mesh", "nats"] if LONG else ["star"])
def hosts(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[LiveCluster]:
    """Alpha is the director. Gamma has a package of its own, whose version a test may change."""
    with ExitStack() as stack:
        options = f"cluster = {request.param}\ndirectors = alpha"
        if request.param == "nats":
            options = nats_options(stack.enter_context(servers(tmp_path)), "alpha")
        hosts = stack.enter_context(managed(tmp_path, RULES, options, programs(SHOP)))
        hosts.options = hosts.options.partition("\nstate_dir")[0]  # its default is no change
        write(hosts, hosts.programs)
        hosts.by_name["gamma"].install(supvisors.__version__)
        hosts.start()
        wait_copies(hosts, "shop:web", ["beta"])
        yield hosts


def test_one_host_rereads_checks_and_updates_the_whole_cluster(hosts: LiveCluster) -> None:
    for step in (
        reread_changes_nothing,
        an_error_on_one_host_blocks_the_update,
        a_change_after_the_preview_is_rejected,
        the_hosts_are_updated_in_turn,
        a_member_cannot_update_other_hosts,
        the_preview_reports_a_misspelled_rule_option,
        the_agent_is_not_updated,
        a_failing_program_stops_the_update,
        a_crash_loop_stops_the_update_and_its_retry,
        an_update_outlives_the_agent,
        a_reload_meets_an_update,
        a_host_does_not_answer,
        a_new_package_requires_a_restart,
    ):
        step(hosts)


def run_command(
    hosts: LiveCluster, command: Callable[..., int], at: str = "alpha", **options: Any
) -> str:
    """Run a `cluster` subcommand; return its output, followed by its error or exit status."""
    if command is update:
        options.setdefault("healthy_time_s", 0)
    with redirect_stdout(io.StringIO()) as out:
        try:
            print("status", command(conf=str(hosts.by_name[at].conf), **options))
        except CommandError as error:
            print(error)
    return out.getvalue()


def write(hosts: LiveCluster, written: str, *names: str, options: str | None = None) -> None:
    hosts.programs = written
    for name in names or hosts.names:
        hosts.write(name, hosts.names, options)


def shop(lines: str, command: str = "sleep 1000") -> str:
    return programs(SHOP, {"web": command}, {"web": lines}) + MAIL


def begin(hosts: LiveCluster, name: str) -> None:
    hosts.by_name["alpha"].rpc().supvisors.begin_deployment(name, "", 1, 300, 0)


def wait_result(hosts: LiveCluster) -> str:
    rpc = hosts.by_name["alpha"].rpc().supvisors
    wait_for(lambda: rpc.get_deployment()["has_ended"], hosts.logs, every_s=EVERY_S)
    return str(rpc.get_deployment()["state"])


def wait_asked(hosts: LiveCluster, name: str) -> None:
    def answers() -> object:
        with suppress(Fault):
            return hosts.by_name["alpha"].rpc().supvisors.reread_configuration(name)
        return None

    wait_for(answers, hosts.logs, every_s=EVERY_S)


def reread_changes_nothing(hosts: LiveCluster) -> None:
    before = [host.states() for host in hosts.by_name.values()]
    write(hosts, shop("stopwaitsecs = 9"))
    write(hosts, programs({}) + MAIL, "gamma")
    done = run("cluster", "update", "--dry-run", "-c", hosts.by_name["alpha"].conf)
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout == (
        "alpha:\n  changed: shop\n  added: mail\n  new: mail:mail\n"
        "  web: stopwaitsecs (default) -> 9\n"
        "beta:\n  changed: shop\n  added: mail\n  restarts: shop:web\n  new: mail:mail\n"
        "  web: stopwaitsecs (default) -> 9\n"
        "gamma:\n  removed: shop\n  added: mail\n  new: mail:mail\n"
    )
    assert [host.states().keys() for host in hosts.by_name.values()] == [s.keys() for s in before]


def an_error_on_one_host_blocks_the_update(hosts: LiveCluster) -> None:
    write(hosts, shop("stopwaitsecs = soon"), "beta")
    output = run_command(hosts, update, yes=True)
    assert "beta:\n  failed: " in output
    assert "'soon'" in output
    assert "nothing was updated due to errors on beta" in output
    assert "mail:mail" not in hosts.by_name["alpha"].states()
    checked, status = run_command(
        hosts, fleet.check, only=["alpha", "beta"], as_json=True
    ).splitlines()
    found = json.loads(checked)["hosts"]
    assert (found["alpha"]["ok"], found["beta"]["ok"], status) == (True, False, "status 1")
    assert f"{hosts.by_name['beta'].conf}:" in found["beta"]["findings"][0]["text"]


def a_change_after_the_preview_is_rejected(hosts: LiveCluster) -> None:
    rpc = hosts.by_name["alpha"].rpc().supvisors
    write(hosts, shop("stopwaitsecs = 8"), "beta")
    shown = rpc.preview_deployment()
    write(hosts, shop("stopwaitsecs = 9"), "beta")
    with pytest.raises(Fault, match="changed since the preview"):
        rpc.begin_deployment("", "", 1, 300, 0, True, shown["digest"])
    assert "mail:mail" not in hosts.by_name["beta"].states()


def the_hosts_are_updated_in_turn(hosts: LiveCluster) -> None:
    """Check that programs stopped by the update start again, unlike manually stopped ones."""
    hosts.by_name["alpha"].rpc().supvisors.stop_process("shop:db", True)
    wait_copies(hosts, "shop:db", [])
    since = now()
    plain = pid_of(hosts, "ntp", "beta")
    output = run_command(hosts, update, yes=True)
    result = "beta: updated\nalpha: updated\ngamma: updated\nupdate 1 of mail, shop succeeded\n"
    assert result in output, output
    assert output.endswith("status 0\n"), output
    wait_copies(hosts, "mail:mail", hosts.names)
    received = changes(hosts, "alpha", since)
    steps = [
        ("shop:web", "beta", "STOPPING"),
        ("shop:web", "beta", "RUNNING"),
        ("mail:mail", "gamma", "STARTING"),
    ]
    assert [change for change in received if change in steps] == steps
    assert {change[0] for change in received} == {"shop:web", "mail:mail"}
    assert pid_of(hosts, "ntp", "beta") == plain
    assert "shop:web" not in hosts.by_name["gamma"].states()
    assert run_command(hosts, update) == "alpha, beta, gamma:\n  no group to update\nstatus 0\n"


def a_member_cannot_update_other_hosts(hosts: LiveCluster) -> None:
    output = run_command(hosts, update, "beta", yes=True)
    # In a mesh the other hosts reject the request. Otherwise beta cannot even send it to them.
    is_mesh = "cluster = mesh" in hosts.options
    assert ("only from the directors" if is_mesh else "beta is not allowed to send") in output
    assert "status 0" not in output


def the_preview_reports_a_misspelled_rule_option(hosts: LiveCluster) -> None:
    usual = shop("stopwaitsecs = 9")
    write(hosts, f"{usual}{MAIL}failovr = together\n", "alpha")
    preview = run_command(hosts, partial(update, dry_run=True))
    assert_mentions(preview, "alpha", "[program:mail] failovr", "If you meant failover")
    write(hosts, usual, "alpha")


def the_agent_is_not_updated(hosts: LiveCluster) -> None:
    alpha = hosts.by_name["alpha"]
    pid = alpha.agent_pid()
    usual = shop("stopwaitsecs = 9")
    write(hosts, usual, "alpha", options=f"{hosts.options}\nloglevel = debug")
    preview = run_command(hosts, partial(update, dry_run=True))
    assert_mentions(preview, "loglevel", "'supervisorctl restart supvisors'")
    write(hosts, f"{usual}[program:supvisors]\ncommand = false\n", "alpha")
    assert "run 'supervisorctl update supvisors' on that host" in run_command(
        hosts, update, yes=True
    )
    assert alpha.agent_pid() == pid
    write(hosts, usual, "alpha")


def a_failing_program_stops_the_update(hosts: LiveCluster) -> None:
    write(hosts, shop("stopwaitsecs = 9") + "[program:bad]\ncommand = false\nstartretries = 0")
    output = run_command(hosts, update, yes=True, no_revert=True)
    assert "alpha: failed: bad:bad failed to start" in output
    assert "not loaded on beta, gamma" in output
    assert "bad:bad" not in hosts.by_name["beta"].states()
    retry = run_command(hosts, update, yes=True)
    assert "alpha: failed: bad:bad failed to start" in retry
    assert "bad:bad" not in hosts.by_name["beta"].states()


def a_crash_loop_stops_the_update_and_its_retry(hosts: LiveCluster) -> None:
    crashing = "command = sh -c 'sleep 0.3; exit 1'\nstartsecs = 0"
    write(hosts, shop("stopwaitsecs = 9") + f"[program:bad]\n{crashing}")
    for _attempt in range(2):
        output = run_command(
            hosts,
            update,
            only=["alpha", "beta"],
            yes=True,
            healthy_time_s=100,
            no_revert=True,
        )
        assert "alpha: failed: bad:bad " in output
        assert "not loaded on beta" in output
        assert "bad:bad" not in hosts.by_name["beta"].states()
    for name in ("alpha", "beta"):  # a director and a member
        wait_for(partial(has_crash_loop_warning, hosts, name), hosts.logs, every_s=EVERY_S)
    check = run("status", "--check", "-c", hosts.by_name["beta"].conf)
    assert check.returncode == 1
    assert_mentions(check.stdout, "bad:bad", "crash loop on alpha", "exit code 1")
    hosts.by_name["alpha"].stop_restarting_group("bad")
    wait_for(lambda: not has_crash_loop_warning(hosts, "alpha"), hosts.logs, every_s=EVERY_S)
    assert "beta: reverted" in run_command(hosts, update, yes=True)


def has_crash_loop_warning(hosts: LiveCluster, name: str) -> bool:
    return any("bad:bad is in a crash loop" in each for each in hosts.status(name)["warnings"])


def slow_stop(hosts: LiveCluster, lines: str) -> LiveHost:
    """Change the group of beta, whose update will wait for the end of `shop:web`."""
    beta = hosts.by_name["beta"]
    beta.wait_output("shop:web", "deaf")
    write(hosts, shop(lines, SLOW), "beta")
    return beta


def an_update_outlives_the_agent(hosts: LiveCluster) -> None:
    write(hosts, shop("stopwaitsecs = 30", SLOW), "beta")
    begin(hosts, "beta")
    assert wait_result(hosts) == "succeeded"
    beta = slow_stop(hosts, "stopwaitsecs = 31")
    with ThreadPoolExecutor(1) as pool:
        output = pool.submit(run_command, hosts, update, only=["beta"], yes=True)
        old = beta.wait_state("shop:web", "STOPPING")["pid"]
        preview = hosts.by_name["alpha"].rpc().supvisors.preview_deployment("beta")
        assert preview["relation"] == "attaches"
        hosts.signal_agent("beta", signal.SIGKILL)
        (beta.directory / "go").touch()
        assert "beta: updated\n" in output.result(), hosts.logs()
        assert output.result().endswith("status 0\n")
    wait_copies(hosts, "shop:web", ["beta"], "beta")
    assert pid_of(hosts, "shop:web", "beta") != old


def a_reload_meets_an_update(hosts: LiveCluster) -> None:
    """Check that a stop begun by the update is not treated as manual after a reload."""
    beta = slow_stop(hosts, "stopwaitsecs = 32")
    begin(hosts, "beta")
    beta.wait_state("shop:web", "STOPPING")
    write(hosts, shop("stopwaitsecs = 9"), "beta")
    since = now()
    beta.rpc().supervisor.restart()
    (beta.directory / "go").touch()
    wait_for(lambda: ("shop:web", "beta", "RUNNING") in changes(hosts, "alpha", since), hosts.logs)
    assert wait_result(hosts) == "reverted"
    assert "files have changed" in hosts.by_name["alpha"].rpc().supvisors.get_deployment()["reason"]


def a_host_does_not_answer(hosts: LiveCluster) -> None:
    write(hosts, shop("stopwaitsecs = 9"))
    hosts.signal_supervisord("gamma", signal.SIGSTOP)
    try:
        output = run_command(hosts, update, yes=True)
        assert "gamma:\n  failed: it " in output
        assert_mentions(output, "nothing was updated", "on gamma.", "--without")
        assert "bad:bad" in hosts.by_name["alpha"].states()
        output = run_command(hosts, update, without=["gamma"], yes=True)
        assert "alpha: updated\n" in output
        assert output.endswith("status 0\n")
        assert "bad:bad" not in hosts.by_name["alpha"].states()
    finally:
        hosts.signal_supervisord("gamma", signal.SIGCONT)
    wait_asked(hosts, "gamma")


def a_new_package_requires_a_restart(hosts: LiveCluster) -> None:
    version = supvisors.__version__
    hosts.by_name["gamma"].install("99.0")
    titles, usual, other, status = (
        line.split() for line in run_command(hosts, fleet.versions).splitlines()
    )
    assert titles == ["PACKAGE", "AGENT", "PLUGIN", "SUPERVISORD", "PYTHON", "RESTART", "HOSTS"]
    assert usual[:3] + usual[5:] == [version, version, version, "-", "alpha,", "beta"]
    assert usual[3] == hosts.by_name["alpha"].rpc().supervisor.getSupervisorVersion()
    assert other == ["99.0", *usual[1:5], "supervisord", "gamma"]
    assert status == ["status", "0"]
