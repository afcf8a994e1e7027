"""`supvisors keys nats`: creating a host's NATS credential and the servers' user list."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest
from click.testing import CliRunner

from supvisors.bus.nats.nkey import is_nkey, new_seed, public_nkey
from supvisors.bus.nats.server_conf import Role, RoleUser, account
from supvisors.cli.commands.keys import keys
from supvisors.cli.demo.servers import find_server
from supvisors.client.errors import CommandError
from tests.support.cli.harness import BASE, run_in_new_interpreter, write
from tests.support.intruder import NOBODY, common_directory
from tests.support.messages import assert_mentions

NATS_CONF = (
    f"{BASE}[supvisors]\ncluster = nats://127.0.0.1\ncluster_name = shop\ndirectors = alpha\n"
)
WITH_SEED = f"{NATS_CONF}state_dir = none\ncluster_credentials = %(here)s/nats.nk\n"
SEED = new_seed()
KEY = public_nkey(SEED)
OTHER = public_nkey(new_seed())


def printed(conf: Path, *words: str, stdin: str = "") -> str:
    """Run the command in this process; return its output."""
    arguments = ["nats", "-c", str(conf), *words]
    return CliRunner().invoke(keys, arguments, stdin, catch_exceptions=False).stdout


def test_init_creates_a_seed_once_and_prints_its_public_key(tmp_path: Path) -> None:
    conf = write(tmp_path, WITH_SEED)
    path = tmp_path / "nats.nk"
    line = printed(conf, "--init")
    seed = path.read_bytes().strip()
    assert line == f"alpha {public_nkey(seed)}\n"
    assert is_nkey(line.split()[1])
    assert path.stat().st_mode & 0o777 == 0o600
    assert printed(conf, "--init") == line
    assert path.read_bytes().strip() == seed


@pytest.mark.needs("root")
@pytest.mark.parametrize("mode", [0o755, 0o1777])
def test_the_seed_belongs_to_the_user_of_the_agent(mode: int) -> None:
    with common_directory() as directory:
        directory.chmod(mode)
        printed(write(directory, f"{WITH_SEED}user = nobody\n"), "--init")
        assert (directory / "nats.nk").stat().st_uid == NOBODY.pw_uid


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (
            f"{BASE}[supvisors]\n",
            "lists no NATS servers. Hint: set the cluster option, for example: cluster =",
        ),
        (NATS_CONF, "cluster_credentials is not set. Hint: set it"),
        (f"{NATS_CONF}cluster_credentials = %(here)s/no/nats.nk\n", "cannot create or read"),
        (f"{NATS_CONF}cluster_credentials = %(here)s/supervisord.conf\n", "never overwritten"),
    ],
)
def test_init_fails_with_a_hint_for_an_unsuitable_configuration(
    text: str, words: str, tmp_path: Path
) -> None:
    with pytest.raises(CommandError, match=words):
        printed(write(tmp_path, text), "--init")
    assert (tmp_path / "supervisord.conf").read_text() == text


def test_nats_server_accepts_the_generated_user_list(tmp_path: Path) -> None:
    lines = f"alpha {KEY}\n\nweb.1 {OTHER}\nalpha {KEY}\ndb CN=db,O=Süd AG\n"
    block = printed(write(tmp_path, NATS_CONF), str(write(tmp_path, lines, "site.nkeys")))
    users = {"alpha": KEY, "web.1": OTHER, "db": "CN=db,O=Süd AG"}
    assert block == account("shop", users, ["alpha"])
    assert f'nkey: "{KEY}"' in block
    assert 'user: "CN=db,O=Süd AG"' in block
    words = [str(find_server()), "-t", "-c", str(write(tmp_path, block, "users.conf"))]
    subprocess.run(words, check=True)


@pytest.mark.parametrize(
    ("lines", "words"),
    [
        ("", "standard input contains no keys"),
        ("alpha\n", "line 1: expected a host name followed by its key"),
        (f"a*b {KEY}\n", "line 1: expected a host name"),
        (f"alpha {KEY[:-1]}\n", "line 1: the key is truncated or mistyped"),
        (f"alpha {KEY[:9]}{'B' if KEY[9] == 'A' else 'A'}{KEY[10:]}\n", "truncated or mistyped"),
        (f"alpha {SEED.decode()}\n", "line 1: the line contains a secret seed"),
        (
            f"alpha {KEY}\nalpha {OTHER}\n",
            "line 2: an earlier line gives a different key for alpha",
        ),
        (f"alpha {KEY}\nbeta {KEY}\n", "line 2: the same key is also listed for alpha"),
    ],
    ids=["empty", "no key", "no name", "cut", "mistyped", "secret", "two keys", "two names"],
)
def test_an_invalid_line_is_reported_without_revealing_a_seed(
    lines: str, words: str, tmp_path: Path
) -> None:
    with pytest.raises(CommandError, match=words) as raised:
        printed(write(tmp_path, NATS_CONF), stdin=lines)
    assert SEED.decode() not in str(raised.value)


FORGED = public_nkey(new_seed())


@pytest.mark.parametrize(
    "lines",
    [
        *(
            f"beta {OTHER}\nalpha {FORGED}\n{ending}alpha {KEY}\n"
            for ending in ("#", "x", "gamma CN=", "gamma a b ")
        ),
        f"from=beta beta {OTHER}\nfrom=beta alpha {FORGED}\n",
        f"from=beta beta {OTHER}\rfrom=alpha alpha {FORGED}\n",
    ],
    ids=["comment", "name", "certificate", "words", "other name", "return"],
)
def test_a_host_cannot_supply_the_key_of_a_director(lines: str, tmp_path: Path) -> None:
    with pytest.raises(CommandError, match="line"):
        printed(write(tmp_path, NATS_CONF), stdin=lines)


@pytest.mark.slow
def test_keys_nats_needs_the_nats_extra_only_with_the_init_option(tmp_path: Path) -> None:
    for library in ("nats", "nkeys"):
        write(tmp_path / "without", "raise ImportError", f"{library}.py")
    conf = write(tmp_path, WITH_SEED)
    without = str(tmp_path / "without")
    done = run_in_new_interpreter(
        "keys", "nats", "-", "-c", conf, stdin=f"beta {KEY}\n", PYTHONPATH=without
    )
    assert done.stdout == account("shop", {"beta": KEY}, ["alpha"])
    assert_mentions(done.stderr, "no key", "directors", ": alpha")
    done = run_in_new_interpreter("keys", "nats", "--init", "-c", conf, PYTHONPATH=without)
    assert (done.returncode, done.stdout) == (1, "")
    assert "-m pip install 'nats-py" in done.stderr
    assert "'nkeys" in done.stderr
    assert not (tmp_path / "nats.nk").exists()


def test_role_options_create_nats_users_without_needing_a_configuration_file(
    tmp_path: Path,
) -> None:
    files = {role: tmp_path / f"my-{role}.nk" for role in Role}
    options = [word for role, path in files.items() for word in (f"--{role}", str(path))]
    lines = printed(tmp_path / "missing.conf", *options)
    assert printed(tmp_path / "missing.conf", *options) == lines
    assert {path.stat().st_mode & 0o777 for path in files.values()} == {0o600}
    users = [
        RoleUser(role, f"my-{role}", public_nkey(path.read_bytes().strip()))
        for role, path in files.items()
    ]
    block = printed(write(tmp_path, NATS_CONF), stdin=f"from=alpha alpha {KEY}\n{lines}")
    assert block == account("shop", {"alpha": KEY}, ["alpha"], users)
    assert all(user.key in block for user in users)


@pytest.mark.parametrize(
    ("lines", "words"),
    [
        (f"role=root me {OTHER}", "ROLE is one of operator, reader, system"),
        (f"role=reader {OTHER}", "ROLE NAME KEY"),
        (f"role=reader me {SEED.decode()}", "secret seed"),
        (f"role=reader me {OTHER[:-1]}", "truncated"),
        (f"role=operator me {KEY}", "also listed for alpha"),
        (f"role=reader me {OTHER}\nrole=system me {OTHER}", "also listed for the reader user me"),
        (f"role=reader me {OTHER}\nrole=reader me {FORGED}", "a different key"),
        (f"from=beta role=operator me {OTHER}", "does not begin with its own name"),
    ],
    ids=["role", "name", "secret", "cut", "host's key", "two roles", "two keys", "from a host"],
)
def test_rejects_an_invalid_or_forged_user_line(lines: str, words: str, tmp_path: Path) -> None:
    with pytest.raises(CommandError, match=words) as error:
        printed(write(tmp_path, NATS_CONF), stdin=f"from=alpha alpha {KEY}\n{lines}\n")
    assert SEED.decode() not in str(error.value)


def test_warns_about_missing_users_and_users_of_unknown_origin(tmp_path: Path) -> None:
    arguments = ["nats", "-c", str(write(tmp_path, NATS_CONF))]
    lines = f"alpha {KEY}\nrole=operator eve {OTHER}\n"
    messages = CliRunner().invoke(keys, arguments, lines).stderr
    assert "operator eve" in messages
    assert "there is no system user" in messages
