"""Three running hosts are upgraded and downgraded one at a time, as docs/operations.md describes.

The test does not ask Supvisors what ran. Each program logs its own start and exit, with the
monotonic clock that all hosts share.
"""

from __future__ import annotations

import itertools
import math
import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from supvisors import __version__
from tests.live.harness import wait_for
from tests.package.debian_root import ROOT
from tests.package.hosts import (
    MARKS,
    NEXT_VERSION,
    Host,
    built_package,
    debian_hosts,
    next_package,
)
from tests.package.pages import sections

pytestmark = MARKS

PROCEDURE = sections((ROOT / "docs" / "operations.md").read_text())["Upgrading a cluster"]
SERVICES = ("database", "web", "worker")
STOPPED = ("stopped_by_supvisors", "stopped_by_supervisorctl")
RUN_LOG = "/var/log/runs"
#: It exits slowly, so that a replacement that does not wait for the exit overlaps with it.
PROGRAM = f"""
import os, signal, sys, time

def log(event):
    with open("{RUN_LOG}", "a") as file:
        print(sys.argv[1], os.getpid(), event, time.monotonic(), file=file)

signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
log("start")
signal.sigwait([signal.SIGTERM])
time.sleep(1)
log("exit")
"""
SECTION = "[program:{0}]\ncommand = python3 -IS /srv/program.py {0}\nautostart = false\n"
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


@dataclass
class Run:
    """One execution of a program, as the program logged it."""

    host: str
    start_s: float
    exit_s: float = math.inf


def logged_runs(hosts: Mapping[str, Host]) -> dict[str, list[Run]]:
    """Return the runs of each program on all hosts, in the order of their starts."""
    runs: dict[str, list[Run]] = {program: [] for program in (*SERVICES, *STOPPED)}
    for name, host in hosts.items():
        by_pid = {}
        for line in host.run(f"cat {RUN_LOG}").splitlines():
            program, pid, event, time_s = line.split()
            if event == "start":
                by_pid[pid] = Run(name, float(time_s))
                runs[program].append(by_pid[pid])
            else:
                by_pid[pid].exit_s = float(time_s)
    return {program: sorted(found, key=lambda run: run.start_s) for program, found in runs.items()}


def duplicated(runs: Mapping[str, list[Run]]) -> list[str]:
    """Return the programs that had two copies at some time."""
    return [
        program
        for program, found in runs.items()
        if any(later.start_s < earlier.exit_s for earlier, later in itertools.pairwise(found))
    ]


def wait_until_running(hosts: Mapping[str, Host], programs: tuple[str, ...]) -> dict[str, str]:
    """Wait until exactly these programs run, and return the host of each."""

    def placement() -> dict[str, str]:
        runs = logged_runs(hosts)
        assert duplicated(runs) == [], runs
        now = {name: run.host for name in runs for run in runs[name] if run.exit_s == math.inf}
        return now if now.keys() == set(programs) else {}

    return wait_for(placement, f"exactly {programs} to run", every_s=0.5)


def form_cluster(hosts: Mapping[str, Host], newer: Path) -> None:
    """Install the release, and start all programs. Each host also gets the newer package."""
    programs = (*SERVICES, *STOPPED)
    for host in hosts.values():
        host.write(f"{__version__}.deb", built_package().read_bytes())
        host.write(f"{NEXT_VERSION}.deb", newer.read_bytes())
        host.write(RUN_LOG, "")
        host.write("/srv/program.py", PROGRAM)
        host.write("/etc/supervisor/conf.d/programs.conf", "".join(map(SECTION.format, programs)))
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
    host.wait_for(f"{documented('supvisors status', host)} | grep -E '^{host.name} +RUNNING'")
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
            (master,) = re.findall(r"OPERATION +master (\w+)", alpha.run("supvisors status"))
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
