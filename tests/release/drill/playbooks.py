"""Manages `examples/shop.conf` with Ansible's `supervisorctl` module: `make drill-ansible`."""

from __future__ import annotations

import http.client
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from tests.release.drill.cluster import PACKAGES, form_cluster, install_shop, wait_until
from tests.release.drill.observer import CLIENT, RESPONSE_TIMEOUT_S, status_of
from tests.support.debian.debian_root import debian_root
from tests.support.debian.hosts import COMMAND_TIMEOUT_S, Host, debian_hosts
from tests.support.runner.requirements import REQUIREMENTS, is_available
from tests.support.tree import ROOT

LOGS = ROOT / "build" / "drill-ansible"
PLAYBOOK = Path(__file__).with_name("supervisorctl.yml")
#: `tools/setup.sh ansible` installs them. `ansible-playbook` is among the development tools.
COLLECTIONS = ROOT / "build" / "peers" / "ansible"
NAMES = ("alpha", "beta", "gamma")
#: The subnet of the example's floating address.
SHOP_NETWORK = "192.0.2"
SERVICES = {"floating_address", "redis", "web", "worker"}
#: How long the drill watches for a late start or move after each play.
QUIET_S = 3.0
ROW = "{:<36} {:<24} {:>7}  {}"


class Drill:
    """Plays on one new cluster. Each raises `AssertionError` if it misses its goal.

    Args:
        batch_size: the number of hosts on which Ansible works at once.
    """

    def __init__(self, hosts: Mapping[str, Host], root: Path, batch_size: int) -> None:
        self._hosts = hosts
        self._net = hosts["alpha"].net
        self._root = root
        self._batch_size = batch_size
        self._order: Sequence[str] = NAMES
        self._home = ""

    def run(self) -> None:
        self._play("present", starts=SERVICES)
        standbys = [name for name in NAMES if name != self._home]
        self._order = [self._home, *standbys]
        self._manage_running_shop()

        # The module stops each line of `supervisorctl status`, and so the agents too.
        self._play("stopped", "started", starts=SERVICES, target="all")

        # A standby's start now comes first, and waits in vain for the host that stopped the shop.
        if self._batch_size == 1:
            self._order = [*standbys, self._home]
            self._manage_running_shop()

    def _manage_running_shop(self) -> None:
        self._play("started", starts=set())
        self._play("restarted", starts=SERVICES)
        self._play("stopped", "started", starts=SERVICES)
        self._play("stopped", starts=set())
        self._play("started", starts=SERVICES)

        # As under plain Supervisor, Redis ignores SIGHUP, gunicorn reloads, and the worker dies.
        self._play("signalled", starts={"worker"})

    def _play(self, *states: str, starts: set[str], target: str = "shop:") -> None:
        """Apply the states on every host, and check that exactly the programs in `starts` start."""
        before = self._starts()
        begin_s = time.monotonic()
        self._run_ansible(states, target)
        duration = f"{time.monotonic() - begin_s:.0f} s"

        is_stopped = states[-1] == "stopped"
        if not is_stopped:
            self._wait_until_working()
        time.sleep(QUIET_S)

        started = self._starts() - before
        summary = ", ".join(f"{name} {count}" for (_, name), count in sorted(started.items()))
        print(
            ROW.format(self._title(), f"{' + '.join(states)} {target}", duration, summary),
            flush=True,
        )
        expected = {(self._home, name) for name in starts}
        assert set(started) == expected, f"started {sorted(started)} instead of {sorted(expected)}"

        # Only the worker may start twice, because it also exits when Redis restarts.
        repeated = [name for (_, name), count in started.items() if count > 1 and name != "worker"]
        assert not repeated, f"{repeated} started more than once"

        if is_stopped:
            _, left = self._hosts[self._home].attempt("pgrep -a -u redis,www-data")
            assert not left, f"programs still run after the stop:\n{left}"
        else:
            assert self._order_from_shop() == self._home, "the shop has stopped responding"

    def _run_ansible(self, states: Sequence[str], target: str) -> None:
        """Run the playbook from the client's network, over ssh."""
        variables = {"order": self._order, "batch_size": self._batch_size}
        variables |= {"states": states, "target": target}
        done = subprocess.run(
            [
                *("ip", "netns", "exec", self._net.space(CLIENT)),
                *(Path(sys.executable).with_name("ansible-playbook"), PLAYBOOK, "--verbose"),
                f"--inventory={','.join(NAMES)}",
                f"--extra-vars={json.dumps(variables | self._connection())}",
            ],
            env={
                **os.environ,
                "ANSIBLE_COLLECTIONS_PATH": str(COLLECTIONS),
                "ANSIBLE_HOME": str(LOGS / "ansible-home"),
                "LC_ALL": "C.UTF-8",
            },
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=COMMAND_TIMEOUT_S,
            check=False,
        )
        with (LOGS / "ansible.log").open("a") as log:
            log.write(f"{time.strftime('%X')} {json.dumps(variables)}\n{done.stdout}\n")
        assert done.returncode == 0, f"a task failed ({self._title()}):\n{done.stdout}"

    def _connection(self) -> dict[str, object]:
        """Return the variables with which Ansible logs in to the hosts."""
        return {
            "addresses": {name: self._net.ip(name) for name in NAMES},
            "ansible_host": "{{ addresses[inventory_hostname] }}",
            "ansible_pipelining": True,
            "ansible_private_key_file": str(self._root / "root/.ssh/id_ed25519"),
            "ansible_python_interpreter": "/usr/bin/python3",
            "ansible_ssh_args": f"-o UserKnownHostsFile={self._root}/etc/ssh/ssh_known_hosts",
        }

    def _wait_until_working(self) -> None:
        """Wait until the shop responds, its worker ships an order, and the cluster is healthy."""
        wait_until(self._order_from_shop, "a response at the floating address")
        self._home = self._home or self._order_from_shop()
        home = self._hosts[self._home]
        wait_until(lambda: home.attempt("redis-cli llen orders") == (0, "0\n"), "the worker")
        wait_until(lambda: status_of(home).get("cluster_health") == "Healthy", "a healthy cluster")

    def _order_from_shop(self) -> str:
        """Send an order to the floating address, and return the host that took it, or ''."""

        def request() -> str:
            connection = http.client.HTTPConnection(f"{SHOP_NETWORK}.50", 8000, RESPONSE_TIMEOUT_S)
            with closing(connection), suppress(OSError, http.client.HTTPException):
                connection.request("GET", "/order")
                response = connection.getresponse()
                if response.status == http.client.OK:
                    return response.read().decode().strip()
            return ""

        return self._net.inside(CLIENT, request)

    def _starts(self) -> Counter[tuple[str, str]]:
        """Count the starts in the supervisord logs, by host and program of the shop."""
        starts: Counter[tuple[str, str]] = Counter()
        for name, host in self._hosts.items():
            log = host.path("/var/log/supervisor/supervisord.log").read_text()
            programs = re.findall(r"spawned: '(\w+)'", log)
            starts.update((name, each) for each in programs if each in {*SERVICES, "report"})
        return starts

    def _title(self) -> str:
        if self._batch_size > 1:
            return "in parallel"
        return f"in turn: {', '.join(self._order)}"


@contextmanager
def _new_cluster(root: Path, logs: Path) -> Iterator[Mapping[str, Host]]:
    """Form a cluster whose hosts have the shop's files, but have not loaded them."""
    with (
        tempfile.TemporaryDirectory() as directory,
        debian_hosts(Path(directory), NAMES, root=root, guests=[CLIENT]) as hosts,
    ):
        try:
            net = hosts["alpha"].net
            for name in net.names:
                net.add_address(name, SHOP_NETWORK)
            files = [ROOT / "examples/shop.py"]
            with ThreadPoolExecutor() as pool:
                list(pool.map(lambda host: install_shop(host, files), hosts.values()))
            form_cluster(hosts["alpha"])

            shop = (ROOT / "examples/shop.conf").read_text()
            for host in hosts.values():
                host.write("/etc/supervisor/conf.d/shop.conf", shop)
            yield hosts
        finally:
            for name, host in hosts.items():
                shutil.copytree(host.written_files / "var/log/supervisor", logs / name)


def main() -> None:
    for name in "netns", "mmdebstrap":
        if not is_available(name):
            sys.exit(f"the drill needs {name}. Hint: {REQUIREMENTS[name].fix}")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # remove the hosts, as for Ctrl-C
    shutil.rmtree(LOGS, ignore_errors=True)
    LOGS.mkdir(parents=True)
    begin_s = time.monotonic()
    root = debian_root("drill", PACKAGES)

    print(ROW.format("HOSTS", "STATES", "ANSIBLE", "STARTS"), flush=True)
    for name, batch_size in ("parallel", len(NAMES)), ("serial", 1):
        try:
            with _new_cluster(root, LOGS / name) as hosts:
                Drill(hosts, root, batch_size).run()
        except AssertionError as error:
            sys.exit(f"\nFAILED: {error}\nLogs are in {LOGS}.")
    print(f"PASSED ({(time.monotonic() - begin_s) / 60:.1f} minutes). Logs are in {LOGS}.")


if __name__ == "__main__":
    main()
