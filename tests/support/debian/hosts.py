"""Empty Debian hosts with systemd as PID 1, each in its own namespaces, on one private network."""

from __future__ import annotations

import os
import re
import ssl
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pytest

from supvisors import __version__
from tests.support.debian.debian_root import OWN_RELEASE, RELEASE, debian_root
from tests.support.debian.ethernet import Ethernet
from tests.support.live.harness import wait_for
from tests.support.live.netns import Net
from tests.support.tree import ROOT

BOOT = Path(__file__).with_name("boot.sh")
PACKAGE_DIRECTORY = ROOT / ("dist" if RELEASE == OWN_RELEASE else f"build/deb-{RELEASE}")
COMMAND_TIMEOUT_S = 600
NEXT_VERSION = "99.0.0"
#: Runs the script $1 as the user $0. A shutdown stops all processes for a moment. As a parent,
#: nsenter or runuser could then stop itself for good, and systemd would wait 90 s for it.
LOGIN = """
export USER="$0" LOGNAME="$0" SHELL=/bin/bash HOME="$(getent passwd "$0" | cut -d: -f6)"
cd && setsid setpriv --reuid="$0" --regid="$(id -g "$0")" --init-groups bash --login -c "$1"
exit
"""
#: The marks of every test that uses these hosts. The first one also waits for the Debian root.
MARKS = [
    pytest.mark.long("test-package"),
    pytest.mark.needs("netns", "mmdebstrap"),
    pytest.mark.slow,
    pytest.mark.timeout(1800),
]


def built_package(directory: Path = PACKAGE_DIRECTORY) -> Path:
    """Return the Debian package in a directory, by default the one for the hosts' release."""
    packages = list(directory.glob("supvisors-ng_*.deb"))
    assert len(packages) == 1, "run 'make test-package'"
    return packages[0]


def next_package(directory: Path) -> Path:
    """Build a package in `directory` that differs from the release only in being NEXT_VERSION."""
    tree = directory / "tree"
    package = directory / "next.deb"
    subprocess.run(["dpkg-deb", "--raw-extract", built_package(), tree], check=True)
    control = tree / "DEBIAN/control"
    control.write_text(re.sub(r"(?m)^Version: .*", f"Version: {NEXT_VERSION}", control.read_text()))
    for file in tree.glob("usr/lib/supvisors/**/supvisors/__init__.py"):
        file.write_text(file.read_text().replace(__version__, NEXT_VERSION))
    subprocess.run(["dpkg-deb", "-Znone", "--build", tree, package], check=True)
    return package


def _own_cgroup() -> Path:
    mounts = (line.split() for line in Path("/proc/mounts").read_text().splitlines())
    mount_point = next(mount[1] for mount in mounts if mount[2] == "cgroup2")
    lines = Path("/proc/self/cgroup").read_text().splitlines()
    return Path(mount_point + next(line[3:] for line in lines if line.startswith("0::")))


class Host:
    """One host. Its files are in memory; they survive a reboot, and disappear when it is closed.

    Attributes:
        net: the network that connects the hosts.
        cgroup: the control group that contains all processes of the host.
        written_files: a directory with the files that the host has written, even while it is off.
    """

    def __init__(self, name: str, net: Net, directory: Path, root: Path) -> None:
        self.name = name
        self.net = net
        self.cgroup = _own_cgroup() / net.space(name)
        self._init_pid = 0
        known = "\n".join(["127.0.0.1 localhost", *(f"{net.ip(n)} {n}" for n in net.names)])
        self._boot_command = ("sh", BOOT, root, directory, name, known)
        directory.mkdir(parents=True)
        # The mount namespace of this process holds the files, until its standard input is closed.
        mount = 'mount -t tmpfs tmpfs "$0" && echo mounted && exec cat'
        self._disk = subprocess.Popen(
            ["unshare", "--mount", "sh", "-c", mount, directory],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            start_new_session=True,
        )
        assert self._disk.stdout is not None
        assert self._disk.stdout.readline(), f"cannot mount a tmpfs on {directory}"
        self.written_files = Path(f"/proc/{self._disk.pid}/root{directory}/upper")
        self.power_on()

    def power_on(self) -> None:
        """Connect the host and begin to boot it."""
        self.net.cut = {pair for pair in self.net.cut if pair[0] != self.name}
        self.cgroup.mkdir()
        self._process = subprocess.Popen(
            [
                *("sh", "-c", 'echo $$ > "$0/cgroup.procs" && exec "$@"', self.cgroup),
                *("nsenter", f"--net=/var/run/netns/{self.net.space(self.name)}"),
                f"--mount=/proc/{self._disk.pid}/ns/mnt",
                *("setpriv", "--pdeathsig=KILL"),
                *("unshare", "--mount", "--uts", "--ipc", "--cgroup", "--pid", "--kill-child"),
                *self._boot_command,
            ],
            stdin=subprocess.DEVNULL,
            start_new_session=True,
        )

    @property
    def is_on(self) -> bool:
        """Whether systemd runs. After `reboot` the host is off too, until `power_on` is called."""
        return self._process.poll() is None

    def path(self, path: str) -> Path:
        """Return the path under which this machine reaches a file of the running host."""
        return Path(f"/proc/{self._init_pid}/root{path}")

    def wait_until_booted(self) -> None:
        """Wait until systemd has started all services."""

        def init_pid() -> int:
            assert self.is_on, f"{self.name} did not boot"
            with suppress(FileNotFoundError, IndexError):
                return int((self.cgroup / "init.scope/cgroup.procs").read_text().split()[0])
            return 0

        self._init_pid = wait_for(init_pid, f"systemd on {self.name}")
        self.wait_for("systemctl is-active multi-user.target && systemctl is-active ssh")

    def attempt(
        self, script: str, *, user: str = "root", stdin: bytes = b"", online: bool = False
    ) -> tuple[int, str]:
        """Run a bash script in the user's home, and return its exit status and all its output.

        Args:
            online: give the script this machine's network and pip settings, for downloads.
        """
        namespaces = ["--mount", "--uts", "--ipc", "--cgroup", "--pid"]
        variables = {"LANG": "C.UTF-8", "TERM": "dumb", "PATH": "/usr/sbin:/usr/bin"}
        if online:
            variables |= self._download_settings()
        else:
            namespaces.append("--net")

        done = subprocess.run(
            [
                *("nsenter", "--no-fork", f"--target={self._init_pid}", *namespaces),
                *("sh", "-c", LOGIN, user, f"set -eo pipefail\n{script}"),
            ],
            env=variables,
            input=stdin,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            timeout=COMMAND_TIMEOUT_S,
            check=False,
        )
        return done.returncode, done.stdout.decode(errors="replace")

    def run(
        self, script: str, *, user: str = "root", stdin: bytes = b"", online: bool = False
    ) -> str:
        """Like `attempt`, but require success and return only the output."""
        status, output = self.attempt(script, user=user, stdin=stdin, online=online)
        assert status == 0, f"{user}@{self.name}: exit status {status} of: {script}\n{output}"
        return output.strip()

    def wait_for(self, script: str, timeout_s: float = 120) -> str:
        """Repeat a script until it succeeds, and return its output."""
        deadline_s = time.monotonic() + timeout_s
        while (result := self.attempt(script))[0]:
            assert time.monotonic() < deadline_s, f"{self.name}: {script}\n{result[1]}"
            time.sleep(0.5)
        return result[1].strip()

    def write(self, path: str, content: str | bytes, *, user: str = "root") -> None:
        """Create a file. A relative path starts in the user's home."""
        data = content.encode() if isinstance(content, str) else content
        self.run(f"mkdir -p $(dirname {path}); cat > {path}", user=user, stdin=data)

    def _download_settings(self) -> dict[str, str]:
        """Copy what pip and uv need on this machine's network, and return their variables."""
        certificates = os.environ.get("PIP_CERT") or ssl.get_default_verify_paths().cafile or ""
        for source, target in (
            ("/etc/resolv.conf", "/etc/resolv.conf"),
            ("/etc/pip.conf", "/etc/pip.conf"),
            (os.path.expanduser("~/.config/pip/pip.conf"), "/etc/xdg/pip/pip.conf"),
            (certificates, certificates),
        ):
            if os.path.isfile(source):
                self.write(target, Path(source).read_bytes())
        prefixes = ("PIP_", "UV_DEFAULT_INDEX", "SSL_CERT_FILE")
        names = [n for n in os.environ if n.startswith(prefixes) or n.lower().endswith("_proxy")]
        if names:
            self.write("/etc/sudoers.d/pip", f'Defaults env_keep += "{" ".join(names)}"\n')
        return {name: os.environ[name] for name in names}

    def power_off(self) -> None:
        """Disconnect the host and kill all its processes, so that no peer gets a last packet."""
        self.net.cut |= {(self.name, other) for other in self.net.names}
        self._process.kill()  # this kills systemd, and the kernel then kills its namespace
        self._process.wait()
        self._init_pid = 0
        if self.cgroup.exists():
            events = self.cgroup / "cgroup.events"
            wait_for(lambda: "populated 0" in events.read_text(), f"the end of {self.name}")
            for folder, _, _ in os.walk(self.cgroup, topdown=False):
                os.rmdir(folder)

    def close(self) -> None:
        """Kill the host and discard its files."""
        self.power_off()
        self._disk.communicate()


@contextmanager
def debian_hosts(
    directory: Path, names: Sequence[str], *, root: Path | None = None, guests: Sequence[str] = ()
) -> Iterator[Mapping[str, Host]]:
    """Boot hosts that can resolve each other's names and log in to each other with ssh.

    Args:
        root: a result of `debian_root`, by default the one without extra packages.
        guests: further namespaces on the same network, for example for a client.
    """
    root = root or debian_root()
    net = Ethernet((*names, *guests))
    with ExitStack() as stack:
        stack.callback(net.close)
        net.open()
        hosts = {}
        for name in names:
            hosts[name] = Host(name, net, directory / name, root)
            stack.callback(hosts[name].close)
        for host in hosts.values():
            host.wait_until_booted()
        yield hosts
