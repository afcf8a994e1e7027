"""The private Debian root that all test hosts boot from. It has systemd and sshd, but no Python."""

from __future__ import annotations

import fcntl
import hashlib
import os
import platform
import shlex
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path

from tests.support.tree import ROOT

CACHE = ROOT / "build" / "debian-root"
OWN_RELEASE = platform.freedesktop_os_release().get("VERSION_CODENAME", "")
#: The code name of the hosts' Debian release. `make test-package` sets it for each run of pytest.
RELEASE = os.environ.get("SUPVISORS_DEBIAN", OWN_RELEASE)
CUSTOMIZE = Path(__file__).with_name("customize_root.sh")
PACKAGES = (
    "bash-completion,ca-certificates,curl,dbus,iproute2,man-db,openssh-client,openssh-server,"
    "procps,sudo,systemd-sysv"
)


def _apt_sources(release: str) -> list[str]:
    """Return this machine's apt sources, changed to another Debian release if necessary."""
    form = "$(IDENTIFIER) $(REPO_URI) $(RELEASE) $(COMPONENT)"
    command = ["apt-get", "indextargets", "--no-release-info", "--format", form]
    rows = (line.split() for line in subprocess.check_output(command, text=True).splitlines())
    suites = {OWN_RELEASE + suffix: release + suffix for suffix in ("", "-updates", "-security")}
    found = {
        f"deb {row[1]} {suites[row[2]]} main"
        for row in rows
        if row[0] == "Packages" and row[2] in suites and row[3:] == ["main"]
    }
    assert found, f"apt has no source for Debian {OWN_RELEASE}"
    return sorted(found)


def _apt_proxies() -> list[str]:
    options = subprocess.check_output(["apt-config", "dump", "Acquire"], text=True).splitlines()
    return [f"--aptopt={line}" for line in options if "proxy" in line.split()[0].lower()]


def _create(release: str, packages: str, directory: Path) -> None:
    command = [
        *("mmdebstrap", "--quiet", "--variant=minbase", f"--include={packages}"),
        *("--dpkgopt=force-unsafe-io", f"--customize-hook=sh {shlex.quote(str(CUSTOMIZE))} $1"),
        *(*_apt_proxies(), release, str(directory), *_apt_sources(release)),
    ]
    subprocess.run(command, stdin=subprocess.DEVNULL, check=True)
    (directory / "etc/apt/sources.list").write_text("deb [trusted=yes] file:/srv/debian ./\n")
    subprocess.run(["chroot", directory, "apt-get", "update", "--quiet=2"], check=True)


def debian_root(name: str = RELEASE, extra_packages: Sequence[str] = ()) -> Path:
    """Return the root. It is created on first use, and again when its recipe changes.

    Args:
        name: the directory in the cache. A root with extra packages needs a name of its own.
    """
    packages = ",".join([PACKAGES, *extra_packages])
    recipe = hashlib.sha256(f"{RELEASE} {packages} {CUSTOMIZE.read_text()}".encode()).hexdigest()
    directory = CACHE / name
    stamp = CACHE / f"{name}.recipe"
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not stamp.exists() or stamp.read_text() != recipe:
            stamp.unlink(missing_ok=True)
            shutil.rmtree(directory, ignore_errors=True)
            _create(RELEASE, packages, directory)
            stamp.write_text(recipe)
    return directory
