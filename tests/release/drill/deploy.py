"""Deploys good and broken releases, and reports their effect on a client: `make drill-deploy`."""

from __future__ import annotations

import shutil
import signal
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.release.drill.cluster import (
    CONF,
    PACKAGES,
    SHOP,
    form_cluster,
    install_shop,
    shop_conf,
    wait_until,
)
from tests.release.drill.observer import CLIENT, SERVICE_IP, status_of
from tests.release.drill.traffic import Traffic
from tests.support.debian.debian_root import debian_root
from tests.support.debian.hosts import Host, debian_hosts
from tests.support.runner.requirements import REQUIREMENTS, is_available
from tests.support.tree import ROOT

LOGS = ROOT / "build" / "drill-deploy"
RELEASES = SHOP.with_name("releases")
FILES = (SHOP / "shop.py", RELEASES / "wsgi.py", RELEASES / "nginx.conf")
#: Plain Supervisor ignores `floating_address`.
PLAIN_ADDRESS = f"[program:ip]\ncommand = supvisors-ip {SERVICE_IP}\n"
ROW = "{:<42} {:>8} {:>7} {:>8}"
SINGLE_PORT = 8000
PROXY_PORT = 80
#: The time of one restart varies with the machine's load, so the drill compares medians.
RESTARTS = 3
#: An update that begins at this second of a minute loses its host shortly before the job is due.
BEFORE_JOB_S = 51


class Drill:
    """The deployments. Each raises `AssertionError` if it misses its goal."""

    def __init__(self, hosts: Mapping[str, Host], reports: Path) -> None:
        self._hosts = hosts
        self._alpha = hosts["alpha"]
        self._reports = reports

    def run(self) -> None:
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda host: install_shop(host, FILES), self._hosts.values()))
        self._switch_code("0")
        print(ROW.format("DEPLOYMENT", "REQUESTS", "FAILED", "OUTAGE"), flush=True)
        plain_s = self.restart_under_plain_supervisor()

        form_cluster(self._alpha)
        for host in self._hosts.values():
            host.write(CONF, shop_conf(RELEASES / "additions.conf"))
        self._supvisors("cluster update --yes")
        first_minute = _minute(time.time()) + 1

        update_s = self.change_single_copy()
        self.reload_code()
        self.change_replicas()
        for host in self._hosts.values():
            self.break_single_copy(host)
        self.kill_command()
        self.kill_host(is_master=True)
        self.kill_host(is_master=False)
        self.check_job(first_minute)

        print(f"\nMedian outage of one copy: {update_s:.1f} s; plain Supervisor: {plain_s:.1f} s")
        assert update_s <= plain_s + 1, "an update takes over 1 s longer than a plain restart"

    def restart_under_plain_supervisor(self) -> float:
        """Return the median outage of a restart on a host that has not run `supvisors init`."""
        self._alpha.write(CONF, shop_conf(RELEASES / "additions.conf") + PLAIN_ADDRESS)
        self._alpha.run("supervisorctl update; supervisorctl stop replica")
        outages_s = []
        for _ in range(RESTARTS):
            with self._row("plain supervisorctl restart", SINGLE_PORT) as traffic:
                self._alpha.run("supervisorctl restart shop:web")
            outages_s.append(traffic.outage_s())
        self._alpha.run(f"supervisorctl stop shop:{{web,worker}}; rm {CONF}; supervisorctl update")
        return statistics.median(outages_s)

    def change_single_copy(self) -> float:
        """Return the median outage of an update of the single copy."""
        self._supvisors("move shop alpha")
        pids = _unchanged_pids(self._alpha)
        outages_s = []
        for number in range(1, RESTARTS + 1):
            self._define("web", str(number))
            with self._row("changed definition, one copy", SINGLE_PORT) as traffic:
                self._supvisors("cluster update --yes")
                traffic.expect(host={"alpha"}, definition={str(number)})
            outages_s.append(traffic.outage_s())
        assert _unchanged_pids(self._alpha) == pids, "an unchanged program was restarted"
        return statistics.median(outages_s)

    def reload_code(self) -> None:
        with self._row("ten code releases, graceful reload", SINGLE_PORT) as traffic:
            for number in range(1, 11):
                self._switch_code(str(number))
                self._supvisors("signal HUP shop:web")
                traffic.expect(code={str(number)})

                # On a slow machine, the backlogs would add up until the liveness check fails.
                traffic.wait_until_caught_up()
        assert not traffic.failed(), "requests failed during a graceful reload"

    def change_replicas(self) -> None:
        for definition, status in ("changed", 0), ("broken", 1), ("crashing", 1):
            self._define("replica", definition)
            with self._row(f"{definition} definition, three replicas", PROXY_PORT) as traffic:
                self._supvisors("cluster update --yes", status)
                traffic.expect(host=set(self._hosts), definition={"changed"})
            assert not traffic.failed(), "requests failed although there are replicas"
            affected = {each.host for each in traffic.responses if each.definition == "crashing"}
            assert len(affected) <= 1, f"the crashing release has spread to {sorted(affected)}"
        self._define("replica", "changed")

    def break_single_copy(self, host: Host) -> None:
        self._supvisors(f"move shop {host.name}")
        pids = _unchanged_pids(host)
        self._define("web", "broken")
        with self._row(f"broken definition, one copy on {host.name}", SINGLE_PORT) as traffic:
            output = self._supvisors("cluster update --yes", 1)
        served = {(each.host, each.definition) for each in traffic.responses}
        assert served == {(host.name, str(RESTARTS))}, f"the responses came from {served}"
        assert _unchanged_pids(host) == pids, "an unchanged program was restarted"
        assert "Worker failed to boot" in output, f"gunicorn's output is missing in:\n{output}"
        wait_until(lambda: "update_failed" in self._warnings(), "a warning about the revert")
        self._supvisors("status")
        self._define("web", str(RESTARTS))
        wait_until(lambda: "update_failed" not in self._warnings(), "the end of the warning")

    def kill_command(self) -> None:
        """Kill the command before its release crashes. The cluster must revert the release."""
        gamma = self._hosts["gamma"]
        self._define("web", "crashing")
        with self._row("crashing definition, command killed", SINGLE_PORT) as traffic:
            pid = self._begin_update(gamma, traffic, "crashing")
            gamma.run(f"kill -KILL {pid}")
            self._wait_for_result(gamma, "reverted")
            traffic.expect(definition={str(RESTARTS)})

        self._define("web", str(RESTARTS))
        self._check_one_release(*self._hosts.values())

    def kill_host(self, *, is_master: bool) -> None:
        """Cut the power of the master or of the shop's host, which also runs the command."""
        master = self._hosts[status_of(self._alpha)["master"]]
        active, standby = (host for host in self._hosts.values() if host is not master)
        victim, survivor = (master, active) if is_master else (active, master)
        role = "master" if is_master else "active"

        self._supvisors(f"move shop {active.name}")
        previous = active.run(
            f"sed -n '/program:web]/,/^$/ s/.*DEFINITION=\"\\(\\w*\\)\".*/\\1/p' {CONF}"
        )
        self._define("web", role)
        time.sleep((BEFORE_JOB_S - time.time()) % 60)
        with self._row(f"changed definition, {role} host killed", SINGLE_PORT) as traffic:
            self._begin_update(victim, traffic, role)
            victim.power_off()
            # The release may have ended its host, so it is not tried on another one.
            self._wait_for_result(standby, "succeeded" if is_master else "reverted")
            traffic.expect(definition={role if is_master else previous})
        if is_master:
            self._check_one_release(survivor, standby)

        victim.power_on()
        victim.wait_until_booted()
        if not is_master:
            wait_until(lambda: _has_all_hosts(standby), "the return of the host")
            self._supvisors("cluster update --yes")
        self._wait_until_healthy()
        self._check_one_release(*self._hosts.values())

    def check_job(self, first_minute: int) -> None:
        """Check that the job has run exactly once in each minute, whatever has happened."""
        end_minute = _minute(time.time())

        def minutes() -> list[int]:
            return [_minute(int(line)) for line in self._reports.read_text().split()]

        wait_until(lambda: max(minutes()) >= end_minute, "the latest run of the job")
        runs = [minute - first_minute for minute in minutes() if first_minute <= minute]
        assert runs == list(range(len(runs))), f"the job has run in the minutes {runs}"
        print(f"\nThe job has run once in each of {len(runs)} minutes.")

    def _begin_update(self, host: Host, traffic: Traffic, definition: str) -> str:
        """Return the PID of a command in the background, once its release is under test."""
        log = "/var/log/supervisor/interrupted-update.log"
        pid = host.run(f"setsid supvisors cluster update --yes >> {log} 2>&1 < /dev/null & echo $!")
        wait_until(
            lambda: traffic.responses[-1].definition == definition, "a response of the new release"
        )
        assert not _latest_update(host)["has_ended"], "the update has ended too early"
        return pid

    def _wait_for_result(self, host: Host, state: str) -> None:
        wait_until(
            lambda: _latest_update(host).get("has_ended"),
            lambda: f"the end of {_latest_update(host)}",
        )
        update = _latest_update(host)
        assert update["state"] == state, update["summary"]

    def _wait_until_healthy(self) -> None:
        def problems() -> list[object]:
            statuses = [status_of(host) for host in self._hosts.values()]
            return [
                each.get("warnings", "no response")
                for each in statuses
                if each.get("cluster_health") != "Healthy" or each["warnings"]
            ]

        wait_until(lambda: not problems(), lambda: f"a healthy cluster instead of {problems()}")

    def _check_one_release(self, *hosts: Host) -> None:
        """Check that these hosts have loaded their files, which are the same everywhere."""
        for host in hosts:
            output = host.run("supervisorctl reread")
            assert "No config updates" in output, f"{host.name} has another release: {output}"

    @contextmanager
    def _row(self, title: str, port: int) -> Iterator[Traffic]:
        traffic = Traffic()
        with traffic.running(self._alpha.net, port):
            yield traffic
        outage = f"{traffic.outage_s():.1f} s"
        print(ROW.format(title, traffic.sent, traffic.failed(), outage), flush=True)

    def _supvisors(self, arguments: str, expected_status: int = 0) -> str:
        """Run a command on gamma, which is usually a standby, and log its output."""
        status, output = self._hosts["gamma"].attempt(f"supvisors {arguments}")
        with (LOGS / "commands.log").open("a") as log:
            log.write(f"{time.strftime('%X')} $ supvisors {arguments}\n{output}\n")
        assert status == expected_status, f"'{arguments}' exited with {status}:\n{output}"
        return output

    def _warnings(self) -> set[str]:
        return {each["code"] for each in status_of(self._alpha)["warning_details"]}

    def _switch_code(self, release: str) -> None:
        for host in self._hosts.values():
            host.run(f"cd /srv/shop; install -Dt {release} wsgi.py; ln -sfn {release} current")

    def _define(self, program: str, definition: str) -> None:
        edit = rf'/program:{program}/,/^$/ s/DEFINITION="\w*"/DEFINITION="{definition}"/'
        for host in self._hosts.values():
            host.run(f"sed -i '{edit}' {CONF}")


def _minute(posix_s: float) -> int:
    return int(posix_s // 60)


def _latest_update(host: Host) -> dict[str, Any]:
    """Return the host's status of the latest update, or {} if it does not respond."""
    updates: list[dict[str, Any]] = status_of(host).get("deployments", [{}])
    return updates[-1]


def _has_all_hosts(host: Host) -> bool:
    return {each["statename"] for each in status_of(host).get("addresses", ())} == {"RUNNING"}


def _unchanged_pids(host: Host) -> str:
    return host.run("supervisorctl pid shop:{redis,worker,nginx,floating_address}")


def _run_and_save_logs(hosts: Mapping[str, Host], reports: Path) -> None:
    try:
        Drill(hosts, reports).run()
    except AssertionError as error:
        sys.exit(f"\nFAILED: {error}\nLogs are in {LOGS}.")
    finally:
        for name, host in hosts.items():
            shutil.copytree(host.written_files / "var/log/supervisor", LOGS / name)


def main() -> None:
    for name in "netns", "mmdebstrap":
        if not is_available(name):
            sys.exit(f"the drill needs {name}. Hint: {REQUIREMENTS[name].fix}")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # remove the hosts, as for Ctrl-C
    shutil.rmtree(LOGS, ignore_errors=True)
    LOGS.mkdir(parents=True)
    begin_s = time.monotonic()
    root = debian_root("drill", PACKAGES)
    names = ("alpha", "beta", "gamma")
    with tempfile.TemporaryDirectory() as directory:
        shared = Path(directory, "shared")
        shared.mkdir()
        shared.chmod(0o777)  # the job runs as www-data
        with debian_hosts(Path(directory), names, root=root, guests=[CLIENT]) as hosts:
            _run_and_save_logs(hosts, shared / "reports")
    print(f"PASSED ({(time.monotonic() - begin_s) / 60:.1f} minutes). Logs are in {LOGS}.")


if __name__ == "__main__":
    main()
