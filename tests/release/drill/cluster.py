"""Three Debian hosts that are set up as in the README, and run `examples/shop.conf`."""

from __future__ import annotations

import configparser
import io
import shutil
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from tests.release.drill.audit import Audit
from tests.release.drill.measures import STEADY_S
from tests.release.drill.observer import (
    CLIENT,
    GREEN,
    PANEL_LOG,
    PERIOD_S,
    PROGRAMS,
    Observer,
    panel_of,
    status_of,
)
from tests.release.drill.pager import Pager, open_alerts
from tests.support.debian.debian_root import debian_root
from tests.support.debian.hosts import Host, built_package, debian_hosts
from tests.support.live.harness import wait_for
from tests.support.tree import ROOT

SHOP = Path(__file__).with_name("shop")
EXAMPLES = (ROOT / "examples/alarm_panel.py", ROOT / "examples/auditor.py")
PACKAGES = ("gunicorn", "nginx", "python3-celery", "python3-redis", "redis-server", "supervisor")
CONF = "/etc/supervisor/conf.d/shop.conf"
#: Programs without rules, of which each host runs a copy. They must not add to a failure's alerts.
ORDINARY = "".join(f"[program:tool{number}]\ncommand = sleep infinity\n" for number in range(10))
#: The usual time limit of a wait. It allows for the longest back-off, 30 s, and a start.
RECOVERY_S = 60.0


def wait_until(
    condition: Callable[[], object], what: str | Callable[[], str], limit_s: float = RECOVERY_S
) -> None:
    """Wait for a condition, or raise `AssertionError` after the time limit."""
    wait_for(condition, what, limit_s, PERIOD_S)


class DrillCluster:
    """The hosts, their observer and the receiver of their alerts."""

    def __init__(
        self, hosts: Mapping[str, Host], observer: Observer, pager: Pager, shared: Path
    ) -> None:
        self.pager = pager
        self.hosts = hosts
        self.observer = observer
        self._shared = shared
        self._move_after_s: int | None = None

    def set_move_after(self, wait_s: int | None) -> None:
        """Give the shop this `move_after`, or remove the option. No program restarts for that."""
        if wait_s == self._move_after_s:
            return

        for host in self.hosts.values():
            host.run(f"sed -i '/^move_after = /d' {CONF}")
            if wait_s is not None:
                host.run(rf"sed -i '/^\[group:shop]/a move_after = {wait_s}' {CONF}")
        self.service_host().run("supvisors cluster update --yes --healthy-time 0")
        self._move_after_s = wait_s

    def audit(self) -> Audit:
        """Read the supervisord logs and the auditor's database."""
        log = "var/log/supervisor/supervisord.log"
        logs = {name: host.written_files / log for name, host in self.hosts.items()}
        return Audit.read(logs, self._shared / "audit.db")

    def wait_for_examples(self, before: Audit) -> None:
        """Wait until all panels are green, and the auditor has all events since `before`."""
        panels = self.hosts.values()
        wait_until(
            lambda: all(panel_of(host) == GREEN for host in panels),
            lambda: f"green panels instead of {[panel_of(host) for host in panels]}",
        )
        wait_until(
            lambda: not self.audit().failures(before),
            lambda: "; ".join(self.audit().failures(before)),
        )

    def wait_for_end_of_alerts(self, warning_s: float = 0) -> None:
        """Wait until the receiver has had no open alert for a few seconds."""
        messages = self.pager.messages

        def is_quiet() -> bool:
            return not open_alerts(messages) and not self.pager.since(time.monotonic() - STEADY_S)

        # Some warnings are shown for a minute after their cause.
        limit_s = warning_s + 2 * RECOVERY_S
        wait_until(is_quiet, lambda: f"the end of {open_alerts(messages)}", limit_s)

    def service_host(self) -> Host:
        """Return the host that runs the service, according to the process tables."""
        names = {copy.host for copy in self.observer.copies()}
        assert len(names) == 1, f"the service runs on {sorted(names)} instead of one host"
        return self.hosts[names.pop()]

    def master(self, *, without: Host | None = None) -> str:
        """Return the master that all hosts name, or '' if they do not agree on one."""
        hosts = (host for host in self.hosts.values() if host is not without)
        names = {status_of(host).get("master", "") for host in hosts}
        return str(names.pop()) if len(names) == 1 else ""

    def wait_for_service(self) -> None:
        """Wait until the client gets steady responses, counting only those from now on."""
        self._wait_until_steady(lambda: True, "the return of the service")

    def wait_until_settled(self) -> None:
        """Wait until all hosts have joined, and exactly one copy of each program responds."""
        wait_until(self._have_all_joined, "the return of all hosts to the cluster")
        self._wait_until_steady(self._has_one_copy, "one working copy of each program")

    def _wait_until_steady(self, condition: Callable[[], bool], what: str) -> None:
        since_s = time.monotonic()

        def is_steady() -> bool:
            nonlocal since_s
            if not condition():
                since_s = time.monotonic()
            seen = self.observer.since(since_s)
            return seen.end_s - since_s >= STEADY_S and seen.is_available()

        wait_until(is_steady, what)

    def _has_one_copy(self) -> bool:
        return sorted(copy.program for copy in self.observer.copies()) == sorted(PROGRAMS)

    def _have_all_joined(self) -> bool:
        for host in self.hosts.values():
            states = [each["statename"] for each in status_of(host).get("addresses", ())]
            if states != ["RUNNING"] * len(self.hosts):
                return False
        return bool(self.master())

    def save_logs(self, directory: Path) -> None:
        """Copy the logs of supervisord, the agent and the programs from every host."""
        shutil.rmtree(directory, ignore_errors=True)
        for name, host in self.hosts.items():
            shutil.copytree(host.written_files / "var/log/supervisor", directory / name)
            with suppress(FileNotFoundError):  # the host is off
                shutil.copy(host.path(PANEL_LOG), directory / name)
        shutil.copy(self._shared / "audit.db", directory)


def install_shop(host: Host, files: Iterable[Path]) -> None:
    """Install the Debian package, and the files of a service."""
    host.run("systemctl disable --now nginx redis-server")
    for file in files:
        host.write(f"/srv/shop/{file.name}", file.read_bytes())
    host.write("supvisors-ng.deb", built_package().read_bytes())
    host.run("apt install -y ./supvisors-ng.deb")
    host.wait_for("supervisorctl pid")


def form_cluster(alpha: Host) -> None:
    """Create a cluster on alpha, add beta and gamma, and wait until it is healthy."""
    alpha.run("supvisors init --reload --yes")
    for name in "beta", "gamma":
        alpha.run(f"supvisors cluster invite | ssh {name} supvisors cluster join - --reload")
    wait_until(lambda: status_of(alpha).get("cluster_health") == "Healthy", "a healthy cluster")


def _install(host: Host) -> None:
    install_shop(host, (*filter(Path.is_file, SHOP.iterdir()), *EXAMPLES))
    host.run("systemctl enable --now /srv/shop/panel.service")


def shop_conf(additions: Path, *, is_fast: bool = False) -> str:
    """Return the example's file with a drill's additions."""
    parser = configparser.RawConfigParser()
    parser.read([ROOT / "examples/shop.conf", additions])
    if is_fast:
        for section in "group:shop", "program:auditor":
            parser[section]["self_fence"] = "4"
    text = io.StringIO()
    parser.write(text)
    return text.getvalue()


def _use_fast_setting(first: Host) -> None:
    """Set `tick_period`, which the other hosts get when they join."""
    first.run(r"sed -i '/^\[supvisors]/a tick_period = 0.25' /etc/supervisor/conf.d/supvisors.conf")
    first.run("supervisorctl reread && supervisorctl restart supvisors")
    wait_until(lambda: status_of(first).get("master"), "the restart of the agent")


@contextmanager
def running_cluster(*, is_fast: bool) -> Iterator[DrillCluster]:
    """Boot new hosts, form a cluster, and deploy the service with one file and one command."""
    root = debian_root("drill", PACKAGES)
    names = ("alpha", "beta", "gamma")
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        shared = directory / "shared"
        shared.mkdir()
        hosts = stack.enter_context(debian_hosts(directory, names, root=root, guests=[CLIENT]))
        with ThreadPoolExecutor() as pool:
            list(pool.map(_install, hosts.values()))
        alpha = hosts["alpha"]
        alpha.run("supvisors init --reload --yes")
        if is_fast:
            _use_fast_setting(alpha)
        for name in names[1:]:
            alpha.run(f"supvisors cluster invite | ssh {name} supvisors cluster join - --reload")
        pager = alpha.net.inside(CLIENT, lambda: Pager(alpha.net.ip(CLIENT)))
        stack.enter_context(pager.running())
        conf = shop_conf(SHOP / "additions.conf", is_fast=is_fast) + pager.section + ORDINARY
        for host in hosts.values():
            host.write(CONF, conf)
        alpha.run("supvisors cluster update --yes")
        observer = Observer(hosts)
        with observer.running():
            cluster = DrillCluster(hosts, observer, pager, shared)
            cluster.wait_until_settled()
            yield cluster
