"""The tutorial for one host works without root, beside Debian's running Supervisor."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.debian.checkout import guides_root
from tests.support.debian.hosts import debian_hosts
from tests.support.debian.pages import copy_checkout, follow_guide, steps
from tests.support.docs.pages import chapter
from tests.support.docs.shell import BIN
from tests.support.docs.shop import STOP_SERVICES, guide

pytestmark = [pytest.mark.needs("netns", "mmdebstrap", "debian-12"), pytest.mark.timeout(1800)]

PAGE = guide(chapter("tutorial.md", "One host"))


@pytest.mark.parametrize("tool", ["uv", pytest.param("pipx", marks=pytest.mark.long("live-long"))])
def test_guide_leads_from_a_checkout_to_the_web_ui(tmp_path: Path, tool: str) -> None:
    with debian_hosts(tmp_path, ["alpha"], root=guides_root()) as hosts:
        host = hosts["alpha"]
        host.run(STOP_SERVICES)
        system_pid = host.wait_for("supervisorctl pid")
        copy_checkout(host)
        host.write("/usr/local/bin/uv", (BIN / "uv").read_bytes())
        host.run("chmod +x /usr/local/bin/uv")
        if tool == "pipx":
            host.run("uv tool install pipx", user="admin", online=True)

        # Each block gets a new shell, so the profile keeps the reader's PATH and directory.
        (install,) = steps(PAGE[f"With {tool}"])
        script = f"cd checkout\n{install.script}echo PATH=$PATH >> ~/.profile"
        host.run(script, user="admin", online=True)
        follow_guide(host, PAGE["Start supervisord"], user="admin")
        host.run("echo cd trial >> ~/.profile", user="admin")

        follow_guide(host, PAGE["Add a web server and a job"], user="admin")
        follow_guide(host, PAGE["Make the web server hang"], user="admin")
        host.wait_for("curl --fail --max-time 1 http://127.0.0.1:8000/")

        (ui,) = steps(PAGE["Open the web UI"])
        link = host.run(f"{ui.script.strip()} 2>/dev/null", user="admin")
        assert "<html" in host.run(f"curl --fail --compressed '{link}'")

        follow_guide(host, PAGE["Remove the trial"], user="admin")
        host.wait_for("! pgrep -u admin 'python|supervisord'")
        assert host.run("supervisorctl pid") == system_pid
