"""The ground station of recipes-and-secrets.md, with its files and the real Redis and rsync.

All hosts share one machine. So each has its own directories, and `ssh` runs its command locally.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Final

import pytest

from tests.support.cli.harness import run
from tests.support.docs.pages import chapter
from tests.support.live.cluster import QUICK, LiveCluster
from tests.support.live.harness import free_port, wait_for
from tests.support.live.managed import managed, pid_of, wait_copies
from tests.support.runner.requirements import PEERS
from tests.support.web.harness import tool

pytestmark = [pytest.mark.slow, pytest.mark.needs("redis", "rsync")]

PAGE: Final = chapter("recipes-and-secrets.md", "Secrets, logs and data")
#: It takes the place of the user's web server, and exits if Redis rejects its password.
WEB: Final = """sh -c 'redis-cli -e -p 6379 -a "$(echo "$REDIS_URL" | cut -d: -f3 | cut -d@ -f1)" \
ping && exec sleep 1000'"""
SSH: Final = f"""#!{sys.executable}
import os, sys
host, *command = sys.argv[5:]
here = os.path.dirname(os.path.dirname(os.path.abspath(sys.argv[0])))
there = os.path.join(os.path.dirname(here), host)
os.execvp(command[0], [word.replace(here, there) for word in command])
"""


def file_of(name: str) -> str:
    """Return the block of the page whose first comment names a file."""
    blocks: list[str] = re.findall(r"^```\w+\n(.*?)^```$", PAGE, re.MULTILINE | re.DOTALL)
    return next(each for each in blocks if re.search(rf"^[#;] /\S+/{name}\b", each, re.MULTILINE))


class Station:
    def __init__(self, hosts: LiveCluster, port: int) -> None:
        self.hosts = hosts
        self._port = port
        libraries = ":".join(map(str, PEERS.glob("r*/**/lib/*-linux-gnu")))
        tools = [str(Path(tool(name)).parent) for name in ("redis-server", "rsync")]
        self._variables = {"LD_LIBRARY_PATH": libraries, "PATH": ":".join([*tools, os.defpath])}

        for host in hosts.by_name.values():
            (host.directory / "bin").mkdir()
            (host.directory / "redis").mkdir()
            scripts = {name: file_of(name) for name in ("fetch-data", "station-redis")}
            for name, text in (scripts | {"ssh": SSH}).items():
                (host.directory / "bin" / name).write_text(localized(text, host.directory, port))
                (host.directory / "bin" / name).chmod(0o755)
            path = f"{host.directory}/bin:{self._variables['PATH']}:{os.environ['PATH']}"
            host.environment |= {**self._variables, "PATH": path}
        self.write_secrets("first-password", "first-password", *hosts.names)

    def write_secrets(self, of_server: str, of_clients: str, *names: str) -> None:
        text = file_of("station.env").replace("=first-password", f"={of_server}")
        for name in names:
            file = self.hosts.by_name[name].directory / "station.env"
            file.write_text(text.replace(":first-password", f":{of_clients}"))

    def redis(self, password: str, *command: str) -> str:
        words = ["redis-cli", "-e", "-p", str(self._port), *command]
        variables = {**self._variables, "REDISCLI_AUTH": password}
        return subprocess.check_output(words, env=variables, text=True)

    def cli(self, line: str, status: int = 0) -> str:
        done = run(*line.split(), "-c", self.hosts.by_name["gamma"].conf)
        output = done.stdout + done.stderr
        assert done.returncode == status, f"{output}\n{self.hosts.logs()}"
        assert not re.search("(first|next|last|lats)-password", output)
        return output

    def wait_warnings(self, *expected: str) -> None:
        def found() -> set[str]:
            warnings = self.hosts.status("gamma")["warning_details"]
            return {f"{each['code']} {each['subject']}".strip() for each in warnings}

        wait_for(
            lambda: found() == {*expected}, lambda: str(self.hosts.status("gamma")["warnings"])
        )


def localized(text: str, directory: Path | str, port: int) -> str:
    text = re.sub(r"/var/lib/station|/usr/local(?=/bin)|/etc(?=/station)", str(directory), text)
    return text.replace("/var/log", str(directory)).replace("6379", str(port))


def sections(port: int) -> str:
    """Return the page's configuration without the user's own code, and without other users."""
    text = file_of("station.conf")
    text = re.sub(
        r"(?m)^command = gunicorn.*", lambda _: f"command = {WEB}\nstartretries = 0", text
    )
    text = re.sub(r"(?m)^command = python3.*", "command = sleep 1000", text)
    text = re.sub(r"(?m)^(user =|readiness = http).*\n", "", text)
    text = text.replace("[supvisors_check:redis]", "[supvisors_check:redis]\nallow_root = true")
    return localized(text, "%(here)s", port)


def test_password_is_rotated_and_the_queue_follows_a_drain(tmp_path: Path) -> None:
    port = free_port()
    with managed(tmp_path, "<root/>", QUICK, sections(port)) as hosts:
        station = Station(hosts, port)
        hosts.start()
        wait_copies(hosts, "station:web", ["alpha"])
        station.wait_warnings()
        station.redis("first-password", "rpush", "tasks", "one")

        # The operator forgets beta, and catches up without a further restart.
        station.write_secrets("next-password", "next-password", "alpha", "gamma")
        assert "REDISCLI_AUTH" in station.cli("cluster update --yes --healthy-time 0")
        station.wait_warnings("host_outdated application:station")
        pid = pid_of(hosts, "station:web", "alpha")
        station.write_secrets("next-password", "next-password", "beta")
        station.cli("cluster update --yes --healthy-time 0")
        station.wait_warnings()
        assert pid_of(hosts, "station:web", "alpha") == pid

        # After a mistyped password, even a standby starts with the previous values.
        station.write_secrets('last-password"', "lats-password", *hosts.names)
        station.cli("cluster update --yes --healthy-time 10", status=1)
        reverted = (f"environment_reverted host:{name}" for name in hosts.names)
        station.wait_warnings("update_failed", *reverted)
        station.redis("next-password", "rpush", "tasks", "two")
        station.cli("drain alpha")
        wait_copies(hosts, "station:web", ["beta"])
        assert station.redis("next-password", "lrange", "tasks", "0", "-1") == "one\ntwo\n"
        assert len(list(hosts.by_name["beta"].directory.glob("redis.2*"))) == 1

        station.cli("undrain alpha")
        station.write_secrets("next-password", "next-password", *hosts.names)
        station.wait_warnings()

        station.cli(f"cluster backup {tmp_path}/backup.json")
        stored = [tmp_path / "backup.json", *tmp_path.glob("*/state/**/*")]
        assert [p for p in stored if p.is_file() and b"next-password" in p.read_bytes()] == []


def test_no_task_is_lost_when_each_host_is_rebooted_in_turn(tmp_path: Path) -> None:
    port = free_port()
    with managed(tmp_path, "<root/>", QUICK, sections(port)) as hosts:
        station = Station(hosts, port)
        hosts.start()
        wait_copies(hosts, "station:web", ["alpha"])

        for name, host in hosts.by_name.items():
            station.wait_warnings()
            station.cli("status --check")
            station.redis("first-password", "rpush", "tasks", name)
            station.cli(f"drain {name} --yes")
            host.stop()
            hosts.start(name)
            hosts.wait_operation()
            station.cli(f"undrain {name}")

        station.wait_warnings()
        tasks = station.redis("first-password", "lrange", "tasks", "0", "-1")
        assert tasks.split() == ["alpha", "beta", "gamma"]


def test_host_that_would_not_boot_or_lacks_the_release_is_reported(tmp_path: Path) -> None:
    first = "[program:web]\ncommand = sh -c 'exec sleep 1000' %(here)s/1\nfailover = together\n"
    with managed(tmp_path, "<root/>", QUICK, first + "startsecs = 0\n") as hosts:
        station = Station(hosts, 0)
        hosts.start()
        wait_copies(hosts, "web:web", ["alpha"])

        beta = Path(hosts.by_name["beta"].conf)
        valid = beta.read_text()
        beta.write_text(valid + "\n[program:new]\ncommand = true\nuser = no-such-user\n")
        station.cli("cluster update --yes", status=1)
        station.wait_warnings("configuration_invalid host:beta")
        beta.write_text(valid)

        for name, host in hosts.by_name.items():
            Path(host.conf).write_text(Path(host.conf).read_text().replace("s/1\n", "s/2\n"))
            if name != "beta":
                (host.directory / "2").mkdir()
        station.cli("cluster update --yes --healthy-time 0")
        station.wait_warnings("host_unfit application:web")
        assert hosts.status("gamma")["standbys"]["web"]["ready"] == ["gamma"]
