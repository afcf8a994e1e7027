"""`supvisors keys`: creating, listing and exchanging the keys of hosts."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
import zmq

from supvisors.keys import KeyKind, KeyStore
from supvisors.keys.rotation import KeyRotation
from tests.support.cli.harness import BASE, check_one_line, run, write
from tests.support.cli.keys import new_key
from tests.support.intruder import NOBODY, common_directory

pytestmark = pytest.mark.slow  # each test runs the command

OPTIONS = "address_list = <alpha>192.0.2.1, <beta>192.0.2.2\nstate_dir = %(here)s/state\n"


@pytest.fixture
def conf(tmp_path: Path) -> Path:
    return write(tmp_path, f"{BASE}[supvisors]\n{OPTIONS}")


def store(conf: Path) -> KeyStore:
    return KeyStore(str(conf.parent / "state"))


def test_the_output_of_show_can_be_added_on_another_host(conf: Path, tmp_path: Path) -> None:
    other = write(tmp_path / "other", f"{BASE}[supvisors]\n{OPTIONS}".replace("= alpha", "= beta"))
    for file in (conf, other):
        assert run("keys", "init", "-c", file).returncode == 0
    shown = run("keys", "show", "-c", other)
    assert (shown.returncode, shown.stderr) == (0, "")
    done = run("keys", "add", "beta", shown.stdout, "-c", conf)
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")
    assert store(conf).load().peers == {"beta": store(other).public()}


def test_a_key_is_added_from_standard_input(conf: Path) -> None:
    store(conf).init()
    key = new_key()
    done = run("keys", "add", "beta", "-", "-c", conf, stdin=f"{key}\n")
    assert (done.returncode, done.stderr) == (0, "")
    assert store(conf).load().peers == {"beta": key}


def test_init_prints_the_next_steps_and_never_overwrites_a_key(conf: Path) -> None:
    done = run("keys", "init", "-c", conf)
    assert (done.returncode, done.stdout) == (0, "")
    public = store(conf).public()
    assert f"supvisors keys add alpha '{public}'" in done.stderr
    assert "supervisorctl restart supvisors" in done.stderr
    assert store(conf).load().secret not in done.stderr
    words = ("never overwritten", store(conf).own_path, "'supvisors keys show'")
    check_one_line(run("keys", "init", "-c", conf), 1, *words)
    assert store(conf).public() == public


def set_up_by_command(tmp_path: Path, address_list: str) -> Path:
    """Write the options that `init` or `cluster join` leaves, and return the file."""
    options = f"address_list = {address_list}\nstate_dir = %(here)s/state\nrequire_keys = true\n"
    return write(tmp_path, f"{BASE}[supvisors]\n{options}")


def test_init_needs_force_on_a_first_host_that_has_lost_its_state(tmp_path: Path) -> None:
    conf = set_up_by_command(tmp_path, "<alpha>192.0.2.1")
    words = ("second cluster", "rejoining-after-a-loss-of-state", "--force")
    check_one_line(run("keys", "init", "-c", conf), 1, *words)
    assert not store(conf).has_own()

    assert run("keys", "init", "--force", "-c", conf).returncode == 0
    check_one_line(run("keys", "init", "-c", conf), 1, "never overwritten")


def test_init_replaces_a_revoked_key_of_a_first_host_that_has_its_roster(tmp_path: Path) -> None:
    conf = set_up_by_command(tmp_path, "<alpha>192.0.2.1")
    (tmp_path / "state").mkdir(0o700)
    (tmp_path / "state" / "roster.json").touch()
    assert run("keys", "init", "-c", conf).returncode == 0


def test_init_accepts_require_keys_on_a_host_that_needs_others_for_a_quorum(tmp_path: Path) -> None:
    conf = set_up_by_command(tmp_path, "<alpha>192.0.2.1, <beta>192.0.2.2, <gamma>192.0.2.3")
    assert run("keys", "init", "-c", conf).returncode == 0


@pytest.mark.parametrize("name", ["beta", "gamma"])
def test_remove_deletes_the_key_of_a_host(name: str, conf: Path) -> None:
    store(conf).init()
    store(conf).add(name, new_key())
    assert run("keys", "remove", name, "-c", conf).returncode == 0
    assert store(conf).peers() == {}
    check_one_line(run("keys", "remove", name, "-c", conf), 1, "no key is stored under this name")


def test_list_shows_hosts_with_and_without_keys(conf: Path) -> None:
    assert run("keys", "list", "-c", conf).stdout.splitlines() == [
        f"alpha  {'no key':40}  this host",
        "beta   no key",
    ]
    store(conf).init()
    public = store(conf).public()
    key = new_key()
    unlisted_key = new_key()
    store(conf).add("beta", key)
    store(conf).add("gamma", unlisted_key)
    assert run("keys", "list", "-c", conf).stdout.splitlines() == [
        f"alpha  {public}  this host",
        f"beta   {key}",
        f"gamma  {unlisted_key}  not in address_list",
    ]


def test_list_shows_pending_keys_of_this_host_and_of_others(conf: Path) -> None:
    public = store(conf).init()
    key = new_key()
    pending = new_key()
    store(conf).add("beta", key)
    store(conf).add_pending("beta", pending)
    rotation = KeyRotation(store(conf))
    rotation.begin()
    own_pending = rotation.pair()[0]
    assert run("keys", "list", "-c", conf).stdout.splitlines() == [
        f"alpha  {public}  this host",
        f"alpha  {own_pending}  pending",
        f"beta   {key}",
        f"beta   {pending}  pending",
    ]
    rows = json.loads(run("keys", "list", "--json", "-c", conf).stdout)["addresses"]
    assert [row["pending"] for row in rows] == [own_pending, pending]


@pytest.mark.parametrize("kind", KeyKind)
def test_add_changes_a_known_key_only_with_replace(kind: KeyKind, conf: Path) -> None:
    add = ("keys", *["client"] * (kind is KeyKind.CLIENT), "add", "-c", str(conf), "beta")
    old = new_key()
    new = new_key()
    store(conf).add("beta", old, kind)
    assert run(*add, "--", old).returncode == 0
    check_one_line(run(*add, "--", new), 1, old, "--replace")
    assert store(conf).others(kind) == {"beta": old}
    assert run(*add, "--replace", "--", new).returncode == 0
    assert store(conf).others(kind) == {"beta": new}


def test_show_and_list_support_json_output(conf: Path) -> None:
    store(conf).init()
    public = store(conf).public()
    assert json.loads(run("keys", "show", "--json", "-c", conf).stdout) == {
        "address": "alpha",
        "key": public,
    }
    assert json.loads(run("keys", "list", "--json", "-c", conf).stdout) == {
        "local": "alpha",
        "addresses": [
            {"address": "alpha", "key": public, "pending": None, "listed": True},
            {"address": "beta", "key": None, "pending": None, "listed": True},
        ],
    }


def test_a_key_that_starts_with_a_dash_needs_the_double_dash_separator(conf: Path) -> None:
    """One in 85 keys created by other tools starts with a dash."""
    key = zmq.curve_keypair()[0].decode()
    while not key.startswith("-"):
        key = zmq.curve_keypair()[0].decode()
    assert run("keys", "add", "beta", key, "-c", conf).returncode == 2
    assert run("keys", "add", "-c", conf, "beta", "--", key).returncode == 0
    assert store(conf).peers() == {"beta": key}


def test_adding_a_key_for_an_unlisted_host_succeeds_with_a_warning(conf: Path) -> None:
    done = run("keys", "add", "gamma", new_key(), "-c", conf)
    assert done.returncode == 0
    assert "gamma is not in address_list" in done.stderr
    assert list(store(conf).peers()) == ["gamma"]


@pytest.mark.parametrize(
    ("args", "message"),
    [
        (["show"], ["keys/self: this host has no key yet", "Run 'supvisors keys init'"]),
        (["add", "beta", "x"], ["beta.pub: a key must have 40 characters, but this one has 1"]),
        (["add", "alpha", "x"], ["alpha is this host", "run this command on the other hosts"]),
        (["add", "../self", "x"], ["'../self' is not a valid name for a host"]),
        (["remove", "beta"], ["beta.pub: no key is stored under this name"]),
    ],
)
def test_a_failed_keys_command_prints_one_line_with_a_hint(
    args: list[str], message: list[str], conf: Path
) -> None:
    check_one_line(run("keys", *args, "-c", conf), 1, *message)


def test_adding_the_local_key_for_a_peer_is_rejected(conf: Path) -> None:
    store(conf).init()
    done = run("keys", "add", "beta", store(conf).public(), "-c", conf)
    check_one_line(done, 1, "the given key is this host's own key")


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("state_dir = none\n", ["[supvisors] state_dir is none", "state_dir = %(here)s/state"]),
        ("state_dir = x\n", ["state_dir = 'x': not an absolute path"]),
        ("event_port = x\n", ["event_port = 'x': not a whole number"]),
    ],
)
def test_a_configuration_without_a_usable_state_directory_is_reported(
    options: str, message: list[str], tmp_path: Path
) -> None:
    conf = write(tmp_path, f"{BASE}[supvisors]\n{options}")
    check_one_line(run("keys", "list", "-c", conf), 1, str(conf), *message)


@pytest.mark.parametrize("name", ["init", "show", "add", "remove", "list"])
def test_every_keys_subcommand_has_help(name: str) -> None:
    done = run("keys", name, "--help")
    assert done.returncode == 0
    assert f"supvisors keys {name}" in done.stdout
    assert "-c, --conf CONF" in done.stdout
    assert f"  {name}" in run("keys").stdout


@pytest.mark.parametrize(
    ("args", "message"),
    [
        (["frob"], ["'frob'", "See 'supvisors keys --help'"]),
        (["add", "beta"], ["KEY", "See 'supvisors keys add --help'"]),
        (["show", "x"], ["(x)", "See 'supvisors keys show --help'"]),
    ],
)
def test_a_usage_error_is_one_line_with_status_2(args: list[str], message: list[str]) -> None:
    check_one_line(run("keys", *args), 2, *message)


@pytest.mark.needs("root")
def test_keys_created_by_root_belong_to_the_agents_user() -> None:
    with common_directory() as directory:
        options = OPTIONS.replace("/state", "/new/state")
        conf = write(directory, f"{BASE}[supvisors]\n{options}user = nobody\n")
        assert run("keys", "init", "-c", conf).returncode == 0
        assert run("keys", "add", "beta", new_key(), "-c", conf).returncode == 0
        state = directory / "new" / "state"
        assert {path.stat().st_uid for path in (state, *state.rglob("*"))} == {NOBODY.pw_uid}
        assert {path.stat().st_gid for path in (state, *state.rglob("*"))} == {NOBODY.pw_gid}
        assert (state.parent.stat().st_uid, state.parent.stat().st_mode & 0o777) == (0, 0o755)
