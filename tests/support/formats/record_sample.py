"""Records what a version of Supvisors stores: `make state-sample`.

    python -m tests.support.formats.record_sample VENV NAME

The version in the virtual environment VENV runs four hosts in NATS mode, which write every kind
of state. The script uses only that version's commands, so it also works for earlier ones. It runs
in private namespaces, which keeps the names and paths of this machine out of the sample.
"""

from __future__ import annotations

import asyncio
import base64
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import nats

from tests.support.formats.stored_types import SAMPLES, UNRELEASED, stored_types
from tests.support.live.harness import wait_for

SITE = Path("/srv")
HOSTS = ("alpha", "beta", "gamma", "delta")
NATS_URL = "nats://127.0.0.1:4222"
CONFIGURATION = """
[supervisord]
identifier = {name}
logfile = %(here)s/supervisord.log
pidfile = %(here)s/supervisord.pid
[unix_http_server]
file = %(here)s/supervisor.sock
[supervisorctl]
serverurl = unix://%(here)s/supervisor.sock
[rpcinterface:supervisor]
supervisor.rpcinterface_factory = supervisor.rpcinterface:make_main_rpcinterface
[rpcinterface:supvisors]
supervisor.rpcinterface_factory = supvisors.plugin:make_supvisors_rpcinterface
[supvisors]
cluster = {url}
directors = alpha
state_dir = %(here)s/state
internal_port = 6{number}001
event_port = 6{number}002
http_port = 6{number}080
[supvisors_hook:pager]
on = alarm, warnings
command = false
retries = 1000
[group:shop]
programs = db, web
failover = together
[program:db]
command = sleep 1000
[program:web]
command = sleep {release}
requires = :db
[program:mailer]
command = sleep 1000
process_name = mailer_%(process_num)d
numprocs = 2
failover = spread
[program:batch]
command = sleep 1000
failover = spread
[program:report]
command = false
startsecs = 0
schedule = 30 2 1 1 *
[program:plain]
command = sleep 1000
"""
CURSOR = """
import asyncio
from supvisors.client import connect
async def main():
    async with connect(port=60002) as stream:
        await asyncio.sleep(1)
        await anext(aiter(stream))
        print(stream.cursor)
asyncio.run(main())
"""


class Site:
    """The four hosts, operated with the programs of one virtual environment."""

    def __init__(self, venv: Path) -> None:
        self.programs = venv / "bin"

    def configure(self, release: int) -> None:
        for number, name in enumerate(HOSTS):
            (SITE / name).mkdir(exist_ok=True)
            text = CONFIGURATION.format(name=name, url=NATS_URL, number=number, release=release)
            (SITE / name / "supervisord.conf").write_text(text)

    def run(self, line: str, program: str = "supvisors", host: str = "alpha") -> str:
        """Return the output of a command, which is repeated while the cluster is not ready."""
        conf = SITE / host / "supervisord.conf"
        command = ["timeout", "60", str(self.programs / program), "-c", str(conf), *line.split()]
        attempts = []

        def succeeds() -> bool:
            attempts.append(subprocess.run(command, capture_output=True, text=True, check=False))
            return attempts[-1].returncode == 0

        wait_for(succeeds, lambda: f"{line}: {attempts[-1].stderr}", timeout_s=30, every_s=1)
        return str(attempts[-1].stdout)

    def shut_down(self, host: str) -> None:
        self.run("shutdown", "supervisorctl", host)
        wait_for(lambda: not (SITE / host / "supervisord.pid").exists())


def operate(site: Site, sample: Path) -> None:
    """Give the commands that fill each file, save a backup and a cursor, and shut down."""
    site.configure(release=1000)
    for name in HOSTS:
        site.run("", "supervisord", name)
    wait_for(lambda: all(each in site.run("status") for each in ("STANDBYS", "delta  RUNNING")))
    for line in ("start shop", "stop batch", "disable batch", "scale mailer:mailer 1"):
        site.run(line)
    site.run("move shop beta")
    site.run("stop plain", "supervisorctl")
    site.configure(release=2000)
    for line in ("cluster update --yes --healthy-time 1", "drain gamma --yes"):
        site.run(line)
    for line in ("cluster promote beta", "pause mailer --reason disks", "start report --no-wait"):
        site.run(line)
    site.run("tokens add deploy --role operate")
    wait_for(lambda: "report" in (SITE / "alpha/state/hooks.json").read_text(), every_s=1)

    site.shut_down("delta")
    for line in ("absent delta", "fence delta", f"cluster backup {SITE}/backup.json"):
        site.run(line)
    shutil.copy(SITE / "backup.json", sample)
    cursor = subprocess.check_output([site.programs / "python", "-c", CURSOR])
    (sample / "cursor.txt").write_bytes(cursor)
    site.shut_down("alpha")
    site.shut_down("beta")
    wait_for((SITE / "gamma/state/last_known.json").exists, "a member without directors saves it")


async def read_stream() -> list[str]:
    """Return the messages of the table's stream in base64."""
    client = await nats.connect(NATS_URL)
    streams = client.jetstream()
    state = (await streams.stream_info("sv_supvisors_table")).state
    numbers = range(state.first_seq, state.last_seq + 1)
    messages = [await streams.get_msg("sv_supvisors_table", each) for each in numbers]
    await client.close()
    return [base64.b64encode(each.data or b"").decode() for each in messages]


def record(venv: Path, sample: Path) -> None:
    """Replace a sample. This process must be the first one in new namespaces."""
    setup = f"ip link set lo up && hostname example && mount -t tmpfs -o mode=755 tmpfs {SITE}"
    subprocess.run(setup, shell=True, check=True)
    server = [str(Path(sys.executable).with_name("nats-server")), "--js", f"--store_dir={SITE}"]
    subprocess.Popen([*server, "--addr", "127.0.0.1"], stderr=subprocess.DEVNULL)

    shutil.rmtree(sample, ignore_errors=True)
    sample.mkdir(parents=True)
    operate(Site(venv), sample)
    (sample / "stream.json").write_text(json.dumps(asyncio.run(read_stream()), indent=0))
    unneeded = shutil.ignore_patterns("lock", "owner.json", "*.log", "spool*", "*-shm", "*.mark")
    shutil.copytree(SITE / "alpha/state", sample / "state", ignore=unneeded)
    shutil.copy(SITE / "gamma/state/last_known.json", sample / "state")
    if sample == UNRELEASED:
        (sample / "types.json").write_text(json.dumps(stored_types(), indent=1, sort_keys=True))


if __name__ == "__main__":
    if os.getpid() != 1:
        namespaces = ["--net", "--uts", "--mount", "--pid", "--mount-proc", "--fork"]
        os.execvp("unshare", ["unshare", *namespaces, sys.executable, *sys.orig_argv[1:]])
    record(Path(sys.argv[1]).absolute(), SAMPLES / sys.argv[2])
