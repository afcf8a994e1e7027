"""The operator's three Debian hosts: their shells, their faults, and a record of every step."""

from __future__ import annotations

import http.client
import os
import re
import shlex
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import Final, NamedTuple

from tests.release.drill.cluster import PACKAGES
from tests.release.drill.observer import CLIENT, status_of
from tests.release.drill.pager import Pager
from tests.stress.chaos.faults import Kind, PlannedFault
from tests.stress.chaos.random_operator.observer import ProcessObserver
from tests.stress.chaos.random_operator.releases import ADDRESSES, Release
from tests.support.debian.checkout import form_cluster
from tests.support.debian.debian_root import debian_root
from tests.support.debian.hosts import Host, debian_hosts
from tests.support.live.cluster import pause
from tests.support.live.harness import wait_for
from tests.support.tree import ROOT

HOSTS: Final = ("alpha", "beta", "gamma")
#: The operator interrupts a command after this time.
PATIENCE_S: Final = 100
#: The faults of the storms that `inject` supports.
FAULT_KINDS: Final = (
    Kind.POWER_CUT,
    Kind.UNPLUGGED,
    Kind.LINK_DOWN,
    Kind.SUPERVISORD_KILLED,
    Kind.AGENT_STOPPED,
    Kind.AGENT_KILLED,
    Kind.ALL_AGENTS_RESTARTED,
    Kind.PROGRAMS_KILLED,
)


class Result(NamedTuple):
    """The exit status of a command, and all its output."""

    status: int
    output: str


class ShopCluster:
    """The hosts, with the client, the webhook receiver and the observer of their processes.

    Attributes:
        steps: the operator's commands and the faults, as the lines of a shell script.
    """

    def __init__(self, hosts: Mapping[str, Host], pager: Pager, directory: Path) -> None:
        self.pager = pager
        self.observer = ProcessObserver(hosts)
        self.steps: list[str] = []
        self._hosts = hosts
        self._net = hosts["alpha"].net
        self._directory = directory
        self._power_locks = {name: threading.Lock() for name in hosts}

    # --- commands --------------------------------------------------------------------------

    def run(self, host: str, command: str) -> Result:
        """Run a command as root, and record it as a step."""
        self.steps.append(f"ssh {host} {shlex.quote(command)}  # at {time.strftime('%X')}")
        return self.query(host, command)

    def query(self, host: str, command: str) -> Result:
        """Run a command that is no step, because it changes nothing."""
        began = time.strftime("%X")
        script = f"timeout --signal INT {PATIENCE_S} sh -c {shlex.quote(command)}"
        result = Result(*self._hosts[host].attempt(script))

        lines = "".join(f"\n    {line}" for line in result.output.splitlines())
        self._log(f"{host}$ {command} (began at {began}, exit status {result.status}){lines}")
        return result

    def comment(self, text: str) -> None:
        """Record a step that is not a command."""
        self.steps.append(f"# {text}")
        self._log(f"# {text}")

    def install(self, host: str, release: Release) -> None:
        """Replace a host's file, without loading it."""
        name = f"release-{release.number}.conf"
        (self._directory / "shared" / name).write_text(str(release))
        result = self.run(host, f"cp /srv/shared/{name} /etc/supervisor/conf.d/shop.conf")
        assert result.status == 0, result.output

    def _log(self, text: str) -> None:
        with (self._directory / "transcript.log").open("a") as file:
            file.write(f"{time.strftime('%X')} {text}\n")

    # --- observation -----------------------------------------------------------------------

    def order(self, address: str) -> str:
        """Send an order to an IP address or a host, and return the host that accepted it, or ''."""

        def send() -> str:
            ip = self._net.ip(address) if address in HOSTS else address
            connection = http.client.HTTPConnection(ip, 8000, timeout=2)
            with closing(connection), suppress(OSError, http.client.HTTPException):
                connection.request("GET", "/order")
                response = connection.getresponse()
                if response.status == http.client.OK:
                    return response.read().decode().strip()
            return ""

        return self._net.inside(CLIENT, send)

    def job_runs(self) -> list[tuple[str, float]]:
        """Return the namespec and the POSIX time that each run of a job has logged."""
        lines = (self._directory / "shared/jobs").read_text().splitlines()
        return [(namespec, float(time_s)) for namespec, time_s in map(str.split, lines)]

    def last_health_request(self) -> str:
        """Return the path of the last health check that a web server has logged, or ''."""
        paths = re.findall(r'"GET (/health\S*)', (self._directory / "shared/requests").read_text())
        return str(paths[-1]) if paths else ""

    def seems_settled(self, host: str) -> bool:
        """Return whether a host shows neither a warning nor work in progress."""
        status = status_of(self._hosts[host])
        return bool(status) and not status["warnings"] and status["cluster_health"] != "Progressing"

    def wait_for_agent(self, host: str) -> None:
        what = f"a response from the agent on {host}"
        wait_for(lambda: status_of(self._hosts[host]), what, PATIENCE_S, every_s=0.5)

    def save_logs(self) -> None:
        for name, host in self._hosts.items():
            self.query(name, "supvisors status --all")
            shutil.copytree(
                host.written_files / "var/log/supervisor", self._directory / name / "log"
            )
        self.query("alpha", "supvisors history --verbose")
        self.pager.save(self._directory / "alerts.log", 0)

    # --- faults ----------------------------------------------------------------------------

    @contextmanager
    def switched_off(self, name: str, *, is_orderly: bool = False) -> Iterator[None]:
        """Keep a host off during the context. It later dies with the thread that has booted it."""
        host = self._hosts[name]
        with self._power_locks[name]:
            if is_orderly:
                self.run(name, "poweroff")
                wait_for(lambda: not host.is_on, f"the shutdown of {name}", PATIENCE_S, every_s=0.2)
            else:
                self.comment(f"cut the power of {name}")
            host.power_off()

            yield

            # Unlike a real interface, that of the namespace has survived with its addresses.
            for address in ADDRESSES:
                flush = ["ip", "-n", self._net.space(name), "address", "flush", "to", address]
                subprocess.run(flush, check=True)
            self.comment(f"switch {name} on")
            host.power_on()
            host.wait_until_booted()

    def inject(self, fault: PlannedFault) -> None:
        """Inject one of `FAULT_KINDS`, and return when it is over."""
        host = fault.host
        match fault.kind:
            case Kind.POWER_CUT:
                with self.switched_off(host):
                    pause(fault.duration_s)
            case Kind.UNPLUGGED | Kind.LINK_DOWN:
                self._break_links(fault)
            case Kind.SUPERVISORD_KILLED:
                self.run(host, "systemctl kill --kill-who=main --signal=KILL supervisor")
                self.run(host, f"sleep {fault.duration_s:.0f}; systemctl restart supervisor")
            case Kind.AGENT_STOPPED:
                self.run(host, "supervisorctl stop supvisors")
                self.run(host, f"sleep {fault.duration_s:.0f}; supervisorctl start supvisors")
            case Kind.AGENT_KILLED:
                self.run(host, "supervisorctl signal KILL supvisors")
            case Kind.ALL_AGENTS_RESTARTED:
                for each in HOSTS:
                    self.run(each, "supervisorctl restart supvisors")
            case Kind.PROGRAMS_KILLED:
                self._kill_programs(host)
            case _:
                raise ValueError(f"the operator's hosts do not support {fault.kind}")

    def _break_links(self, fault: PlannedFault) -> None:
        peers = [fault.peer] if fault.peer else [n for n in self._net.names if n != fault.host]
        links = {link for peer in peers for link in ((fault.host, peer), (peer, fault.host))}

        self.comment(f"disconnect {fault.host} from {', '.join(peers)}")
        self._net.cut |= links
        pause(fault.duration_s)
        self._net.cut -= links
        self.comment(f"reconnect {fault.host} after {fault.duration_s:.0f} s")

    def _kill_programs(self, host: str) -> None:
        self.comment(f"send SIGKILL to the process groups of all programs on {host}")
        for copy in self.observer.copies():
            if copy.host == host:
                with suppress(ProcessLookupError):
                    os.killpg(copy.process_group, signal.SIGKILL)


@contextmanager
def shop_cluster(directory: Path) -> Iterator[ShopCluster]:
    """Boot three hosts, and join them with `init` and `join` from the sources of this checkout."""
    (directory / "shared").mkdir(parents=True)
    for log in directory / "shared/jobs", directory / "shared/requests":
        log.touch()
        log.chmod(0o666)  # the report and the web server run as www-data

    with ExitStack() as stack:
        root = debian_root("drill", PACKAGES)
        hosts = stack.enter_context(debian_hosts(directory, HOSTS, root=root, guests=[CLIENT]))
        net = hosts["alpha"].net
        pager = net.inside(CLIENT, lambda: Pager(net.ip(CLIENT)))
        stack.enter_context(pager.running())

        for host in hosts.values():
            host.run("systemctl disable --now nginx redis-server")
            host.write("/srv/shop/shop.py", (ROOT / "examples/shop.py").read_text())
            host.write("/etc/supervisor/conf.d/pager.conf", pager.section)
        form_cluster(hosts)

        cluster = ShopCluster(hosts, pager, directory)
        stack.enter_context(cluster.observer.running())
        yield cluster
