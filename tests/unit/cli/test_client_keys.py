"""`supvisors keys client`: creating, authorizing and removing the key of an event client."""

from __future__ import annotations

import json
import os
from pathlib import Path

import pytest
import zmq

from supvisors.cli.commands.client_keys import show
from supvisors.client.errors import CommandError
from supvisors.keys import KeyKind, KeyStore, make_pair_file
from tests.support.cli.harness import BASE, check_one_line, run, write
from tests.support.messages import assert_mentions

pytestmark = pytest.mark.slow  # each test runs the command

OPTIONS = "address_list = alpha\nevent_host = 127.0.0.9\nstate_dir = %(here)s/state\n"


@pytest.fixture
def conf(tmp_path: Path) -> Path:
    return write(tmp_path, f"{BASE}[supvisors]\n{OPTIONS}")


def store(conf: Path) -> KeyStore:
    return KeyStore(str(conf.parent / "state"))


def test_a_client_key_can_be_created_added_and_removed(conf: Path, tmp_path: Path) -> None:
    assert run("keys", "init", "-c", conf).returncode == 0
    file = tmp_path / "viewer.key"
    made = run("keys", "client", "make", file)
    assert (made.returncode, made.stderr) == (0, "")
    public = made.stdout.strip()
    secret = file.read_text().strip()
    assert zmq.curve_public(secret.encode()).decode() == public
    assert os.stat(file).st_mode & 0o777 == 0o600
    done = run("keys", "client", "add", "viewer", public, "-c", conf)
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")
    assert store(conf).load().clients == {"viewer": public}
    assert store(conf).load().peers == {}
    assert run("keys", "client", "list", "-c", conf).stdout == f"viewer  {public}\n"
    listed = json.loads(run("keys", "client", "list", "--json", "-c", conf).stdout)
    assert listed == {"clients": [{"name": "viewer", "key": public}]}
    assert run("keys", "client", "remove", "viewer", "-c", conf).returncode == 0
    assert store(conf).load().clients == {}
    check_one_line(
        run("keys", "client", "remove", "viewer", "-c", conf), 1, "no key is stored under this name"
    )


def test_an_existing_key_file_is_never_overwritten(tmp_path: Path) -> None:
    file = tmp_path / "viewer.key"
    file.write_text("mine")
    check_one_line(run("keys", "client", "make", file), 1, "the file already exists")
    assert file.read_text() == "mine"


def test_the_key_of_a_host_cannot_be_added_as_a_client_key(conf: Path) -> None:
    store(conf).init()
    key = run("keys", "client", "make", conf.parent / "a").stdout.strip()
    store(conf).add("beta", key)
    words = ("already belongs to the host beta", "'supvisors keys client make'")
    check_one_line(run("keys", "client", "add", "viewer", key, "-c", conf), 1, *words)
    assert store(conf).others(KeyKind.CLIENT) == {}


def test_adding_a_client_key_warns_when_event_host_is_not_set(tmp_path: Path) -> None:
    conf = write(tmp_path, f"{BASE}[supvisors]\nstate_dir = %(here)s/state\n")
    store(conf).init()
    key = run("keys", "client", "make", tmp_path / "a").stdout.strip()
    done = run("keys", "client", "add", "viewer", key, "-c", conf)
    assert done.returncode == 0
    assert "until you set event_host" in done.stderr


def test_event_host_needs_a_key(conf: Path) -> None:
    done = run("check", conf)
    assert done.returncode == 1
    assert_mentions(done.stdout, "127.0.0.9", "event_host", "supvisors keys init")
    store(conf).init()
    done = run("check", conf)
    assert done.returncode == 0
    assert_mentions(done.stdout, "no client key", "127.0.0.9")


def test_a_world_readable_secret_key_is_rejected(tmp_path: Path) -> None:
    file = tmp_path / "viewer.key"
    assert run("keys", "client", "make", file).returncode == 0
    file.chmod(0o644)
    done = run("events", "--port", "1", "--server-key", 40 * "a", "--key", file)
    check_one_line(done, 1, "other users can read this secret key file", f"'chmod 600 {file}'")


def test_show_prints_the_public_key_of_a_secret_key_file(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "viewer.key"
    public = make_pair_file(str(file))
    show(str(file))
    assert capsys.readouterr().out == f"{public}\n"
    file.chmod(0o640)
    with pytest.raises(CommandError, match=r"mode 0640.*chmod 600"):
        show(str(file))
    with pytest.raises(CommandError, match=r"does not exist.*keys client make FILE"):
        show(str(tmp_path / "none"))
