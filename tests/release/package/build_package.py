"""Builds the package on a test host, if `make dist` has built it for another Debian release."""

from __future__ import annotations

import shutil
import tempfile
from pathlib import Path

from tests.support.debian.debian_root import OWN_RELEASE, RELEASE
from tests.support.debian.hosts import PACKAGE_DIRECTORY, debian_hosts
from tests.support.debian.pages import copy_checkout


def build() -> None:
    shutil.rmtree(PACKAGE_DIRECTORY, ignore_errors=True)
    with tempfile.TemporaryDirectory() as folder, debian_hosts(Path(folder), ["alpha"]) as hosts:
        host = hosts["alpha"]
        copy_checkout(host)
        host.run("apt install -y python3-venv make")
        host.run("make -C checkout deb", user="admin", online=True)
        shutil.copytree(host.path("/home/admin/checkout/dist"), PACKAGE_DIRECTORY)


if __name__ == "__main__" and RELEASE != OWN_RELEASE:
    build()
