"""Runs this checkout on private Debian hosts, without building the package."""

from __future__ import annotations

import importlib.metadata
import io
import re
import tarfile
from collections.abc import Mapping
from pathlib import Path

from tests.support.debian.debian_root import debian_root
from tests.support.debian.hosts import Host
from tests.support.docs.pages import chapter
from tests.support.runner.requirements import DEBIAN_VENV
from tests.support.tree import ROOT

#: Links Supvisors to Debian's Supervisor as the package does, which would take a minute to build.
INSTALL = """
python3 -m venv --without-pip --system-site-packages /opt/supvisors
cd /opt/supvisors/lib/python3*/site-packages
tar -x --no-same-owner
ln -s $PWD/supvisors /usr/lib/python3/dist-packages/
printf '#!/bin/sh\nexec /opt/supvisors/bin/python -P -m supvisors.cli "$@"' >/usr/bin/supvisors
chmod +x /usr/bin/supvisors
"""


def guides_root() -> Path:
    """Return a Debian root with Supervisor, nginx and the programs of the example shop."""
    packages = ["gunicorn", "nginx", "python3-redis", "redis-server", "supervisor"]
    return debian_root("guides", packages)


def recipes_root() -> Path:
    """Return a Debian root with Supervisor and the packages that the recipes install."""
    page = chapter("recipes-and-secrets.md", "Recipes")
    packages = " ".join(re.findall(r"^apt install -y (.+)$", page, re.M)).split()
    return debian_root("recipes", sorted([*packages, "supervisor"]))


def checkout_with_libraries() -> bytes:
    """Return a tar archive of src/supvisors and its installed dependencies, except Supervisor."""
    locked = re.findall(r"^([\w-]+)==", (ROOT / "requirements.lock").read_text(), re.M)
    # With Supervisor 4.2, sys.path also has the copies of libraries that setuptools contains.
    installed = str(next(DEBIAN_VENV.glob("lib/python3*/site-packages")))
    entries = {
        file.parts[0]
        for name in {*locked, "supvisors-ng"} - {"supervisor"}
        for library in importlib.metadata.distributions(name=name, path=[installed])
        for file in library.files or ()
        if file.parts[0] not in ("..", "__pycache__")
    }
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        tar.add(ROOT / "src/supvisors", "supvisors")
        for entry in entries:
            tar.add(Path(installed, entry), entry)
    return archive.getvalue()


def form_cluster(hosts: Mapping[str, Host]) -> None:
    """Install the checkout on alpha, beta and gamma, and join them as the README does."""
    alpha = hosts["alpha"]
    archive = checkout_with_libraries()
    for host in hosts.values():
        host.run(INSTALL, stdin=archive)
        host.wait_for("supervisorctl pid")
    alpha.run("supvisors init --reload --yes")
    for name in "beta", "gamma":
        alpha.run(f"supvisors cluster invite | ssh {name} supvisors cluster join - --reload")
