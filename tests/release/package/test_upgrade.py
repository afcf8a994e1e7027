"""Three running hosts are upgraded and downgraded one at a time, as docs/install.md describes.

The test does not ask Supvisors what ran. Each program logs its own start and exit, with the
monotonic clock that all hosts share.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path

from supvisors import __version__
from tests.support.debian.hosts import (
    MARKS,
    NEXT_VERSION,
    Host,
    built_package,
    debian_hosts,
    next_package,
)
from tests.support.debian.logged_programs import (
    duplicated,
    install_programs,
    logged_runs,
    wait_until_running,
)
from tests.support.debian.pages import sections
from tests.support.live.harness import wait_for
from tests.support.tree import ROOT

pytestmark = MARKS

PROCEDURE = sections((ROOT / "docs" / "install.md").read_text())["Upgrading a cluster"]
SERVICES = ("database", "web", "worker")
STOPPED = ("stopped_by_supvisors", "stopped_by_supervisorctl")
RULE = """
  <application name="{0}">
    <start_sequence>1</start_sequence>
    <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
    <program name="{0}">
      <start_sequence>1</start_sequence>
      <expected_loading>10</expected_loading>
    </program>
  </application>
"""


def form_cluster(hosts: Mapping[str, Host], newer: Path) -> None:
    """Install the release, and start all programs. Each host also gets the newer package."""
    programs = (*SERVICES, *STOPPED)
    for host in hosts.values():
        host.write(f"{__version__}.deb", built_package().read_bytes())
        host.write(f"{NEXT_VERSION}.deb", newer.read_bytes())
        install_programs(host, programs)
        host.run(f"apt install -y ./{__version__}.deb")
        host.wait_for("supervisorctl pid")
    alpha = hosts["alpha"]
    alpha.run("supvisors init --reload --yes")
    for name in "beta", "gamma":
        alpha.run(f"supvisors cluster invite | ssh {name} supvisors cluster join - --reload")
    alpha.write("rules.xml", f"<root>{''.join(map(RULE.format, programs))}</root>")
    alpha.run("supvisors rules apply rules.xml --yes")


def documented(command: str, host: Host) -> str:
    """Return a command of the documented procedure, for this host."""
    assert f"`{command}`" in PROCEDURE
    return command.replace("NAME", host.name)


def change_version(hosts: Mapping[str, Host], host: Host, version: str) -> None:
    """Follow the documented steps for one host."""
    host.run(documented("supvisors drain NAME", host))
    assert host.name not in wait_until_running(hosts, SERVICES).values()
    host.run(f"apt install -y --allow-downgrades ./{version}.deb")
    host.run(documented("supvisors check", host))
    host.run(documented("systemctl restart supervisor", host))

    # A host shows itself as RUNNING up to a second before the others have reconnected to it.
    status = documented("supvisors status", host)
    for each in hosts.values():
        each.wait_for(f"{status} | grep -E '^{host.name} +RUNNING'")

    versions = documented("supvisors cluster versions NAME", host)
    host.wait_for(f"""{versions} --json | grep '"restart": ""'""")
    host.run(documented("supvisors undrain NAME", host))


def test_rolling_upgrade_and_downgrade_run_nothing_twice_and_keep_stops(tmp_path: Path) -> None:
    with debian_hosts(tmp_path, ("alpha", "beta", "gamma")) as hosts:
        alpha = hosts["alpha"]
        form_cluster(hosts, next_package(tmp_path))
        placement = wait_until_running(hosts, (*SERVICES, *STOPPED))
        alpha.wait_for("supvisors status --check")
        alpha.run("supvisors stop stopped_by_supvisors")
        hosts[placement["stopped_by_supervisorctl"]].run(
            "supervisorctl stop stopped_by_supervisorctl"
        )

        for version in NEXT_VERSION, __version__:
            (master,) = re.findall(r"OPERATION +master (\w+)", alpha.run("supvisors status -a"))
            for name in sorted(hosts, key=master.__eq__):  # the master is last
                change_version(hosts, hosts[name], version)
            alpha.wait_for("supvisors status --check")
            report = alpha.run("supvisors cluster versions --json")
            assert re.findall(r'"(?:package|agent|plugin)": "(.*?)"', report) == [version] * 9

        placement = wait_until_running(hosts, SERVICES)
        runs = logged_runs(hosts)
        print({program: [run.host for run in found] for program, found in runs.items()})
        assert [len(runs[program]) for program in STOPPED] == [1, 1]
        assert all(len(runs[program]) >= 3 for program in SERVICES)  # moved in each direction

        # A second copy that is started by hand shows that the logs reveal a duplicate.
        other = next(host for name, host in hosts.items() if name != placement["web"])
        other.attempt("supervisorctl start web")
        assert wait_for(lambda: duplicated(logged_runs(hosts)), every_s=0.5) == ["web"]
