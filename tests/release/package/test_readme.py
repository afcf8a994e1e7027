"""Every command and code sample of the README works word for word on empty Debian hosts.

The exceptions are the test command itself, and examples/shop.conf, which test_tutorial.py runs.
"""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from tests.support.debian.hosts import MARKS, Host, debian_hosts
from tests.support.debian.pages import copy_checkout, example_host, run_page, sections, steps
from tests.support.debian.uv import install_uv
from tests.support.live.harness import wait_for
from tests.support.tree import ROOT

pytestmark = MARKS

README = sections((ROOT / "README.md").read_text())
DEMO = "Try the demo"
START = "Quick start"
BUILD = "Build the package"
FORM = "Form a cluster"
KILL = "Kill a host"
EVENTS = "Receive events"


def run_until(host: Host, command: str, pattern: str) -> str:
    """Run a command as a normal user, press Ctrl-C when it prints `pattern`, and return all."""
    script = f"""
        cd checkout
        set -m
        : > ../output  # otherwise grep can still read the output of the previous command
        {command} > ../output 2>&1 &
        until grep -q '{pattern}' ../output; do kill -0 $! || break; sleep 0.5; done
        kill -INT -- -$! || true
        wait $! || true
        cat ../output
    """
    output = host.run(script, user="admin", online=command.startswith("make "))
    assert pattern in output, output
    return output


def test_every_section_with_code_has_a_test() -> None:
    titles = {title for title, text in README.items() if "```" in text}
    assert titles == {DEMO, BUILD, FORM, KILL, EVENTS, "Add your own programs", "Run the tests"}


@pytest.mark.needs("micromamba")
def test_readme_leads_from_a_checkout_to_a_failover_and_its_events(tmp_path: Path) -> None:
    with debian_hosts(tmp_path, ("alpha", "beta", "gamma")) as hosts:
        alpha = hosts["alpha"]
        copy_checkout(alpha)
        alpha.run("apt install -y make")
        ((install_python, minor),) = re.findall(r"`(uv python install 3\.(\d+))`", README[DEMO])
        install_uv(alpha, int(minor))
        alpha.run(install_python, user="admin")

        (demo,) = steps(README[DEMO])
        assert "http://" in run_until(alpha, demo.script.strip(), "shop:database now runs on")
        alpha.wait_for("! pgrep -u admin python")

        (packages,) = re.findall(r"the packages `(\S+)`, `(\S+)` and `(\S+)`", README[START])
        alpha.run(f"apt install -y {' '.join(packages)}")
        run_page(alpha, README[BUILD], user="admin", directory="checkout")
        run_page(alpha, README[FORM], directory="~admin/checkout")
        wait_for(lambda: example_host(hosts), "the start of the example", every_s=0.5)
        assert example_host(hosts) == "alpha"
        run_page(alpha, README[KILL], directory="~admin/checkout")
        alpha.wait_for("supvisors status --check")
        assert example_host(hosts) == "beta"

        (program,) = re.findall(r"^```python\n(.*?)^```$", README[EVENTS], re.M | re.S)
        with_package, with_demo = re.findall(r"`(\S+ events\.py)`", README[EVENTS])
        alpha.write("checkout/events.py", program, user="admin")
        for command in (with_package, with_demo):
            lines = run_until(alpha, command, "gamma").splitlines()
            header, body = next(line for line in lines if "gamma" in line).split(" ", 1)
            assert (header, json.loads(body)["statename"]) == ("address", "RUNNING")
