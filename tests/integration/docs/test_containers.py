"""Run the Compose example of docs/install.md without a container engine.

Each container is imitated with network, PID, UTS and mount namespaces. Its files, entrypoint,
environment, volumes and health check are read from the Dockerfile and compose.yaml. The Python
installation of the tests takes the place of the image's FROM and RUN lines.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import signal
import socket
import struct
import subprocess
import sys
import threading
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.support.live.harness import wait_for
from tests.support.live.netns import Net
from tests.support.tree import ROOT

EXAMPLE = ROOT / "examples" / "compose"
SERVICES: dict[str, Any] = yaml.safe_load((EXAMPLE / "compose.yaml").read_text())["services"]
DOCKERFILE = (EXAMPLE / "Dockerfile").read_text()
HOSTS = ("alpha", "beta", "gamma")
PATH = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
DNS_ADDRESS = "127.0.0.11"


def exec_form(instruction: str) -> list[str]:
    """Return the command of a Dockerfile instruction that is written as a JSON list."""
    (command,) = re.findall(rf"^{instruction} .*?(\[.*\])$", DOCKERFILE, re.M)
    return list(json.loads(command))


def copy_configuration(root: Path) -> None:
    """Apply the Dockerfile's COPY instructions for /etc, and check the sources of the others."""
    for line in re.findall(r"^COPY (.*)$", DOCKERFILE, re.M):
        *sources, target = line.split()
        for source in sources:
            path = EXAMPLE / SERVICES["alpha"]["build"]["context"] / source
            assert path.exists(), line
            if target.startswith("/etc/"):
                (root / target[1:]).mkdir(parents=True, exist_ok=True)
                shutil.copy(path, root / target[1:])


@pytest.mark.slow
def test_check_accepts_the_configuration_after_the_keys_are_created(tmp_path: Path) -> None:
    copy_configuration(tmp_path)
    etc = tmp_path / "etc" / "supervisor"
    (tmp_path / "run").mkdir()
    for path in etc.iterdir():
        path.write_text(re.sub(r"/(var/lib|run)/", rf"{tmp_path}/\1/", path.read_text()))
    environment = {**os.environ, "PATH": PATH, **SERVICES["alpha"]["environment"]}
    for arguments in ("keys", "init"), ("check",):
        done = subprocess.run(
            ["supvisors", *arguments, "-c", str(etc / "supervisord.conf")],
            env=environment,
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr


class Compose:
    """Starts and stops the services, and resolves the names of the running ones as Docker does.

    Args:
        net: has one namespace for each IP address that a container can get.
    """

    def __init__(self, directory: Path, net: Net) -> None:
        self._directory = directory
        self._net = net
        self._containers: dict[str, subprocess.Popen[bytes]] = {}
        self._readers: list[threading.Thread] = []
        self._places: dict[str, str] = {}
        self._log: list[str] = []

    def start(self, service: str, place: str) -> subprocess.Popen[bytes]:
        """Start the entrypoint of a service as PID 1, in the network namespace `place`."""
        settings = SERVICES[service]
        hostname = settings.get("hostname", "0123456789ab")
        etc = self._directory / service / "etc"
        copy_configuration(etc.parent)
        for name in ("passwd", "group"):
            shutil.copy(Path("/etc") / name, etc)
        (etc / "hosts").write_text(f"127.0.0.1 localhost\n{self._net.ip(place)} {hostname}\n")
        (etc / "resolv.conf").write_text(f"nameserver {DNS_ADDRESS}\n")
        steps = [f"hostname {hostname}", "mount -t tmpfs -o mode=755 tmpfs /var/lib"]
        for volume in settings["volumes"]:
            name, target = volume.split(":")
            source = self._directory / "volumes" / name
            source.mkdir(mode=0o755, parents=True, exist_ok=True)
            steps.append(f"mkdir -p {target} && mount --bind {source} {target}")
        steps.append(f"mount --bind {etc} /etc")
        # The container has its own /tmp and /dev/shm. The checkout must not be hidden by them.
        private = [path for path in ("/tmp", "/dev/shm") if not ROOT.is_relative_to(path)]
        steps += [f"mount -t tmpfs tmpfs {path}" for path in (*settings.get("tmpfs", ()), *private)]
        steps.append(f"exec {shlex.join(settings.get('entrypoint') or exec_form('ENTRYPOINT'))}")
        command = ["ip", "netns", "exec", self._net.space(place)]
        command += ["unshare", "--uts", "--pid", "--kill-child", "--mount-proc"]
        container = subprocess.Popen(
            [*command, "sh", "-ec", "\n".join(steps)],
            cwd="/",
            env=self._environment(service),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
        )
        self._containers[service] = container
        self._places[service] = place
        self._readers.append(threading.Thread(target=self._read_log, args=(service, container)))
        self._readers[-1].start()
        return container

    def stop(self, service: str, signal_number: int) -> int:
        """Send a signal to PID 1 of a container, and return the container's exit status."""
        os.kill(self._pid(service), signal_number)
        status = self._containers[service].wait(timeout=30)
        del self._places[service]
        return status

    def execute(self, service: str, *command: str) -> subprocess.CompletedProcess[str]:
        """Run a command in a container, like `docker compose exec`."""
        namespaces = ("--net", "--uts", "--pid", "--mount")
        return subprocess.run(
            ["nsenter", "--target", str(self._pid(service)), *namespaces, *command],
            env=self._environment(service),
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )

    def is_healthy(self, service: str) -> bool:
        return self.execute(service, *exec_form("HEALTHCHECK")).returncode == 0

    def wait_until_no_warnings(self, service: str) -> None:
        command = ("supvisors", "status", "--check")
        wait_for(
            lambda: self.execute(service, *command).returncode == 0,
            lambda: self.execute(service, *command).stdout + self.logs(),
        )

    def serving(self) -> list[str]:
        """Return the running hosts in which the published port responds to HTTP."""
        return [host for host in HOSTS if host in self._places and self._responds(host)]

    def logs(self) -> str:
        return "".join(self._log)

    def close(self) -> None:
        for container in self._containers.values():
            container.kill()
            container.wait()
        for reader in self._readers:
            reader.join()

    def serve_dns(self, server: socket.socket) -> None:
        """Respond to queries for service names until an empty query arrives."""
        while True:
            query, client = server.recvfrom(512)
            if not query:
                return
            question = query[12 : query.index(b"\0", 12) + 5]
            place = self._places.get(question[1:-5].decode())
            record = b""
            if place and question[-4:-2] == b"\0\1":  # a query for an IPv4 address
                address = socket.inet_aton(self._net.ip(place))
                record = struct.pack("!HHHIH4s", 0xC00C, 1, 1, 600, 4, address)
            flags = 0x8180 if place else 0x8183  # success, or no such name
            header = query[:2] + struct.pack("!5H", flags, 1, bool(record), 0, 0)
            server.sendto(header + question + record, client)

    def _responds(self, host: str) -> bool:
        (ports,) = SERVICES[host]["ports"]
        place = self._places[host]
        url = f"http://{self._net.ip(place)}:{ports.rpartition(':')[2]}/"
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

        def fetch() -> bool:
            try:
                with opener.open(url, timeout=10) as response:
                    return bool(response.status == 200)
            except OSError:
                return False

        return self._net.inside(place, fetch)

    def _environment(self, service: str) -> dict[str, str]:
        return {"PATH": PATH, **SERVICES[service].get("environment", {})}

    def _pid(self, service: str) -> int:
        parent = self._containers[service].pid
        return int(wait_for(Path(f"/proc/{parent}/task/{parent}/children").read_text, self.logs))

    def _read_log(self, service: str, container: subprocess.Popen[bytes]) -> None:
        assert container.stdout is not None
        with container.stdout:
            self._log.extend(f"{service} | {line.decode()}" for line in container.stdout)


@contextmanager
def compose_project(directory: Path) -> Iterator[Compose]:
    net = Net(("first", "second", "third", "spare"))
    compose = Compose(directory, net)
    with ExitStack() as stack:
        stack.callback(net.close)
        net.open()
        for place in net.names:
            server = net.inside(place, lambda: socket.socket(type=socket.SOCK_DGRAM))
            stack.enter_context(server)
            server.bind((DNS_ADDRESS, 53))
            thread = threading.Thread(target=compose.serve_dns, args=(server,))
            thread.start()
            stack.callback(thread.join)
            stack.callback(net.inside, place, send_empty_query)
        stack.callback(compose.close)
        yield compose


def send_empty_query() -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.sendto(b"", (DNS_ADDRESS, 53))


@pytest.mark.needs("netns")
@pytest.mark.long("live-long")
def test_the_program_fails_over_when_its_container_is_killed(tmp_path: Path) -> None:
    with compose_project(tmp_path) as compose:
        assert compose.start("keys", "spare").wait(timeout=120) == 0, compose.logs()
        for host, place in zip(HOSTS, ("first", "second", "third"), strict=True):
            compose.start(host, place)
        assert wait_for(compose.serving, compose.logs) == ["alpha"]
        compose.wait_until_no_warnings("beta")
        assert all(compose.is_healthy(host) for host in HOSTS)

        compose.stop("alpha", signal.SIGKILL)
        assert wait_for(compose.serving, compose.logs) == ["beta"]
        assert compose.is_healthy("gamma")
        assert compose.execute("gamma", "supvisors", "status", "--check").returncode == 1

        # Every `docker compose up` runs the service "keys" again.
        assert compose.start("keys", "spare").wait(timeout=120) == 0, compose.logs()
        compose.start("alpha", "spare")  # with its old volume and a new IP address
        compose.wait_until_no_warnings("beta")
        assert compose.serving() == ["beta"]

        drain = compose.execute("gamma", "supvisors", "drain", "beta")
        assert drain.returncode == 0, drain.stdout + drain.stderr
        assert wait_for(compose.serving, compose.logs) == ["alpha"]
        assert compose.execute("gamma", "supvisors", "undrain", "beta").returncode == 0

        assert compose.stop("alpha", signal.SIGTERM) == 0
        assert wait_for(compose.serving, compose.logs) == ["beta"]

        assert compose.execute("gamma", "supervisorctl", "stop", "supvisors").returncode == 0
        assert not compose.is_healthy("gamma")
        assert re.search(r'^alpha \| .*"GET / HTTP', compose.logs(), re.M)
        assert re.search(r"^gamma \| .*SILENT", compose.logs(), re.M), "the agent's log"
