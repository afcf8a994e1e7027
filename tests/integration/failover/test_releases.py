"""`cluster update` and `restart --rolling` with good and bad releases, judged by the programs."""

from __future__ import annotations

import os
import re
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import timedelta
from itertools import groupby
from pathlib import Path
from typing import Any, BinaryIO, Final

import pytest

from supvisors.cli.setup.interpreter_search import running_with
from supvisors.cli.show.event_stream import EventQuery, show_events
from supvisors.plugin.update import file_comparison
from tests.support.cli.harness import run, start
from tests.support.live.cluster import LiveCluster
from tests.support.live.harness import TIMEOUT_S, wait_for
from tests.support.live.managed import managed, wait_copies
from tests.support.messages import assert_mentions

pytestmark = pytest.mark.slow

#: Its arguments are the host's directory and a version. The file NAME.busy delays its stop, and
#: NAME.VERSION.HOST makes it crash.
PROGRAM: Final = """
cd "$1/.."; host=${1##*/}; name=$SUPERVISOR_PROCESS_NAME; version=$2
log() { echo "$1 $name $version $host" >> journal; }
trap 'log stopping; sleep 0.1; while [ -e $name.busy ]; do sleep 0.1; done; log end; exit' TERM
log start
[ $version = broken ] && { echo "ImportError: payments" >&2; exit 1; }
[ $name = migrate ] && { sleep 0.3; log end; exit; }
[ $version = stuck ] && echo "connecting" || echo listening
until [ -e $name.$version.$host ]; do sleep 0.1; done
exit 1
"""
RULES: Final = """
<root><application name="shop"><failover>{failover}</failover>
  <program name="db"><start_sequence>1</start_sequence><wait_exit>false</wait_exit></program>
  <program name="migrate"><start_sequence>2</start_sequence><wait_exit>true</wait_exit></program>
  <program name="web"><start_sequence>3</start_sequence><readiness log="listening"/>{web}</program>
  <program pattern="worker"><start_sequence>3</start_sequence></program>
</application></root>
"""
EACH: Final = "<instances>each</instances>"
UPDATE: Final = ("cluster", "update", "--yes", "--healthy-time")


class Shop:
    """The group shop on a cluster, and the journal that its programs write."""

    def __init__(self, hosts: LiveCluster, directory: Path) -> None:
        self.hosts = hosts
        self.directory = directory
        self._versions: dict[str, str] = {}

    def write(self, *, workers: int = 1, other: str = "", **versions: str) -> None:
        """Change the versions in the files of all hosts, and clear the journal."""
        self._versions = {n: each for n, each in (self._versions | versions).items() if each}
        text = f"{other}\n[group:shop]\nprograms = {','.join(self._versions)}\n"
        for name, version in self._versions.items():
            text += section(name, version)
            if name == "worker":
                text += f"numprocs = {workers}\nprocess_name = worker%(process_num)d\n"
                text += "stopwaitsecs = 600\n"
        self.hosts.programs = text
        for name in self.hosts.names:
            self.hosts.write(name, self.hosts.names)
        (self.directory / "journal").write_text("")

    def journal(self, *events: str) -> list[str]:
        lines = (self.directory / "journal").read_text().splitlines()
        return [line for line in lines if line.split()[0] in (events or ("start", "end"))]

    def starts(self) -> list[str]:
        """Return the starts without the repetitions that `autorestart` adds."""
        return [line for line, _ in groupby(self.journal("start"))]

    def wait(self, line: str, count: int = 1) -> None:
        wait_for(lambda: self.journal(line.split()[0]).count(line) >= count, self.hosts.logs)

    def wait_starts(self, count: int) -> None:
        """Wait for `starts`. Without a readiness check, a command can return before the entry."""
        wait_for(lambda: len(self.starts()) >= count, self.hosts.logs)

    def run(self, *words: str, status: int = 0) -> str:
        done = run(*words, "-c", self.hosts.by_name[self.hosts.names[-1]].conf)
        assert done.returncode == status, (done.stdout, done.stderr, self.journal())
        return done.stdout + done.stderr

    def update(self, *options: str, status: int = 0) -> str:
        return self.run(*UPDATE, "0", *options, status=status)

    @contextmanager
    def running(self, *words: str) -> Iterator[subprocess.Popen[str]]:
        """Run a command in the background, and kill it at the end of the block."""
        with start(*words, "-c", self.hosts.by_name[self.hosts.names[-1]].conf) as command:
            try:
                yield command
            finally:
                command.kill()

    def reboot(self, name: str) -> None:
        self.hosts.kill_host(name)
        self.hosts.by_name[name].start()
        self.hosts.wait_operation()
        self.hosts.wait_consistent()

    def record(self) -> Any:
        return self.hosts.by_name[self.hosts.names[-1]].rpc().supvisors.get_deployment()

    def states_with_cause(self, cause: str) -> dict[str, list[str]]:
        """Return, by program, the states of the stored events that have this cause."""
        states: dict[str, list[str]] = {}

        def collect(event: Any) -> None:
            if event.facts is not None and event.facts.cause == cause:
                states.setdefault(event.body.name, []).append(event.body.state.name)

        query = EventQuery(
            host="127.0.0.1",
            port=self.hosts.by_name[self.hosts.names[-1]].event_port,
            curve=None,
            headers=("event",),
            since=timedelta(hours=1),
            cursor_file=None,
            application=None,
            process=None,
            address=None,
            follow=False,
            count=None,
            seconds=TIMEOUT_S,
        )
        show_events(query, collect)
        return states

    def wait_result(self, state: str) -> None:
        wait_for(lambda: self.record()["has_ended"], lambda: str(self.record()))
        assert self.record()["state"] == state, self.record()

    def wait_step(self, host: str, state: str) -> None:
        def states() -> dict[str, str]:
            return {each["address_name"]: each["state"] for each in self.record()["hosts"]}

        wait_for(lambda: states()[host] == state, lambda: str(self.record()))

    def wait_unrestored(self, *names: str) -> None:
        """Wait until there is one warning about a failed update, which names these hosts."""

        def is_warned() -> bool:
            found = self.hosts.warnings_with(self.hosts.names[-1], "update_failed")
            if not names:
                return not found
            return len(found) == 1 and f"files on {', '.join(names)} may" in found[0]

        wait_for(is_warned, self.hosts.logs)

    def wait_warnings(self, code: str, count: int) -> None:
        last = self.hosts.names[-1]
        wait_for(lambda: len(self.hosts.warnings_with(last, code)) == count, self.hosts.logs)


def section(name: str, version: str) -> str:
    command = f"sh %(here)s/../program %(here)s {version}"
    return f"[program:{name}]\ncommand = {command}\nstartsecs = 0\n"


@contextmanager
def open_shop(
    directory: Path, programs: str, failover: str = "together", web: str = "", count: int = 3
) -> Iterator[Shop]:
    (directory / "program").write_text(PROGRAM)
    names = ("alpha", "beta", "gamma")[:count]
    with managed(directory, RULES.format(failover=failover, web=web), names=names) as hosts:
        shop = Shop(hosts, directory)
        shop.write(workers=1, other="", **dict.fromkeys(programs.split(), "v1"))
        hosts.start()
        shop.run("start", "shop")
        shop.wait_starts(len(programs.split()) + (count - 1 if web == EACH else 0))
        yield shop


def test_only_changed_programs_restart_and_the_standbys_come_last(tmp_path: Path) -> None:
    with open_shop(tmp_path, "db migrate web worker") as shop:
        shop.run("move", "shop", "gamma")
        shop.wait("start worker0 v1 gamma")
        shop.write(web="v2", workers=2)
        output = shop.update()
        assert "gamma:\n  changed: shop\n  restarts: shop:web\n  new: shop:worker1\n" in output
        assert "alpha, beta:\n  changed: shop\n  new: shop:worker1\n" in output
        assert output.index("gamma: updated") < output.index("alpha: updated")
        shop.wait_starts(2)
        started = {"start web v2 gamma", "start worker1 v1 gamma"}
        assert set(shop.journal()) == {"end web v1 gamma", *started}
        assert shop.hosts.by_name["gamma"].rpc().supervisor.reloadConfig() == [[[], [], []]]
        shop.hosts.wait_consistent()


def test_the_order_holds_in_an_update_and_in_a_shutdown(tmp_path: Path) -> None:
    with open_shop(tmp_path, "db migrate web worker", count=1) as shop:
        stops = [f"{e} {name}" for name in ("worker0", "web", "db") for e in ("stopping", "end")]
        shop.write(db="v2", migrate="v2", web="v2", worker="v2")
        shop.update()
        shop.wait_starts(4)
        events = [line.rsplit(" ", 2)[0] for line in shop.journal("start", "stopping", "end")]
        assert events[:6] == stops
        assert events.index("end migrate") < events.index("start web")
        shop.write()
        shop.hosts.by_name["alpha"].stop()
        assert shop.journal("stopping", "end") == [f"{each} v2 alpha" for each in stops]


@pytest.mark.timers({"plugin.control.stop_order.ORDERED_SHUTDOWN_MAX_S": 3})
def test_a_busy_worker_delays_only_its_own_replacement_in_a_shutdown(tmp_path: Path) -> None:
    with open_shop(tmp_path, "db migrate web worker") as shop:
        shop.write()
        (tmp_path / "worker0.busy").touch()
        shop.hosts.signal_supervisord("alpha", signal.SIGTERM)
        shop.wait("start web v1 beta")
        assert shop.starts() == [f"start {name} v1 beta" for name in ("db", "migrate", "web")]
        assert "end worker0 v1 alpha" not in shop.journal()

        (tmp_path / "worker0.busy").unlink()
        shop.wait("start worker0 v1 beta")
        assert shop.journal()[-2:] == ["end worker0 v1 alpha", "start worker0 v1 beta"]


def test_init_jobs_run_only_if_they_have_changed_or_failed(tmp_path: Path) -> None:
    with open_shop(tmp_path, "db migrate web", count=1) as shop:
        shop.write(web="v2")
        shop.update()
        assert shop.journal("start") == ["start web v2 alpha"]
        shop.write(migrate="v3", web="stuck")
        assert "  | connecting" in shop.update("--timeout", "4", status=1)
        versions = ("migrate v3", "web stuck", "web v2")
        assert shop.journal("start") == [f"start {each} alpha" for each in versions]
        shop.write(migrate="broken", web="v4")
        shop.update("--no-revert", status=1)
        shop.wait("start migrate broken alpha", 8)
        assert set(shop.journal("start")) == {"start migrate broken alpha"}


def test_a_bad_release_is_reverted_in_place_or_kept_there(tmp_path: Path) -> None:
    with open_shop(tmp_path, "db web worker") as shop:
        shop.run("stop", "shop:worker0")
        shop.write(web="broken", worker="v2")
        assert_mentions(shop.update(status=1), "ImportError: payments", "alpha: reverted")
        assert shop.starts() == ["start web broken alpha", "start web v1 alpha"]
        shop.wait_unrestored("alpha", "beta", "gamma")
        shop.write(web="v1", worker="v1")
        shop.wait_unrestored()

        shop.write(web="broken")
        shop.update("--no-revert", status=1)
        wait_for(lambda: len(shop.journal("start")) >= 8)
        assert set(shop.journal()) == {"end web v1 alpha", "start web broken alpha"}
        shop.write(web="v3")
        shop.update()
        assert set(shop.journal()) - {"start web broken alpha"} == {"start web v3 alpha"}


def test_status_history_and_events_show_an_update_and_its_reversal(tmp_path: Path) -> None:
    def updates(host: str) -> list[tuple[str, bool]]:
        entries = shop.hosts.by_name[host].rpc().supvisors.get_history(600)
        return [(each["what"], each["failure"]) for each in entries if each["kind"] == "update"]

    with open_shop(tmp_path, "db web worker") as shop:
        shop.write(web="v2", worker="v2")
        with shop.running(*UPDATE, "600"):
            shop.wait("start web v2 alpha")
            shop.wait_step("alpha", "testing")
        progress = "update 1 of shop is running: 0 of 3 hosts updated, alpha is waiting for shop"
        assert_mentions(shop.run("status"), "is in progress", progress)

        (tmp_path / "web.v2.alpha").touch()
        shop.wait_result("reverted")
        result = shop.record()["summary"]
        _first_line, details = shop.run("status").split("\n", 1)  # it repeats the worst problem
        assert details.count(result) == 1
        assert "restarted after shop:web" not in shop.run("history", "--verbose")

        assert shop.states_with_cause("revert") == {
            "web": ["STOPPED", "STARTING", "RUNNING"],
            "worker0": ["STOPPING", "STOPPED", "STARTING", "RUNNING"],
        }

        # The result stays without its warning, and a new master does not repeat the history.
        shop.write(web="v1", worker="v1")
        shop.wait_unrestored()
        assert shop.run("status").count(result) == 1
        shop.hosts.by_name["alpha"].ctl("restart", "supvisors")
        shop.hosts.wait_operation()
        shop.hosts.wait_consistent()
        expected = [("Update 1 of shop began", False), (f"U{result[1:]}", True)]
        assert [updates(host) for host in shop.hosts.names] == [expected] * 3


@pytest.mark.parametrize("loaded_by", ["reboot in the trial", "reboot", "reload", "update"])
def test_a_standby_that_has_loaded_a_reverted_release_warns_until_it_is_updated(
    tmp_path: Path, loaded_by: str
) -> None:
    with open_shop(tmp_path, "web") as shop:
        shop.write(web="v2")
        with shop.running(*UPDATE, "600") as command:
            shop.wait("start web v2 alpha")
            if loaded_by == "reboot in the trial":
                shop.reboot("beta")
            (tmp_path / "web.v2.alpha").touch()
            assert command.wait(TIMEOUT_S) == 1
        if loaded_by == "reboot":
            shop.reboot("beta")
        elif loaded_by in ("reload", "update"):
            shop.wait_unrestored("alpha", "beta", "gamma")
            shop.hosts.by_name["beta"].ctl(loaded_by)
        shop.wait_warnings("host_outdated", 1)
        shop.hosts.wait_operation()

        shop.write(web="v1")
        shop.wait_unrestored("beta")
        (warning,) = shop.hosts.warnings_with("gamma", "host_outdated")
        assert_mentions(warning, "beta", "shop", "supvisors cluster update")
        shop.hosts.wait_consistent()
        shop.update()
        shop.wait_warnings("host_outdated", 0)
        shop.wait_unrestored()
        shop.run("move", "shop", "beta")
        assert shop.starts() == ["start web v1 beta"]


def test_a_failed_release_that_a_reboot_has_loaded_is_tested_again(tmp_path: Path) -> None:
    with open_shop(tmp_path, "web", count=1) as shop:
        shop.write(web="v2")
        (tmp_path / "web.v2.alpha").touch()
        shop.run(*UPDATE, "600", status=1)
        shop.hosts.by_name["alpha"].stop()
        shop.hosts.by_name["alpha"].start()
        shop.wait_warnings("host_outdated", 1)
        assert "shop:web" in shop.run(*UPDATE, "600", status=1)

        (tmp_path / "web.v2.alpha").unlink()
        shop.run("restart", "shop")
        assert "update 3 of shop succeeded" in shop.update()
        shop.wait_warnings("host_outdated", 0)
        shop.wait_unrestored()


def test_an_update_of_the_restored_files_ends_several_failed_ones(tmp_path: Path) -> None:
    with open_shop(tmp_path, "web", count=1) as shop:
        shop.write(web="broken", other=section("extra", "v1"))
        shop.update(status=1)
        shop.write(web="broken")
        shop.update(status=1)
        shop.write(web="v1")
        shop.update()
        shop.wait_unrestored()


def block_reader(fifo: Path) -> BinaryIO:
    """Wait for a reader of a FIFO, and remove it. The reader hangs until the result is closed."""

    def connect() -> int:
        with suppress(OSError):
            return os.open(fifo, os.O_WRONLY | os.O_NONBLOCK)
        return 0

    descriptor = wait_for(connect, "a comparison with the files")
    fifo.unlink()
    return os.fdopen(descriptor, "wb")


def test_a_comparison_that_began_before_a_revert_does_not_end_its_warning(tmp_path: Path) -> None:
    include = f"[include]\nfiles = {tmp_path}/*.remote"
    with open_shop(tmp_path, "web", count=1) as shop:
        shop.write(web="broken")
        shop.update(status=1)
        fifo = tmp_path / "hung.remote"
        os.mkfifo(fifo)
        shop.write(web="v1", other=include)
        with block_reader(fifo):
            shop.write(web="broken", other=include)
            shop.update(status=1)
            os.mkfifo(fifo)
        with block_reader(fifo) as writer:
            shop.wait_warnings("update_failed", 1)

            # `LiveHost.stop` would wait until the reader has timed out, because it never executes.
            shop.hosts.signal_supervisord("alpha", signal.SIGTERM)
            shop.hosts.by_name["alpha"].wait_ended()
            with pytest.raises(BrokenPipeError):  # the reader does not outlive supervisord
                os.write(writer.fileno(), b"\n")


@contextmanager
def hung_comparison(directory: Path, count: int) -> Iterator[tuple[Shop, BinaryIO]]:
    """Revert a release, stop the shop, and then let an included file hang on alpha."""
    with open_shop(directory, "web", count=count) as shop:
        shop.write(web="broken", other="[include]\nfiles = %(here)s/*.remote")
        shop.update(status=1)
        shop.run("stop", "shop")
        os.mkfifo(directory / "alpha/hung.remote")
        with block_reader(directory / "alpha/hung.remote") as writer:
            yield shop, writer


def test_a_hung_comparison_does_not_block_supervisord(tmp_path: Path) -> None:
    with hung_comparison(tmp_path, 1) as (shop, writer):
        shop.write(web="v1")
        shop.run("start", "shop")
        shop.wait("start web v1 alpha")
        shop.wait_warnings("update_failed", 1)
        writer.close()
        shop.wait_warnings("update_failed", 0)


def test_a_hung_comparison_does_not_keep_a_start_on_a_stalled_host(tmp_path: Path) -> None:
    with hung_comparison(tmp_path, 3) as (shop, writer):
        shop.hosts.signal_supervisord("alpha", signal.SIGSTOP)
        with shop.running("start", "shop"):
            wait_for(lambda: not shop.starts()[-1].endswith("alpha"), shop.hosts.logs)
        os.write(writer.fileno(), b"\n")  # fails if the start had to wait for the reader's timeout


def test_a_hung_comparison_does_not_keep_the_warning_after_a_reread(tmp_path: Path) -> None:
    with hung_comparison(tmp_path, 1) as (shop, _):
        shop.write(web="v1")
        shop.hosts.by_name["alpha"].ctl("reread")
        wait_for(
            lambda: not shop.hosts.warnings_with("alpha", "update_failed"),
            timeout_s=file_comparison.TIMEOUT_S / 2,
        )


def test_a_hung_comparison_is_not_mistaken_for_its_killed_supervisord(tmp_path: Path) -> None:
    with hung_comparison(tmp_path, 1) as (shop, _):
        alpha = shop.hosts.by_name["alpha"]
        alpha.kill()
        assert running_with(str(alpha.conf), {os.getuid()}) == []
        shop.write(web="v1")
        alpha.start()


def test_a_reversal_needs_no_command_and_does_not_wait_for_a_busy_worker(tmp_path: Path) -> None:
    with open_shop(tmp_path, "db web worker", count=1) as shop:
        shop.write(web="v2", worker="v2")
        with shop.running(*UPDATE, "600"):
            shop.wait("start worker0 v2 alpha")
        (tmp_path / "worker0.busy").touch()
        (tmp_path / "web.v2.alpha").touch()
        shop.wait("start web v1 alpha")
        (tmp_path / "worker0.busy").unlink()
        shop.wait("start worker0 v1 alpha")


def test_the_repair_of_a_failing_program_does_not_wait_for_a_busy_worker(tmp_path: Path) -> None:
    with open_shop(tmp_path, "db web worker", count=1) as shop:
        shop.write(web="stuck")
        shop.update("--no-revert", "--timeout", "4", status=1)
        (tmp_path / "worker0.busy").touch()

        shop.write(web="v2", worker="v2")
        with shop.running(*UPDATE, "0"):
            try:
                shop.wait("start web v2 alpha")
                shop.wait("stopping worker0 v1 alpha")
                assert shop.journal() == ["end web stuck alpha", "start web v2 alpha"]
            finally:
                (tmp_path / "worker0.busy").unlink()

            shop.wait("start worker0 v2 alpha")
            shop.wait_result("succeeded")


def test_an_update_is_reverted_after_its_host_has_died_in_a_stop(tmp_path: Path) -> None:
    with open_shop(tmp_path, "db web worker") as shop:
        shop.write(web="v2", worker="v2")
        (tmp_path / "web.busy").touch()
        with shop.running(*UPDATE, "0"):
            shop.wait("stopping web v1 alpha")
            shop.hosts.kill_host("alpha")
        (tmp_path / "web.busy").unlink()

        shop.wait_result("reverted")
        shop.wait("start worker0 v1 beta")
        assert [each for each in shop.starts() if " v2 " in each] == []
        assert_mentions(shop.record()["summary"], "failed on alpha", "the host was lost")


@pytest.mark.timers({"supervision.runs.tracker.MASTER_WAIT_S": 3})
def test_a_host_without_a_master_reverts_and_starts_the_previous_release(tmp_path: Path) -> None:
    # By default, a host that has lost both others suspends its programs.
    with open_shop(tmp_path, "web", web="<self_fence>0</self_fence>") as shop:
        shop.write(web="v2")
        with shop.running(*UPDATE, "600"):
            shop.wait("start web v2 alpha")
        shop.hosts.kill_host("beta")
        shop.hosts.kill_host("gamma")
        wait_for(lambda: not shop.hosts.status("alpha")["master"], shop.hosts.logs)

        (tmp_path / "web.v2.alpha").touch()
        shop.wait("start web v1 alpha")

        shop.hosts.by_name["gamma"].start()
        shop.wait_result("reverted")
        assert shop.journal("start").count("start web v1 alpha") == 1


def test_a_second_command_attaches_is_rejected_or_cancels(tmp_path: Path) -> None:
    with open_shop(tmp_path, "web", count=2) as shop:
        shop.write(web="v2")
        with shop.running(*UPDATE, "600") as command:
            shop.wait("start web v2 alpha")
            shop.wait_step("alpha", "testing")
            command.send_signal(signal.SIGINT)
            assert "update 1 goes on without this command" in command.communicate()[1]

        with shop.running("cluster", "update") as attached:
            assert attached.stdout is not None
            assert "update 1 is already running" in attached.stdout.readline()

            shop.write(web="v3")
            assert_mentions(shop.update(status=1), "update 1 is running with other", "--cancel")
            assert "was cancelled" in shop.run("cluster", "update", "--cancel")
            assert attached.wait(TIMEOUT_S) == 1

        assert shop.starts() == ["start web v1 alpha"]
        assert "no update is running" in shop.run("cluster", "update", "--cancel", status=1)


def test_corrected_files_replace_a_waiting_update_and_revert_to_the_last_good_release(
    tmp_path: Path,
) -> None:
    with open_shop(tmp_path, "web", count=2) as shop:
        shop.write(web="stuck")
        with shop.running(*UPDATE, "0") as first:
            shop.wait("start web stuck alpha")
            shop.write(web="broken")
            output = shop.update("--timeout", "30", status=1)  # less than the check's `within`
            assert_mentions(output, "replaces update 1", "ImportError", "alpha: reverted")
            assert "replaced by update 2" in first.communicate()[1]
        assert shop.starts() == ["start web broken alpha", "start web v1 alpha"]


def test_files_that_change_before_their_host_loads_them_fail_the_update(tmp_path: Path) -> None:
    with open_shop(tmp_path, "web", count=2) as shop:
        shop.write(web="v2")
        (tmp_path / "web.busy").touch()
        with shop.running(*UPDATE, "0") as command:
            shop.wait("stopping web v1 alpha")
            shop.write(web="v3")
            (tmp_path / "web.busy").unlink()
            assert "on beta (its files have changed since" in command.communicate()[1]
        assert shop.starts() == ["start web v2 alpha", "start web v1 alpha"]


def test_a_timeout_during_a_stop_ends_only_the_command(tmp_path: Path) -> None:
    with open_shop(tmp_path, "worker", count=1) as shop:
        shop.write(worker="v2")
        (tmp_path / "worker0.busy").touch()
        assert_mentions(shop.update("--timeout", "1", status=1), "shop:worker0 to stop", "--cancel")
        shop.wait_warnings("update_overdue", 1)

        (tmp_path / "worker0.busy").unlink()
        shop.wait("start worker0 v2 alpha")
        shop.wait_warnings("update_overdue", 0)


def test_only_a_deterioration_reverts_a_release(tmp_path: Path) -> None:
    def others(version: str) -> str:
        recycling = f"[program:recycling]\ncommand = sh -c 'sleep 0.5' {version}\n"
        idle = f"[program:idle]\ncommand = false {version}\nautostart = false\n"
        broken = f"[program:dashboard]\ncommand = false {version}\nstartretries = 0\n"
        return f"{recycling}startsecs = 0\nautorestart = true\n{idle}{broken}"

    with open_shop(tmp_path, "web", count=1) as shop:
        shop.write(other=others("v1"))
        shop.hosts.by_name["alpha"].ctl("update")
        shop.hosts.by_name["alpha"].wait_state("dashboard", "FATAL")

        shop.write(web="v2", other=others("v2"))
        output = shop.run(*UPDATE, "2", status=1)
        assert_mentions(output, "succeeded, but dashboard:dashboard did not work before")
        assert "not tested, because no updated host runs them: idle:idle" in output
        assert shop.starts() == ["start web v2 alpha"]

        # A release that changes nothing else is a repair, which must work.
        shop.write(other=others("v2").replace("v2\nstartretries", "v3\nstartretries"))
        assert "alpha: reverted" in shop.update(status=1)


def test_a_program_that_is_between_two_crashes_does_not_revert_a_release(tmp_path: Path) -> None:
    def dashboard(command: str) -> str:
        options = "failover = spread\nautorestart = true\nstartretries = 0\n"
        return f"[program:dashboard]\ncommand = {command}\n{options}"

    def is_running_after_a_crash() -> bool:
        if len(starts.read_text().splitlines()) < 2:
            return False
        return bool(alpha.rpc().supervisor.getProcessInfo("dashboard")["statename"] == "RUNNING")

    starts = tmp_path / "dashboard.starts"
    starts.touch()
    with open_shop(tmp_path, "web", count=1) as shop:
        alpha = shop.hosts.by_name["alpha"]
        shop.write(other=dashboard(f"sh -c 'echo >> {starts}; sleep 10; exit 1'"))
        alpha.ctl("update")
        wait_for(is_running_after_a_crash, shop.hosts.logs)

        shop.write(web="v2", other=dashboard("false"))
        output = shop.run(*UPDATE, "2", status=1)
        assert_mentions(output, "succeeded, but dashboard:dashboard did not work before")
        assert shop.starts() == ["start web v2 alpha"]


def test_a_late_failure_reverts_all_replicas_and_a_removed_program(tmp_path: Path) -> None:
    with open_shop(tmp_path, "web worker", "spread", EACH) as shop:
        shop.run("move", "shop:worker0", "alpha")
        shop.wait("start worker0 v1 alpha")
        shop.write(web="v2", worker="")
        (tmp_path / "web.v2.beta").touch()
        shop.run(*UPDATE, "4", status=1)
        shop.wait_starts(5)
        starts = shop.starts()
        assert starts[:2] == ["start web v2 alpha", "start web v2 beta"]
        # The worker may return on a host that was not updated, while the replicas are reverted.
        reverted = [each for each in starts[2:] if not each.startswith("start worker0 v1 ")]
        assert reverted == ["start web v1 beta", "start web v1 alpha"]
        assert len(starts) == 5


def test_a_rolling_restart_ends_at_a_crash_within_the_healthy_time(tmp_path: Path) -> None:
    with open_shop(tmp_path, "web", "spread", EACH, count=2) as shop:
        shop.write()
        shop.run("restart", "shop", "--rolling", "1", "--healthy-time", "1")
        assert shop.journal("start") == ["start web v1 alpha", "start web v1 beta"]
        shop.write()
        with shop.running("restart", "shop", "--rolling", "1", "--healthy-time", "600") as command:
            shop.wait("start web v1 alpha")
            rpc = shop.hosts.by_name["alpha"].rpc().supvisors
            wait_for(lambda: rpc.why("shop:web")["slots"][0]["state"] == "ready")
            (tmp_path / "web.v1.alpha").touch()
            assert command.wait(120) == 1
        assert shop.journal("stopping") == ["stopping web v1 alpha"]


def test_a_return_to_one_instance_announces_the_stop_of_the_added_replicas(tmp_path: Path) -> None:
    rules = tmp_path / "new.xml"
    with open_shop(tmp_path, "web", "spread", count=2) as shop:
        rules.write_text(RULES.format(failover="spread", web=EACH))
        shop.run("rules", "apply", str(rules), "--yes")
        shop.wait("start web v1 beta")
        wait_copies(shop.hosts, "shop:web", ["alpha", "beta"])
        shop.hosts.wait_consistent()
        rules.write_text(RULES.format(failover="spread", web=""))
        assert_mentions(shop.run("rules", "apply", str(rules), "--yes"), "shop:web", "may stop")
        shop.wait("end web v1 beta")
        assert shop.journal("stopping") == ["stopping web v1 beta"]


def test_unmanaged_programs_keep_running_or_stay_stopped(tmp_path: Path) -> None:
    def plain(version: str) -> str:
        return section("off", version) + section("manual", version) + "autostart = false"

    with open_shop(tmp_path, "web", count=1) as shop:
        shop.write(other=plain("v1"))
        shop.update()
        shop.hosts.by_name["alpha"].ctl("stop", "off")
        shop.hosts.by_name["alpha"].ctl("start", "manual")
        shop.wait("start manual v1 alpha")
        shop.write(other=plain("broken"))
        assert "restarts: manual:manual\n" in shop.run(*UPDATE, "2", status=1)
        shop.wait_starts(2)
        assert shop.starts() == ["start manual broken alpha", "start manual v1 alpha"]
        shop.write(other=section("manual", "broken"))
        assert "removed: off\n" in shop.run(*UPDATE, "2", status=1)
        shop.wait_starts(2)
        assert shop.starts() == ["start manual broken alpha", "start manual v1 alpha"]


def test_a_server_that_exits_with_0_is_reverted(tmp_path: Path) -> None:
    server = "[program:plain]\ncommand = sleep {}\n"
    with open_shop(tmp_path, "web", count=1) as shop:
        shop.write(other=server.format(1000))
        shop.run(*UPDATE, "2")
        shop.write(other=server.format(2))
        assert_mentions(shop.run(*UPDATE, "9", status=1), "plain has exited", "alpha: reverted")


def test_a_rolling_restart_ends_at_a_copy_that_exits_with_0(tmp_path: Path) -> None:
    with open_shop(tmp_path, "db", count=2) as shop:
        shop.write(other=section("plain", "v1"))
        shop.update()
        shop.wait_starts(2)
        shop.write()
        (tmp_path / "release").write_text("sleep 0.3")
        (tmp_path / "release").replace(tmp_path / "program")
        assert "exited after" in shop.run("restart", "plain", "--rolling", "1", status=1)
        assert shop.journal() == ["end plain v1 alpha"]


def test_supervisorctl_update_ends_the_trial_of_its_group(tmp_path: Path) -> None:
    with open_shop(tmp_path, "web", count=1) as shop:
        shop.write(web="v2")
        with shop.running(*UPDATE, "600"):
            shop.wait("start web v2 alpha")
        shop.write(web="v3")
        shop.hosts.by_name["alpha"].ctl("update")
        shop.wait("start web v3 alpha")
        wait_for(lambda: shop.record()["has_ended"], lambda: str(shop.record()))
        shop.update("--timeout", "10")
        assert shop.starts() == ["start web v3 alpha"]


def test_an_update_stops_no_program_whose_requirement_is_down(tmp_path: Path) -> None:
    with open_shop(tmp_path, "db web", web="<requires>:db</requires>", count=1) as shop:
        shop.run("stop", "shop:db")
        shop.write(web="v2")
        assert_mentions(shop.update("--timeout", "2", status=1), "nothing was updated", "shop:db")
        assert shop.journal() == []


def test_the_output_of_repeated_failed_starts_is_shown_once(tmp_path: Path) -> None:
    with open_shop(tmp_path, "web", count=1) as shop:
        plain = section("plain", "broken").replace("startsecs = 0", "startsecs = 9")
        shop.write(other=f"{plain}startretries = 1")
        assert shop.update(status=1).count("ImportError: payments") == 1
        assert shop.journal() == ["start plain broken alpha"] * 2


def test_the_default_timeout_allows_for_the_longest_within(tmp_path: Path) -> None:
    in_xml = '<liveness exec="true" within="400"/>'
    command = "[supvisors_check:true]\ncommand = true\n"
    with open_shop(tmp_path, "db web", web=in_xml, count=1) as shop:
        shop.write(db="2", other=command)
        shop.update()
        assert shop.record()["timeout"] == 300

        shop.write(web="2", other=command)
        shop.update()
        assert shop.record()["timeout"] == 800

        shop.write(other=f"{command}{section('cache', '1')}readiness = log=listening within=900")
        shop.update()
        assert shop.record()["timeout"] == 1800


def test_a_new_application_starts_on_its_preferred_host(tmp_path: Path) -> None:
    with open_shop(tmp_path, "db") as shop:
        other = ""
        for first, *rest in ("gamma", "alpha", "beta"), ("beta", "gamma", "alpha"):
            other += section(f"on_{first}", "v1")
            other += f"failover = together\naddresses = {', '.join([first, *rest])}\n"
            shop.write(other=other)
            shop.update()
            shop.wait_starts(1)
            assert shop.starts() == [f"start on_{first} v1 {first}"]


def service(name: str, version: str, *options: str) -> str:
    """Return a section for a group of its own, which becomes ready once it has logged its start."""
    lines = ("failover = together", "readiness = log=listening", *options, "")
    return section(name, version) + "\n".join(lines)


def test_a_renamed_program_stops_first_and_a_new_client_follows_its_store(tmp_path: Path) -> None:
    with open_shop(tmp_path, "web") as shop:
        shop.write(other=service("old", "v1"))
        shop.update()
        shop.run("move", "old", "gamma")

        shop.write(web="v2", other=service("store", "v1"))
        shop.update()
        assert shop.journal()[:2] == ["end old v1 gamma", "start store v1 gamma"]

        client = service("client", "v1", "requires = store")
        shop.write(web="v3", other=service("store", "v2") + client)
        shop.update()
        assert shop.starts()[0] == "start store v2 gamma"


def test_the_removal_of_a_store_is_reverted_if_it_takes_a_client_down(tmp_path: Path) -> None:
    client = service("client", "v1", "requires = store", "autorestart = true")
    with open_shop(tmp_path, "web", count=1) as shop:
        shop.write(other=service("store", "v1") + client)
        shop.update()
        client_pid = shop.hosts.by_name["alpha"].info("client")["pid"]

        # The stop of web holds the update until the client has crashed.
        (tmp_path / "web.busy").touch()
        shop.write(web="v2", other=client)
        with shop.running(*UPDATE, "0", "--timeout", "15"):
            shop.wait("stopping web v1 alpha")
            os.kill(client_pid, signal.SIGKILL)
            (tmp_path / "web.busy").unlink()
            shop.wait_result("reverted")

        assert_mentions(shop.record()["reason"], "client:client", "requires")
        shop.wait("start client v1 alpha")
        assert shop.starts().index("start store v1 alpha") < shop.starts().index(
            "start client v1 alpha"
        )


def test_a_mistyped_liveness_command_fails_with_and_without_a_restart(tmp_path: Path) -> None:
    def cache(version: str, command: str) -> str:
        check = f"[supvisors_check:alive]\ncommand = {command}\nallow_root = true\n"
        return check + service("cache", version, "liveness = exec=alive period=1")

    with open_shop(tmp_path, "db", count=1) as shop:
        shop.write(other=cache("v1", "/bin/true"))
        shop.update()
        for version in "v1", "v2":
            shop.write(other=cache(version, "/bin/ture"))
            assert_mentions(shop.update(status=1), "cache:cache", "cannot run", "was reverted")
            assert not shop.record()["hosts"][0]["detail"], "the previous check works again"


def test_preview_shows_changed_options_and_history_keeps_their_names_and_the_user(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def blog(release: int) -> str:
        (tmp_path / f"release{release}").mkdir()
        return (
            "[program:blog]\ncommand = sleep 1000\nfailover = together\nstartsecs = 0\n"
            f"directory = {tmp_path}/release{release}\nenvironment = KEY=secret{release}, SAME=1\n"
            f"stdout_logfile = {tmp_path}/%(program_name)s{release}.log\n"
        )

    monkeypatch.setenv("SUDO_USER", "alice")
    with open_shop(tmp_path, "web", count=2) as shop:
        shop.write(other=blog(1))
        assert "blog:blog (one copy in the cluster; standbys start nothing)" in shop.update()

        shop.write(other=blog(2))
        output = shop.update()
        assert_mentions(
            output,
            f"blog: directory {tmp_path}/release1 -> {tmp_path}/release2\n",
            "blog: environment KEY\n",
            "/%(program_name)s2.log\n",
        )

        history = shop.run("history")
        assert_mentions(history, "by alice", "changes directory, environment, stdout_logfile")
        assert "_deployment" not in history

        history += shop.run("history", "--verbose")
        assert "secret" not in output + history
        assert "release2" not in history + str(shop.record())
        assert not re.search(r"\b[0-9a-f]{12}\b", output + history), "a digest of the rules"

        shop.write(other=f"{blog(3)}liveness = http://localhost:1/?key=secret header=Key:secret\n")
        assert "secret" not in shop.update("--dry-run") + shop.update("--dry-run", "--json")


def test_failure_of_a_new_check_shows_no_output_from_before_the_update(tmp_path: Path) -> None:
    with open_shop(tmp_path, "web", count=1) as shop:
        plain = f"{section('plain', 'v1')}stdout_logfile = %(here)s/plain.log\n"
        shop.write(other=plain)
        shop.update()
        wait_for(lambda: "listening" in shop.run("tail", "plain"))

        shop.write(other=f"{plain}liveness = http://127.0.0.1:1/ period=1 timeout=1\n")
        output = shop.update(status=1)
        assert_mentions(output, "plain: liveness (none) -> / period=1", "alpha: reverted")
        assert "listening" not in output


def test_tail_and_why_accept_the_short_name_of_a_program_if_it_is_unique(tmp_path: Path) -> None:
    with open_shop(tmp_path, "web worker", count=1) as shop:
        wait_for(lambda: "listening" in shop.run("tail", "worker"))
        assert shop.run("tail", "web") == shop.run("tail", "shop:web")
        assert "shop:web" in shop.run("why", "web")
        assert "Did you mean 'shop:web'" in shop.run("stop", "web", status=1)

        shop.write(other=f"{section('site', 'v1')}process_name = web\n")
        shop.update()
        assert "name one of shop:web, site:web" in shop.run("why", "web", status=1)
