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

from tests.release.drill.cluster import PACKAGES, SHOP, install_shop, wait_until
from tests.release.drill.observer import CLIENT, status_of
from tests.release.drill.traffic import Traffic
from tests.support.debian.debian_root import debian_root
from tests.support.debian.hosts import Host, debian_hosts
from tests.support.runner.requirements import REQUIREMENTS, is_available
from tests.support.tree import ROOT

LOGS = ROOT / "build" / "drill-deploy"
FILES = (SHOP / "shop.py", *SHOP.with_name("releases").glob("*.*"))
ROW = "{:<42} {:>8} {:>7} {:>8}"
SINGLE_PORT = 8000
PROXY_PORT = 80
#: The time of one restart varies with the machine's load, so the drill compares medians.
RESTARTS = 3


class Drill:
    """The deployments. Each raises `AssertionError` if it misses its goal."""

    def __init__(self, hosts: Mapping[str, Host]) -> None:
        self._hosts = hosts
        self._alpha = hosts["alpha"]

    def run(self) -> None:
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda host: install_shop(host, FILES), self._hosts.values()))
        for host in self._hosts.values():
            host.run("cp /srv/shop/supervisor.conf /etc/supervisor/conf.d/shop.conf")
        self._switch_code("0")
        print(ROW.format("DEPLOYMENT", "REQUESTS", "FAILED", "OUTAGE"), flush=True)
        plain_s = self.restart_under_plain_supervisor()
        self._form_cluster()
        update_s = self.change_single_copy()
        self.reload_code()
        self.change_replicas()
        for host in self._hosts.values():
            self.break_single_copy(host)
        print(f"\nMedian outage of one copy: {update_s:.1f} s; plain Supervisor: {plain_s:.1f} s")
        assert update_s <= plain_s + 1, "an update takes over 1 s longer than a plain restart"

    def restart_under_plain_supervisor(self) -> float:
        """Return the median outage of a restart on a host that has not run `supvisors init`."""
        self._alpha.run("supervisorctl update; supervisorctl start shop:{ip,redis,celery,gunicorn}")
        outages_s = []
        for _ in range(RESTARTS):
            with self._row("plain supervisorctl restart", SINGLE_PORT) as traffic:
                self._alpha.run("supervisorctl restart shop:gunicorn")
            outages_s.append(traffic.outage_s())
        self._alpha.run("supervisorctl stop shop:{gunicorn,celery,redis,ip}")
        return statistics.median(outages_s)

    def change_single_copy(self) -> float:
        """Return the median outage of an update of the single copy."""
        self._supvisors("move shop alpha")
        pids = _unchanged_pids(self._alpha)
        outages_s = []
        for number in range(1, RESTARTS + 1):
            self._define("gunicorn", str(number))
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
                self._supvisors("signal HUP shop:gunicorn")
                traffic.expect(code={str(number)})
        assert not traffic.failed(), "requests failed during a graceful reload"

    def change_replicas(self) -> None:
        for definition, status in ("changed", 0), ("broken", 1), ("crashing", 1):
            self._define("web", definition)
            with self._row(f"{definition} definition, three replicas", PROXY_PORT) as traffic:
                self._supvisors("cluster update --yes", status)
                traffic.expect(host=set(self._hosts), definition={"changed"})
            assert not traffic.failed(), "requests failed although there are replicas"
            affected = {each.host for each in traffic.responses if each.definition == "crashing"}
            assert len(affected) <= 1, f"the crashing release has spread to {sorted(affected)}"
        self._define("web", "changed")

    def break_single_copy(self, host: Host) -> None:
        self._supvisors(f"move shop {host.name}")
        pids = _unchanged_pids(host)
        self._define("gunicorn", "broken")
        with self._row(f"broken definition, one copy on {host.name}", SINGLE_PORT) as traffic:
            output = self._supvisors("cluster update --yes", 1)
        served = {(each.host, each.definition) for each in traffic.responses}
        assert served == {(host.name, str(RESTARTS))}, f"the responses came from {served}"
        assert _unchanged_pids(host) == pids, "an unchanged program was restarted"
        assert "Worker failed to boot" in output, f"gunicorn's output is missing in:\n{output}"
        wait_until(lambda: "update_failed" in self._warnings(), "a warning about the revert")
        self._supvisors("status")
        self._define("gunicorn", str(RESTARTS))
        wait_until(lambda: "update_failed" not in self._warnings(), "the end of the warning")

    @contextmanager
    def _row(self, title: str, port: int) -> Iterator[Traffic]:
        traffic = Traffic()
        with traffic.running(self._alpha.net, port):
            yield traffic
        outage = f"{traffic.outage_s():.1f} s"
        print(ROW.format(title, traffic.sent, traffic.failed(), outage), flush=True)

    def _form_cluster(self) -> None:
        alpha = self._alpha
        alpha.run("supvisors init --reload --yes")
        for name in "beta", "gamma":
            alpha.run(f"supvisors cluster invite | ssh {name} supvisors cluster join - --reload")
        self._supvisors("rules apply /srv/shop/rules.xml --yes")
        wait_until(lambda: status_of(alpha).get("cluster_health") == "Healthy", "a healthy cluster")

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
            host.run(f"sed -i '{edit}' /etc/supervisor/conf.d/shop.conf")


def _unchanged_pids(host: Host) -> str:
    return host.run("supervisorctl pid shop:{redis,celery,nginx,ip}")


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
    with (
        tempfile.TemporaryDirectory() as directory,
        debian_hosts(Path(directory), names, root=root, guests=[CLIENT]) as hosts,
    ):
        try:
            Drill(hosts).run()
        except AssertionError as error:
            sys.exit(f"\nFAILED: {error}\nLogs are in {LOGS}.")
        finally:
            for name, host in hosts.items():
                shutil.copytree(host.written_files / "var/log/supervisor", LOGS / name)
    print(f"PASSED ({(time.monotonic() - begin_s) / 60:.1f} minutes). Logs are in {LOGS}.")


if __name__ == "__main__":
    main()
