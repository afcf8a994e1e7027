"""The state files and backups that release 3.0.0b1 wrote are still read correctly.

The agents of that release wrote the files in `release_3_0_0b1/`. Never edit or regenerate them.
Their keys and tokens were used nowhere else.

In the following clusters, the rules started the job `shop:migrate`, and then `db`, `mailer` and
`cache`. An operator then started `report`, stopped `mailer`, and stopped and disabled `cache`.

- `single` is the `state_dir` of a cluster with one host.
- `director` is that of alpha in a star, without its journal. beta and gamma were promoted.
  gamma was drained and marked as absent, and the member far was fenced. Then beta's agent hung,
  and an operator stopped `report`.
- `plugin` has the PID table of `single`, and the file that its plugin wrote later, when
  `supervisorctl` stopped `db` while the agent was down.

`member` has the files that only members or hosts in NATS mode write, from another cluster.

`alpha`, `beta` and `backup.json` are from a cluster with other rules. An operator had applied
`rules.xml`, and had moved the application from alpha to beta.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from supvisors.agent import backup_file
from supvisors.core.protocol.records import Assignment
from supvisors.daemon.log import Log
from supvisors.daemon.position_file import PositionFile
from supvisors.domain.runs import CauseCode, Origin, Phase
from supvisors.journal.spool import parse_item
from supvisors.keys.store import KeyStore
from supvisors.plugin.guard import Guard
from supvisors.plugin.recovery.run_files import RunFiles
from supvisors.storage.record_file import ALARMS, INSTRUCTIONS, LAST_KNOWN, StateFile
from supvisors.storage.saved_records import SavedRecords
from supvisors.storage.table_file import TableFile
from supvisors.storage.tokens import TokenStore
from supvisors.supervision.instance import owner_of
from supvisors.supervision.pid_table import PidEntry, survivors
from supvisors.web.hooks.store import HookStore
from tests.support.live.harness import LiveHost, wait_for
from tests.support.live.managed import managed, pid_of, programs, wait_copies

FILES = Path(__file__).with_name("release_3_0_0b1")
NAMES = ("alpha", "beta")
RULES_DIGEST = "4b2f529f5e6d"
TOKEN = "sv1_monitor_mtQHPU8D3E64jhtIrLk5jkNhpc3784-e2FsfY5I6bGU"


def copy_of(name: str, directory: Path) -> str:
    """Copy a state directory, and restore the private modes that Git does not keep."""
    state_dir = directory / "state"
    shutil.copytree(FILES / name, state_dir)
    for path in state_dir, *state_dir.rglob("*"):
        path.chmod(0o700 if path.is_dir() else 0o600)
    return str(state_dir)


def test_assignment_table_keeps_its_runs(tmp_path: Path) -> None:
    table = TableFile(copy_of("director", tmp_path)).load().table
    runs = {
        record.namespec: (record.run.address, record.run.phase)
        for record in table.records
        if isinstance(record, Assignment) and record.run is not None
    }
    assert runs == {
        "shop:migrate": ("alpha", Phase.COMPLETED),
        "shop:db": ("alpha", Phase.RUNNING),
        "shop:report": ("alpha", Phase.RUNNING),  # without a quorum, its stop was not committed
        "shop:mailer": ("alpha", Phase.STOPPED_BY_COMMAND),
        "shop:cache": ("alpha", Phase.STOPPED_BY_COMMAND),
    }
    kinds = {record.key[0] for record in table.records}
    assert kinds == {"voters", "cluster", "host", "rules", "slot", "desired", "directors"}


def test_records_of_a_director_keep_their_values(tmp_path: Path) -> None:
    records = SavedRecords(copy_of("director", tmp_path), Log())
    started = records.load({})
    directors = records.load_directors(is_mesh=False)

    assert [each.address for each in started.fences if each.fenced] == ["far"]
    assert [each.address for each in started.absences if each.absent] == ["gamma"]
    assert [each.name for each in started.desired if each.stop.timestamp] == ["shop:report"]
    assert [(each.address, len(each.processes)) for each in started.reports] == [("beta", 7)]
    assert [each.name for each in records.load_roster()] == ["alpha", "beta", "gamma", "far"]
    assert directors is not None
    assert [each.name for each in directors.directors] == ["alpha", "beta", "gamma"]
    assert records.load_rules().digest == RULES_DIGEST
    assert records.warnings() == ()


def test_instructions_for_the_plugin_keep_stops_and_disables(tmp_path: Path) -> None:
    (instructions,) = StateFile(copy_of("director", tmp_path), INSTRUCTIONS).load()
    stopped = {each.namespec: each.is_disabled for each in instructions.programs if each.stopped_at}
    assert stopped == {"shop:cache": True, "shop:mailer": False, "shop:report": False}


def test_raised_alarms_are_remembered(tmp_path: Path) -> None:
    (alarm,) = StateFile(copy_of("director", tmp_path), ALARMS).load()
    assert alarm.application_name == "ntp"


def test_keys_tokens_and_queued_notifications_remain_valid(tmp_path: Path) -> None:
    state_dir = copy_of("director", tmp_path)
    keys = KeyStore(state_dir)
    assert len(keys.public()) == 40
    assert keys.peers().keys() == {"beta", "gamma", "far"}
    assert TokenStore(state_dir).verify(TOKEN) is not None
    (notification,) = HookStore(state_dir, Log()).state.backlogs["ops"].waiting
    assert notification.text == "shop:migrate is EXITED on alpha (exit code 0)"


def test_files_of_a_member_keep_their_states(tmp_path: Path) -> None:
    state_dir = copy_of("member", tmp_path)
    (known,) = StateFile(state_dir, LAST_KNOWN).load()
    assert [each.address_name for each in known.addresses] == ["alpha", "beta", "far", "gamma"]
    assert PositionFile(f"{state_dir}/stream.mark").read() == ("8a0b56d09ce1275b", 7)
    items = map(parse_item, Path(state_dir, "journal/spool.1").read_bytes().splitlines(True))
    assert [tuple(item.id) for item in items if item] == [
        ("far", "8a0b56d09ce1275b", number) for number in (5, 6)
    ]


def test_owner_of_a_state_dir_is_recognised(tmp_path: Path) -> None:
    owner = owner_of(copy_of("single", tmp_path))
    assert owner is not None
    assert list(owner.conf) == ["/srv/cluster/supervisord.conf"]


def test_pid_table_keeps_the_running_processes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(PidEntry, "is_running", lambda _entry: True)
    path = str(shutil.copy(FILES / "plugin/programs", tmp_path))
    writer = json.loads(Path(path).read_text().splitlines()[0])

    entries = {entry.namespec: entry for entry in survivors(path, writer["pid"])}

    assert entries.keys() == {"supvisors:supvisors", "shop:db", "shop:report"}
    report = entries["shop:report"]
    assert report.run is not None
    assert (report.run.origin, report.cause.code) == (Origin.MASTER, CauseCode.OPERATOR)


def test_run_files_of_the_plugin_keep_stops_and_ended_runs(tmp_path: Path) -> None:
    state_dir = copy_of("single", tmp_path)
    shutil.copy(FILES / "plugin/local_stops.json", state_dir)
    files = RunFiles(Guard())
    options: Any = SimpleNamespace(pidhistory={})
    files.open(options, state_dir, os.geteuid())

    assert files.local_stops() == {"shop:db"}
    stopped = {each.namespec for each in files.instructions().programs if each.stopped_at}
    assert stopped == {"shop:cache", "shop:mailer"}
    ended = {each.namespec: each.run.phase for each in files.take_ended_runs() if each.run}
    assert ended["shop:migrate"] is Phase.COMPLETED


def test_backup_of_a_star_keeps_its_hosts_and_commands() -> None:
    backup = backup_file.decode((FILES / "star_backup.json").read_text())
    assert [each.name for each in backup.roster] == ["alpha", "beta", "gamma", "far"]
    assert backup.directors == ("alpha", "beta", "gamma")
    assert [each.address for each in backup.fences] == ["far"]
    assert backup.absent == ("gamma",)
    stopped = {each.name or each.address for each in backup.desired if each.stop.timestamp}
    assert stopped == {"gamma", "shop:cache", "shop:mailer"}


@contextmanager
def single_host(directory: Path) -> Iterator[LiveHost]:
    """Run a host that has the programs of `shop`, but no rules file."""
    host = LiveHost(directory)
    host.write(
        programs(
            {"shop": ("migrate", "db", "mailer", "cache", "report")},
            {"migrate": "true"},
            {"migrate": "autorestart = false"},
        ),
        f"address_list = alpha\nevent_port = {host.event_port}\n"
        "state_dir = %(here)s/state\njournal_max_days = 3650\n",
    )
    try:
        host.start()
        wait_for(lambda: host.rpc().supvisors.get_status()["master"], host.agent_log)
        yield host
    finally:
        host.clean()


def run_supvisors(host: LiveHost, *arguments: str | Path) -> str:
    command = [sys.executable, "-m", "supvisors.cli", *map(str, arguments), "-c", str(host.conf)]
    return subprocess.check_output(command, text=True, timeout=60)


def assert_commands_apply(host: LiveHost) -> None:
    host.wait_state("shop:db", "RUNNING")
    host.wait_state("shop:report", "RUNNING")
    status = host.rpc().supvisors.get_status()
    wanted = {each["name"]: each["wanted"] for each in status["intents"]}
    assert (wanted["shop:mailer"], wanted["shop:cache"]) == ("stopped", "disabled")
    assert [host.info(f"shop:{name}")["start"] for name in ("mailer", "cache")] == [0, 0]


@pytest.mark.slow
def test_host_continues_with_the_commands_and_events_in_its_state_dir(tmp_path: Path) -> None:
    copy_of("single", tmp_path)
    with single_host(tmp_path) as host:
        assert_commands_apply(host)
        assert not list((tmp_path / "state").rglob("*damaged*"))
        # mailer has not run in this supervisord, so its events come from the old journal.
        output = run_supvisors(host, "events", "event", "--since", "2026-01-01T00:00", "--json")
        assert any("mailer" in line for line in output.splitlines()), output


@pytest.mark.slow
def test_backup_is_restored_on_an_empty_host(tmp_path: Path) -> None:
    with single_host(tmp_path) as host:
        run_supvisors(host, "cluster", "restore", FILES / "single_backup.json", "--yes", "--force")
        assert_commands_apply(host)


@pytest.mark.slow
def test_application_keeps_its_host_and_its_rules_count_as_applied(tmp_path: Path) -> None:
    rules = (FILES / "rules.xml").read_text()
    written = programs({"shop": ("web", "worker")})
    with managed(tmp_path, rules, written=written, names=NAMES) as hosts:
        for name in NAMES:
            state_dir = shutil.copytree(FILES / name, tmp_path / name / "state")
            for path in state_dir, *state_dir.iterdir():
                path.chmod(0o700 if path.is_dir() else 0o600)
        hosts.start()
        for namespec in ("shop:web", "shop:worker"):
            wait_copies(hosts, namespec, ["beta"])
        pid = pid_of(hosts, "shop:web", "beta")
        assert not list(tmp_path.rglob("*damaged*"))

        alpha = hosts.by_name["alpha"]
        assert "rules.xml" not in str(hosts.status("alpha")["warnings"])
        run_supvisors(alpha, "cluster", "restore", FILES / "backup.json", "--yes", "--force")
        applied = alpha.rpc().supvisors.apply_rules(rules, "rules.xml", False)
        assert (applied["changes"], applied["hosts"]) == ([], dict.fromkeys(NAMES, "applied"))
        assert pid_of(hosts, "shop:web", "beta") == pid
