"""The tools and privileges that tests can require.

A test declares its requirements with `@pytest.mark.needs("tmux", "root")`.
"""

from __future__ import annotations

import functools
import os
import platform
import re
import resource
import shutil
import socket
import subprocess
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from tests.support.tree import ROOT

#: `make setup` unpacks or builds third-party programs here instead of installing them.
PEERS = ROOT / "build" / "peers"
OLD_NATS_SERVER = PEERS / "nats/usr/sbin/nats-server"
OLD_SUPERVISOR = PEERS / "supervisor-4.2"
#: The package and its libraries, installed for the Python of Debian.
DEBIAN_VENV = ROOT / "build" / "venv-debian"
AXE = ROOT / "ui/node_modules/axe-core/axe.min.js"

#: The make targets that `@pytest.mark.long` can name, and the environment variable each one sets.
LONG_TARGETS = {
    "live-long": "SUPVISORS_LIVE_LONG",
    "soak": "SUPVISORS_SOAK",
    "test-package": "SUPVISORS_PACKAGE",
}


@dataclass(frozen=True)
class Requirement:
    """Something that a test needs from the machine.

    Attributes:
        probe: returns whether this machine meets the requirement.
        fix: how to meet the requirement.
        required_in_ci: false for properties of the kernel, which a CI job cannot change.
    """

    probe: Callable[[], bool]
    fix: str
    required_in_ci: bool = True


def find_program(name: str) -> str | None:
    """Return the path of a program in `build/peers` or on the PATH, or None."""
    places = (
        "",
        "debian/usr/bin",
        "debian/usr/sbin",
        "openapi/bin",
        "redis/usr/bin",
        "rsync/usr/bin",
    )
    folders = [PEERS / each for each in (*places, "frontends/usr/sbin")]
    return shutil.which(name, path=os.pathsep.join([*map(str, folders), *os.get_exec_path()]))


def _programs(*names: str) -> Callable[[], bool]:
    return lambda: all(find_program(name) for name in names)


def _succeeds(*command: str, stdin: str = "") -> bool:
    try:
        done = subprocess.run(command, input=stdin.encode(), capture_output=True, check=False)
    except OSError:
        return False
    return done.returncode == 0


def _has_java() -> bool:
    return _programs("java", "mvn")() and _succeeds("javac", "--release", "25", "--version")


def _has_cpp() -> bool:
    headers = ("print", "zmq.hpp", "nlohmann/json.hpp", "doctest/doctest.h")
    source = "".join(f"#include <{header}>\n" for header in headers)
    has_programs = _programs("cmake", "make", "pkg-config")()
    return has_programs and _succeeds("g++", "-std=c++23", "-E", "-x", "c++", "-", stdin=source)


def _can_create_namespaces() -> bool:
    name = f"svprobe{os.getpid()}"
    try:
        os.close(os.open("/dev/net/tun", os.O_RDWR))
    except OSError:
        return False
    return _succeeds("ip", "netns", "add", name) and _succeeds("ip", "netns", "del", name)


def _can_mount() -> bool:
    with tempfile.TemporaryDirectory() as folder:
        return _succeeds("mount", "-t", "tmpfs", "tmpfs", folder) and _succeeds("umount", folder)


def _has_old_nats_server() -> bool:
    if not OLD_NATS_SERVER.exists():
        return False
    output = subprocess.check_output([OLD_NATS_SERVER, "--version"], text=True)
    return [int(number) for number in re.findall(r"\d+", output)[:2]] < [2, 11]


def _has_time_slices() -> bool:
    version = [int(number) for number in re.findall(r"\d+", os.uname().release)[:2]]
    statistics = Path("/proc/self/sched")
    return version >= [6, 12] and statistics.exists() and "se.slice" in statistics.read_text()


def postgresql_directory() -> Path | None:
    """Return the directory of the programs in Debian's PostgreSQL server package, or None."""
    return next((each.parent for each in Path("/usr/lib/postgresql").glob("*/bin/initdb")), None)


def _is_debian_12() -> bool:
    release = platform.freedesktop_os_release().get("VERSION_CODENAME")
    return release == "bookworm" and (DEBIAN_VENV / ".ready").exists()


def _apt(packages: str) -> str:
    return f"sudo apt-get install {packages}"


_NODE = "install Node.js 26 with npm, then run 'make setup'"

REQUIREMENTS = {
    "root": Requirement(lambda: os.geteuid() == 0, "run the tests as root"),
    "mount": Requirement(_can_mount, "run the tests as root (a container must be privileged)"),
    "fuse": Requirement(lambda: os.access("/dev/fuse", os.W_OK), "run 'modprobe fuse'"),
    "open-files": Requirement(
        lambda: resource.getrlimit(resource.RLIMIT_NOFILE)[1] >= 4096,
        "raise the hard limit on open files (ulimit -Hn) to 4096",
    ),
    "unlimited-file-size": Requirement(
        lambda: resource.getrlimit(resource.RLIMIT_FSIZE)[1] == resource.RLIM_INFINITY,
        "remove the hard limit on file size (ulimit -Hf)",
    ),
    "ipv6": Requirement(socket.has_dualstack_ipv6, "enable IPv6", required_in_ci=False),
    "time-slices": Requirement(_has_time_slices, "use Linux 6.12 or newer", required_in_ci=False),
    "java": Requirement(_has_java, "install JDK 25 and Maven 3.10"),
    "cpp": Requirement(
        _has_cpp,
        "install GCC 16 and CMake 4.4, then "
        + _apt("pkg-config libzmq3-dev cppzmq-dev nlohmann-json3-dev doctest-dev"),
    ),
    "valgrind": Requirement(_programs("valgrind"), _apt("valgrind")),
    "chromium": Requirement(
        lambda: any(map(find_program, ("chromium", "chromium-headless-shell"))),
        _apt("chromium-headless-shell fonts-dejavu-core"),
    ),
    "firefox": Requirement(_programs("firefox-esr"), _apt("firefox-esr")),
    "npm": Requirement(lambda: _programs("npm")() and AXE.exists(), _NODE),
    "netns": Requirement(
        _can_create_namespaces,
        f"{_apt('iproute2')}, and run the tests as root (a container must be privileged)",
    ),
    "dpkg": Requirement(_programs("dpkg"), "run the tests on Debian"),
    "mmdebstrap": Requirement(_programs("mmdebstrap"), _apt("mmdebstrap")),
    "debian-12": Requirement(_is_debian_12, "run the tests on Debian 12, after 'make setup'"),
    "micromamba": Requirement(_programs("micromamba"), "add micromamba to the PATH"),
    "user-namespaces": Requirement(
        lambda: _succeeds("unshare", "--user", "--map-root-user", "--net", "ip", "addr"),
        f"{_apt('iproute2')}, and allow unprivileged user namespaces",
    ),
    "tmux": Requirement(_programs("tmux"), _apt("tmux")),
    "systemd-notify": Requirement(_programs("systemd-notify"), _apt("systemd")),
    "curl": Requirement(_programs("curl"), _apt("curl")),
    "openssl": Requirement(_programs("openssl"), _apt("openssl")),
    "node": Requirement(_programs("node"), _NODE),
    "nginx": Requirement(_programs("nginx"), _apt("nginx")),
    "haproxy": Requirement(_programs("haproxy"), _apt("haproxy")),
    "dnsmasq": Requirement(_programs("dnsmasq"), _apt("dnsmasq-base")),
    "rsync": Requirement(_programs("rsync"), "run 'make setup'"),
    "redis": Requirement(_programs("redis-server", "redis-cli"), "run 'make setup'"),
    "postgresql": Requirement(lambda: bool(postgresql_directory()), _apt("postgresql")),
    "caddy": Requirement(_programs("caddy"), _apt("caddy")),
    "prometheus": Requirement(_programs("prometheus", "promtool"), _apt("prometheus")),
    "openapi": Requirement(
        _programs("openapi-spec-validator", "openapi-python-client"), "run 'make setup'"
    ),
    "old-nats-server": Requirement(
        _has_old_nats_server, "run 'make setup' on Debian 12, which has NATS 2.9"
    ),
    "nats-cli": Requirement(
        _programs("nats"),
        "run 'go install github.com/nats-io/natscli/nats@v0.5.1', and add it to the PATH",
        required_in_ci=False,
    ),
    "supervisor-4.2": Requirement(
        (OLD_SUPERVISOR / "supervisor/version.txt").exists, "run 'make setup'"
    ),
    "go-zeromq": Requirement(_programs("gozeromq"), "install Go 1.27, then run 'make setup'"),
    "libzmq-4.1": Requirement(
        (PEERS / "libzmq41.so").exists, f"{_apt('g++')}, then run 'make soak'"
    ),
}


@functools.cache
def is_available(name: str) -> bool:
    """Return whether this machine meets the named requirement."""
    return REQUIREMENTS[name].probe()


def is_ci() -> bool:
    """Return whether a missing requirement is an error instead of a reason to skip."""
    return os.environ.get("CI", "").lower() in {"true", "1"}
