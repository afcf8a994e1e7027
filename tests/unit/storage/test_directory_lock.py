"""Only one supervisord uses a `state_dir`."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest
from supervisor.options import UnhosedConfigParser

from supvisors.plugin.config.config_hook import collect
from supvisors.storage.directory_lock import StateDirInUseError, StateDirLock
from supvisors.supervision.instance import Instance, configured, owner_of, pid_namespace
from supvisors.supervision.pid_table import boot_id, start_time

HOLD = """
import fcntl, sys
with open(sys.argv[1], "w") as file:
    fcntl.lockf(file, fcntl.LOCK_EX)
    print(flush=True)
    sys.stdin.read()
"""


@pytest.fixture
def state(tmp_path: Path) -> str:
    (tmp_path / "state").mkdir()
    return str(tmp_path / "state")


def ended(directory: Path, name: str, pid: int = 1) -> Instance:
    """Return the record of a supervisord that does not run any more."""
    conf = directory / f"{name}.conf"
    conf.touch()
    instance = configured(str(conf), f"/{name}.pid", [{"file": f"/{name}.sock"}])
    return replace(instance, pid=pid, boot="earlier")


def test_restarted_supervisord_reacquires_its_state_directory(tmp_path: Path, state: str) -> None:
    StateDirLock(state, ended(tmp_path, "prod")).acquire()
    successor = replace(ended(tmp_path, "prod", 2), servers=["/moved.sock"])
    StateDirLock(state, successor).acquire()
    assert owner_of(state) == successor


def test_another_supervisord_is_refused_until_the_owners_configuration_file_is_deleted(
    tmp_path: Path, state: str
) -> None:
    StateDirLock(state, ended(tmp_path, "staging")).acquire()
    lock = StateDirLock(state, ended(tmp_path, "prod", 2))
    with pytest.raises(StateDirInUseError, match=r"staging\.conf.*owner\.json") as raised:
        lock.acquire()
    assert not raised.value.is_temporary
    (tmp_path / "staging.conf").unlink()
    lock.acquire()


def test_second_run_is_refused_while_the_first_is_alive(tmp_path: Path, state: str) -> None:
    first = replace(
        ended(tmp_path, "prod", os.getpid()),
        started=start_time(os.getpid()) or 0,
        boot=boot_id(),
        pid_namespace=pid_namespace(),
    )
    StateDirLock(state, first).acquire()
    with pytest.raises(StateDirInUseError, match=f"pid {os.getpid()}") as raised:
        StateDirLock(state, ended(tmp_path, "prod")).acquire()
    assert raised.value.is_temporary


def test_lock_of_another_process_is_reported_while_it_is_held(tmp_path: Path, state: str) -> None:
    lock = StateDirLock(state, ended(tmp_path, "prod"))
    command = [sys.executable, "-c", HOLD, f"{state}/lock"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout is not None
        holder.stdout.readline()
        lock.refresh()
        assert lock.warnings()[0].code == "state_dir_in_use"
        assert owner_of(state) is None
    lock.refresh()
    assert lock.warnings() == ()


def test_directory_is_acquired_again_after_it_was_missing(tmp_path: Path, state: str) -> None:
    instance = ended(tmp_path, "prod")
    lock = StateDirLock(state, instance)
    lock.acquire()
    shutil.rmtree(state)
    lock.acquire()
    os.mkdir(state)
    lock.refresh()
    assert owner_of(state) == instance
    assert Path(state, "lock").stat().st_mode & 0o077 == 0


@pytest.mark.parametrize(
    ("text", "is_same"),
    [
        ("[unix_http_server]\nfile = %(here)s/s.sock", True),
        ("[inet_http_server]\nport = 127.0.0.1:9001", True),
        ("[unix_http_server]\nfile = s.sock", False),
        ("[unix_http_server]\nfile = /run/%(ENV_STAGE)s.sock", False),
        ("[unix_http_server]\nfile = %(here)s/%(host_node_name)s.sock", False),
        ("[inet_http_server]\nport = 127.0.0.1:%(ENV_PORT)s", False),
        ("[include]\nfiles = %(ENV_STAGE)s/*.conf", False),
    ],
)
def test_config_path_alone_identifies_a_supervisord_only_if_its_addresses_are_fixed(
    text: str, is_same: bool
) -> None:
    parser = UnhosedConfigParser()
    parser.read_string(text)
    is_fixed = collect(parser, "/s.conf", "/", {}).has_fixed_addresses
    old, new = (
        configured("/s.conf", f"/{n}.pid", [{"file": f"/{n}.sock"}], has_fixed_addresses=is_fixed)
        for n in ("old", "new")
    )
    assert old.is_same(new) == is_same
