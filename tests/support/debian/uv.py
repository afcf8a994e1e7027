"""Puts uv on a private Debian host.

The Python that uv installs there comes from conda-forge, so the tests need no access to uv's own
builds.
"""

from __future__ import annotations

import json
import platform
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.support.client.builds import build_lock
from tests.support.debian.debian_root import CACHE
from tests.support.debian.hosts import Host


def python_archive(version: str) -> bytes:
    """Return a .tar.gz with conda-forge's Python in the directory `python`. It is cached."""
    archive = CACHE / f"python-{version}.tar.gz"
    script = f"""
        micromamba create --quiet --yes --prefix "$PWD/python" --no-pyc \
            --override-channels --channel conda-forge python={version}
        tar --create --hard-dereference python/bin python/lib | gzip -1 > "$0.part"
        mv "$0.part" "$0"
    """
    with build_lock("conda"), tempfile.TemporaryDirectory() as folder:
        if not archive.exists():
            subprocess.run(
                ["bash", "-eo", "pipefail", "-c", script, archive], cwd=folder, check=True
            )
    return archive.read_bytes()


def install_uv(host: Host, minor: int) -> None:
    """Install uv, and offer it this minor version of Python 3 for download."""
    download = {
        "name": "cpython",
        "arch": {"family": platform.machine()},
        "os": "linux",
        "libc": "gnu",
        "major": 3,
        "minor": minor,
        "patch": 0,
        "url": "file:///srv/python.tar.gz",
    }
    host.write("/usr/local/bin/uv", Path(sys.executable).with_name("uv").read_bytes())
    host.run("chmod +x /usr/local/bin/uv")
    host.write("/srv/python.tar.gz", python_archive(f"3.{minor}"))
    host.write("/srv/pythons.json", json.dumps({"python": download}))
    host.write("/etc/uv/uv.toml", 'python-downloads-json-url = "/srv/pythons.json"')
