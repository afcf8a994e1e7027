"""Tests the checks of `state_dir`, which the agent and `supvisors check` share."""

from __future__ import annotations

import os
import pwd
from dataclasses import replace
from pathlib import Path

import pytest
import zmq

from supvisors.agent.startup import StartupError, keys_in, open_log, prepare_state_dir
from supvisors.agent.supervisord.tap_frames import HelloFrame
from supvisors.cli.setup.owner import Owner, acting_as
from supvisors.config import HostFacts, Settings, parse_settings
from supvisors.daemon.log import Log
from supvisors.keys import KeyStore
from supvisors.storage.directory_check import StateDir, check_logfile, inspect_state_dir
from tests.support.intruder import NOBODY
from tests.support.messages import assert_mentions
from tests.support.warning_log import WarningLog

FILE = "/etc/supervisord.conf"
FAR = "<alpha>192.0.2.1, <beta>192.0.2.2"
NEAR = "<alpha>127.0.0.1:7001, <beta>localhost:7011, <gamma>[::1]:7021"


def settings(address_list: str, state_dir: Path | None, user: str | None = None) -> Settings:
    options = {"address_list": address_list}
    if state_dir is not None:
        options["state_dir"] = str(state_dir)
    found, _ = parse_settings(
        options, {}, where=where, identifier="alpha", host=HostFacts(("alpha",), ())
    )
    return replace(found, user=user)


def where(option: str) -> tuple[str, int]:
    return FILE, 7


def location(state_dir: Path) -> str:
    """Return the start of a message about the option `state_dir`."""
    return f"{FILE}:7: [supvisors] state_dir = '{state_dir}': "


def inspect(address_list: str, state_dir: Path | None, user: str | None = None) -> StateDir:
    return inspect_state_dir(settings(address_list, state_dir, user), where)


@pytest.mark.parametrize("addresses", ["<alpha>192.0.2.1", NEAR])
def test_one_address_and_loopback_need_no_keys(addresses: str, tmp_path: Path) -> None:
    assert inspect(addresses, None) == StateDir(None, (), ())
    assert inspect(addresses, tmp_path) == StateDir(None, (), ())


@pytest.mark.parametrize("far", ["192.0.2.2", "0.0.0.0", "otherhost", "[2001:db8::1]"])
def test_non_loopback_peer_requires_a_state_dir_with_keys(far: str, tmp_path: Path) -> None:
    found = inspect(f"<alpha>127.0.0.1, <beta>{far}", None)
    (fault,) = map(str, found.faults)
    assert fault.startswith(f"{FILE}:7: [supvisors] state_dir: ")
    assert_mentions(fault, f"<beta>{far}:65001", "%(here)s/state", "'supvisors keys init'")
    found = inspect(f"<alpha>127.0.0.1, <beta>{far}", tmp_path)
    (fault,) = map(str, found.faults)
    assert fault.startswith(location(tmp_path))
    assert_mentions(fault, f"{tmp_path}/keys/self", f"<beta>{far}:65001", "'supvisors keys init'")


def test_missing_peer_key_is_only_a_warning(tmp_path: Path) -> None:
    store = KeyStore(str(tmp_path))
    store.init()
    found = inspect(FAR, tmp_path)
    assert found.keys == store.load()
    assert found.faults == ()
    (warning,) = map(str, found.warnings)
    assert warning.startswith(location(tmp_path))
    assert_mentions(
        warning, "for beta,", "'supvisors keys show'", "'supvisors keys add ADDRESS KEY'"
    )
    store.add("beta", zmq.curve_keypair()[0].decode())
    assert inspect(FAR, tmp_path) == StateDir(store.load(), (), ())


def test_keys_are_used_on_loopback_too(tmp_path: Path) -> None:
    KeyStore(str(tmp_path)).init()
    assert inspect(NEAR, tmp_path).keys is not None
    assert inspect("<alpha>127.0.0.1", tmp_path).keys is not None


def test_world_readable_secret_key_is_an_error_even_on_loopback(tmp_path: Path) -> None:
    store = KeyStore(str(tmp_path))
    store.init()
    os.chmod(store.own_path, 0o644)
    (fault,) = map(str, inspect(NEAR, tmp_path).faults)
    assert_mentions(fault, f"{store.own_path}: ", "mode 0644", "chmod 600", "new key")


def test_invalid_peer_key_is_a_warning(tmp_path: Path) -> None:
    store = KeyStore(str(tmp_path))
    store.init()
    Path(store.directory, "peers", "beta.pub").write_text("rubbish")
    texts = [str(warning) for warning in inspect(FAR, tmp_path).warnings]
    assert len(texts) == 2
    assert_mentions(texts[0], "beta.pub", "40 characters", "has 7", "supvisors keys add beta")
    assert "there is no key for beta" in texts[1]


@pytest.mark.parametrize("parts", [("state",), ("no", "such", "state")])
def test_missing_state_dir_that_can_be_created_causes_no_warning(
    parts: tuple[str, ...], tmp_path: Path
) -> None:
    assert inspect(NEAR, tmp_path.joinpath(*parts)).warnings == ()


def test_warns_when_state_dir_is_a_file(tmp_path: Path) -> None:
    (tmp_path / "state").write_text("")
    (warning,) = map(str, inspect(NEAR, tmp_path / "state").warnings)
    assert_mentions(warning, location(tmp_path / "state"), f"{tmp_path}/state is not a directory")


@pytest.mark.needs("root")
def test_warns_when_the_agents_user_cannot_write_to_state_dir(tmp_path: Path) -> None:
    daemon = pwd.getpwnam("daemon")  # the only member of its group
    (warning,) = map(str, inspect(NEAR, tmp_path, "daemon").warnings)
    assert_mentions(warning, location(tmp_path), "cannot write", f"'chown -R daemon {tmp_path}'")
    (inside,) = inspect(NEAR, tmp_path / "state", "daemon").warnings
    assert inside.hint == (f"Create {tmp_path}/state, and make daemon its owner")
    for mode, owner in ((0o700, daemon.pw_uid), (0o770, 0)):
        os.chmod(tmp_path, mode)
        os.chown(tmp_path, owner, daemon.pw_gid)
        assert inspect(NEAR, tmp_path, str(daemon.pw_uid)) == StateDir(None, (), ())


def test_a_directory_that_others_may_write_to_is_refused(tmp_path: Path) -> None:
    """Both the agent and `supvisors check` report it."""
    tmp_path.chmod(0o777)
    (fault,) = map(str, inspect(NEAR, tmp_path).faults)
    assert_mentions(fault, location(tmp_path), "mode 0777", f"'chmod o-w {tmp_path}'")
    (fault,) = map(str, inspect(NEAR, tmp_path / "a" / "state").faults)
    assert f"state_dir = '{tmp_path}/a/state': {tmp_path}: it is writable by all users" in fault
    with pytest.raises(StartupError, match="mode 0777"):
        keys_in(prepare_state_dir(settings(NEAR, tmp_path), hello()), WarningLog())


@pytest.mark.needs("root")
def test_a_directory_of_another_user_is_refused(tmp_path: Path) -> None:
    state = tmp_path / "state"
    state.mkdir()
    os.chown(state, NOBODY.pw_uid, NOBODY.pw_gid)
    assert inspect(NEAR, state).faults == (), "the agent may run as he"
    with pytest.raises(StartupError, match=r"owned by nobody.*'chown -R root /"):
        keys_in(prepare_state_dir(settings(NEAR, state), hello()), WarningLog())


def test_agent_creates_a_private_state_dir_at_startup(tmp_path: Path) -> None:
    tmp_path.chmod(0o1777)
    keys_in(prepare_state_dir(settings(NEAR, tmp_path / "state"), hello()), WarningLog())
    assert (tmp_path / "state").stat().st_mode & 0o777 == 0o700


@pytest.mark.needs("root")
def test_key_owned_by_another_user_is_an_error(tmp_path: Path) -> None:
    nobody = pwd.getpwnam("nobody")
    store = KeyStore(str(tmp_path))
    store.init()
    os.chown(tmp_path, nobody.pw_uid, nobody.pw_gid)
    (fault,) = map(str, inspect(NEAR, tmp_path, "nobody").faults)
    assert_mentions(fault, f"{store.own_path}: ", "belong to nobody")
    assert f"Run 'chown -R nobody {tmp_path}'" in fault
    os.chown(store.own_path, nobody.pw_uid, nobody.pw_gid)
    assert inspect(NEAR, tmp_path, "nobody").faults == ()


def hello() -> HelloFrame:
    return HelloFrame(1, "b", 1, "alpha", FILE, {}, {})


def test_agent_refuses_to_start_without_required_keys() -> None:
    log = WarningLog()
    with pytest.raises(StartupError, match=f"^{FILE}: .supvisors. state_dir: .*not set.*keys init"):
        keys_in(prepare_state_dir(settings(FAR, None), hello()), log)
    assert log.lines == []


def test_agent_logs_state_dir_warnings_and_starts(tmp_path: Path) -> None:
    log = WarningLog()
    KeyStore(str(tmp_path)).init()
    assert (
        keys_in(prepare_state_dir(settings(FAR, tmp_path), hello()), log)
        == KeyStore(str(tmp_path)).load()
    )
    (text,) = log.lines
    assert "there is no key for beta" in text


def test_agent_runs_without_keys_on_loopback(tmp_path: Path) -> None:
    assert keys_in(prepare_state_dir(settings(NEAR, tmp_path), hello()), WarningLog()) is None


def test_event_host_needs_a_key_of_this_host_and_warns_without_clients(tmp_path: Path) -> None:
    here = replace(settings("alpha", tmp_path), event_host="192.0.2.1")
    (fault,) = map(str, inspect_state_dir(here, where).faults)
    assert_mentions(fault, "192.0.2.1", "event_host")
    assert "Run 'supvisors keys init'." in fault
    KeyStore(str(tmp_path)).init()
    found = inspect_state_dir(here, where)
    assert found.faults == ()
    (warning,) = map(str, found.warnings)
    assert_mentions(warning, "no client key", "192.0.2.1")
    assert "client add NAME KEY" in warning


# --- the log -------------------------------------------------------------------------------


def test_logfile_in_a_world_writable_directory_is_rejected(tmp_path: Path) -> None:
    """A user who can replace a directory with a link could make root overwrite any file."""
    directory = tmp_path / "logs"
    log = Log()
    directory.mkdir()
    path = directory / "agent.log"
    logged = replace(settings(NEAR, None), logfile=str(path))
    directory.chmod(0o777)
    (fault,) = map(str, check_logfile(logged, where))
    assert fault.startswith(f"{FILE}:7: [supvisors] logfile = '{path}': {directory}: ")
    assert_mentions(fault, "mode 0777", f"'chmod o-w {directory}'")
    with pytest.raises(StartupError, match="mode 0777"):
        open_log(logged, hello(), log)
    assert not path.exists()
    directory.chmod(0o775)  # like a group-writable /var/log
    assert check_logfile(logged, where) == ()
    open_log(logged, hello(), log)
    log.close()
    assert path.exists()


@pytest.mark.needs("root")
def test_a_logfile_of_the_previous_user_does_not_prevent_the_start(tmp_path: Path) -> None:
    (path := tmp_path / "agent.log").touch(0o640)
    log = Log()
    with acting_as(Owner(65534, 65534, ())):
        open_log(replace(settings(NEAR, None), logfile=str(path)), hello(), log)
    assert "Permission denied" in log.warnings()[0].title
    log.retry()
    assert not log.warnings()
    log.close()
