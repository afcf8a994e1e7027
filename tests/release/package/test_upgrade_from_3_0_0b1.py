"""Three running hosts are upgraded from the Debian package of 3.0.0b1 by the documented steps.

The hosts are upgraded one at a time, so agents of both versions work together in between.

The test does not ask Supvisors what runs. It compares the hosts' process tables after each step,
and the programs' own logs reveal a second copy or a restart between two comparisons.
"""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import tempfile
from collections.abc import Mapping
from pathlib import Path

import pytest

from supvisors import __version__
from tests.support.client.builds import build_lock
from tests.support.debian.hosts import MARKS, Host, built_package, debian_hosts
from tests.support.debian.logged_programs import (
    duplicated,
    install_programs,
    logged_runs,
    wait_until_running,
)
from tests.support.debian.pages import sections
from tests.support.runner.requirements import OLD_RELEASE_COMMIT
from tests.support.tree import ROOT

pytestmark = [*MARKS, pytest.mark.needs("debian-12", "release-3.0.0b1")]

STEPS = sections((ROOT / "docs/operations.md").read_text())["Upgrading a cluster"]
SERVICES = ("database", "web", "worker")
STOPPED = ("stopped_by_supvisors", "stopped_by_supervisorctl", "disabled")
#: Calls the HTTP server with a token that 3.0.0b1 has created.
READ_SUMMARY = 'curl -fsS -H "Authorization: Bearer $(cat token)" 127.0.0.1:65080/api/v1/summary'
RULE = """
  <application name="{0}">
    <start_sequence>1</start_sequence>
    <starting_strategy>LESS_LOADED</starting_strategy>
    <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
    <program name="{0}">
      <start_sequence>1</start_sequence>
      <expected_loading>13</expected_loading>
      <liveness tcp="22"/>
    </program>
  </application>
"""


def old_package() -> Path:
    """Return the Debian package of 3.0.0b1. It is built from its commit on first use."""
    package = ROOT / "build" / f"release-{OLD_RELEASE_COMMIT[:8]}.deb"
    script = 'git -C "$0" archive "$1" | tar -x; make deb'
    with build_lock("release-3.0.0b1"), tempfile.TemporaryDirectory(dir=package.parent) as folder:
        if not package.exists():
            command = ["bash", "-eo", "pipefail", "-c", script, str(ROOT), OLD_RELEASE_COMMIT]
            subprocess.run(command, cwd=folder, check=True)
            shutil.move(built_package(Path(folder, "dist")), package)
    return package


def documented(command: str) -> str:
    """Return a command, and require that the documentation has it."""
    assert f"`{command}`" in STEPS
    return command


def process_tables(hosts: Mapping[str, Host]) -> dict[str, tuple[str, int]]:
    """Return the host and the pid of each running program, and require that it has one copy."""
    found = [
        (program, (name, int(pid)))
        for name, host in hosts.items()
        for pid, program in re.findall(
            r"^ *(\d+) \S+ -IS /srv/program\.py (\w+)$", host.run("ps -eww -o pid,args"), re.M
        )
    ]
    assert len(dict(found)) == len(found), f"a program runs twice: {found}"
    return dict(found)


def keys(hosts: Mapping[str, Host]) -> dict[str, str]:
    """Return the checksums of each host's key files, and the public key that it reports."""
    script = "find /var/lib/supvisors/keys -type f | sort | xargs sha256sum; supvisors keys show"
    return {name: host.run(script) for name, host in hosts.items()}


def versions(host: Host) -> list[str]:
    """Return the versions of the package, the agent and the plugin of every host."""
    report = host.run("supvisors cluster versions --json")
    return re.findall(r'"(?:package|agent|plugin)": "(.*?)"', report)


def wait_until_all_hosts_run(host: Host) -> None:
    host.wait_for(
        f"{documented('supvisors status')} > status; cat status\n"
        "test $(grep -cE '^(alpha|beta|gamma) +RUNNING' status) = 3"
    )


def form_old_cluster(hosts: Mapping[str, Host]) -> None:
    """Set up 3.0.0b1 as its tutorial does, start all programs, and then stop some of them."""
    programs = (*SERVICES, *STOPPED)
    for host in hosts.values():
        host.write("old.deb", old_package().read_bytes())
        host.write("new.deb", built_package().read_bytes())
        install_programs(host, programs)
        host.run("apt install -y ./old.deb")
        host.wait_for("supervisorctl pid")
    alpha = hosts["alpha"]
    alpha.run("supvisors init --reload --yes")
    for name in "beta", "gamma":
        alpha.run(f"supvisors cluster invite | ssh {name} supvisors cluster join - --reload")
    hosts["gamma"].run("supvisors tokens add monitor > token")
    wait_until_all_hosts_run(alpha)
    alpha.write("rules.xml", f"<root>{''.join(map(RULE.format, programs))}</root>")
    alpha.run("supvisors rules apply rules.xml --yes")
    placement = wait_until_running(hosts, programs)
    alpha.wait_for("supvisors status --check")
    alpha.run("supvisors stop stopped_by_supvisors disabled; supvisors disable disabled")
    hosts[placement["stopped_by_supervisorctl"]].run("supervisorctl stop stopped_by_supervisorctl")
    wait_until_running(hosts, SERVICES)
    assert versions(alpha) == ["3.0.0b1"] * 9


def upgrade(hosts: Mapping[str, Host], host: Host) -> int:
    """Follow the steps for one host, and return the number of programs that had to move."""
    before = process_tables(hosts)
    staying = {program: place for program, place in before.items() if place[0] != host.name}
    host.run(documented("supvisors drain NAME").replace("NAME", host.name))
    drained = process_tables(hosts)
    assert drained.keys() == set(SERVICES)
    assert all(name != host.name for name, _ in drained.values())
    assert staying.items() <= drained.items()

    host.run("apt install -y ./new.deb")
    host.run(documented("supvisors check"))
    if host.name == "gamma":
        require_new_agent_under_the_old_plugin(hosts, host)

    host.run(documented("systemctl restart supervisor"))
    for each in hosts.values():
        wait_until_all_hosts_run(each)
    report = documented("supvisors cluster versions NAME").replace("NAME", host.name)
    host.wait_for(f"""{report} --json | grep '"restart": ""'""")
    host.run(documented("supvisors undrain NAME").replace("NAME", host.name))
    assert process_tables(hosts) == drained
    return len(before) - len(staying)


def require_new_agent_under_the_old_plugin(hosts: Mapping[str, Host], host: Host) -> None:
    """Reload instead of restarting. The new agent must work, and the HTTP server give a hint."""
    host.run("supervisorctl reload")
    host.wait_for("supervisorctl tail supvisors_http | grep 'restart supervisord'", timeout_s=60)
    for each in hosts.values():
        wait_until_all_hosts_run(each)


def require_applied_rules(hosts: Mapping[str, Host]) -> None:
    """Require the applied rules on every host. No host has them in its `rules_file`."""
    for host in hosts.values():
        applications = json.loads(host.run("supvisors rules show --json"))["applications"]
        assert {
            rule["application_name"]: rule["running_failure_strategy"] for rule in applications
        } == dict.fromkeys((*SERVICES, *STOPPED), "RESTART_PROCESS")
        (web,) = json.loads(host.run("supvisors rules show web --json"))["processes"]
        assert web["expected_loading"] == 13
        assert web["liveness"]["tcp"].endswith(":22")


def test_upgrade_keeps_stops_rules_and_keys_and_runs_nothing_twice(tmp_path: Path) -> None:
    with debian_hosts(tmp_path, ("alpha", "beta", "gamma")) as hosts:
        alpha = hosts["alpha"]
        form_old_cluster(hosts)
        old_keys = keys(hosts)
        assert process_tables(hosts).keys() == set(SERVICES)
        require_applied_rules(hosts)

        (master,) = re.findall(r"OPERATION +master (\w+)", alpha.run("supvisors status -a"))
        moves = 0
        for name in sorted(hosts, key=master.__eq__):  # the master is last
            moves += upgrade(hosts, hosts[name])
            alpha.wait_for("supvisors status --all | grep -E 'Healthy +OPERATION'")
            hosts["gamma"].wait_for(READ_SUMMARY, timeout_s=30)
            require_applied_rules(hosts)

        alpha.wait_for("supvisors status --check")
        assert versions(alpha) == [__version__] * 9
        for host in hosts.values():
            host.wait_for("supvisors status --json | grep -F '\"warnings\": []'")
        hosts["gamma"].wait_for(READ_SUMMARY)
        require_applied_rules(hosts)
        assert keys(hosts) == old_keys
        runs = logged_runs(hosts)
        assert duplicated(runs) == []
        assert sum(len(runs[program]) for program in SERVICES) == len(SERVICES) + moves
        assert [len(runs[program]) for program in STOPPED] == [1, 1, 1]

        # The programs can still start, so only the stops and the disable have prevented it.
        assert alpha.attempt("supvisors start disabled")[0] != 0
        assert process_tables(hosts).keys() == set(SERVICES)
        alpha.run(f"supvisors enable disabled; supvisors start {' '.join(STOPPED)}")
        assert process_tables(hosts).keys() == {*SERVICES, *STOPPED}
