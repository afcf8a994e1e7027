"""Runs the documented shell loops and playbook for many hosts, with directories as hosts."""

from __future__ import annotations

import json
import re
import shlex
import sys
from pathlib import Path

import pytest

from supvisors.bus.nats.nkey import new_seed, public_nkey
from supvisors.keys import KeyStore
from supvisors.keys.pairs import new_pair
from tests.support.cli.harness import BASE, write
from tests.support.docs.pages import chapter, read
from tests.support.docs.shell import NAMES, run
from tests.support.messages import assert_mentions
from tests.support.ports import internal_port
from tests.support.tree import ROOT

pytestmark = pytest.mark.slow

PAGE = ROOT / "docs" / "hosts-and-keys.md"
KEYS = chapter(PAGE.name, "Distributing keys")
#: In place of ssh: the command runs in the directory of that host.
SSH = 'ssh() { (cd "$1" && shift && "$@"); }\nset -e\n'


@pytest.fixture
def stores(tmp_path: Path) -> dict[str, KeyStore]:
    """Hosts without keys, whose agents do not run."""
    entries = ", ".join(f"<{name}>127.0.0.1:{internal_port()}" for name in NAMES)
    options = f"[supvisors]\naddress_list = {entries}\nstate_dir = %(here)s/state\n"
    for name in NAMES:
        base = BASE.replace("identifier = alpha", f"identifier = {name}")
        write(tmp_path / name, base + options)
    return {name: KeyStore(str(tmp_path / name / "state")) for name in NAMES}


def blocks(language: str, text: str = KEYS) -> list[str]:
    """Return the blocks of a text in a language."""
    found = re.findall(r"^```(\w*)\n(.*?)^```$", text, re.M | re.S)
    return [block for its, block in found if its == language]


def all_know_each_other(stores: dict[str, KeyStore]) -> bool:
    keys = {name: store.public() for name, store in stores.items()}
    return all({**s.peers(), name: keys[name]} == keys for name, s in stores.items())


def test_documented_shell_loops_exchange_all_keys(
    stores: dict[str, KeyStore], tmp_path: Path
) -> None:
    first, other = blocks("")
    status, output_text = run(tmp_path, "bash", "-c", SSH + first)
    assert status == 0, output_text
    assert all_know_each_other(stores)
    # The playbook uses this phrase to report an import that changed nothing.
    (unchanged,) = re.findall(r"'(.*)' not in imported.stderr", PAGE.read_text())
    assert unchanged not in output_text
    assert unchanged in run(tmp_path, "bash", "-c", SSH + first.splitlines()[-1])[1]
    lines = other.splitlines()[:-1]  # the last one needs agents
    status, output_text = run(tmp_path, "bash", "-c", "\n".join([SSH, *lines]))
    assert status == 0, output_text
    assert all(len(store.pending_keys()) == 1 for store in stores.values())


def hostile_ssh(output: str) -> str:
    """Return a replacement for ssh in which alpha prints `output`, and beta is down."""
    return f"ssh() {{ [ $1 = alpha ] && printf %s {shlex.quote(output)}; }}\n"


@pytest.mark.parametrize("page", ["hosts-and-keys.md"])
def test_documented_shell_loop_does_not_let_a_host_supply_the_key_of_another(
    page: str, stores: dict[str, KeyStore], tmp_path: Path
) -> None:
    loop = re.search(
        r"^for host in \$HOSTS; do\n.*?> (\w+\.keys)$",
        (PAGE.parent / page).read_text(),
        re.M | re.S,
    )
    assert loop is not None
    script = hostile_ssh(f"beta {new_pair()[0]}\n") + loop[0]
    status, output_text = run(
        tmp_path, "bash", "-c", f"{script}\ncd alpha; supvisors keys import ../{loop[1]}"
    )
    assert status == 1
    assert_mentions(output_text, "alpha printed", "own name")
    assert stores["alpha"].peers() == {}


@pytest.mark.parametrize("page", ["large-clusters.md"])
def test_documented_nats_shell_loop_rejects_a_changed_or_forged_key(
    page: str, tmp_path: Path
) -> None:
    found = blocks("", read(page)) + blocks("text", read(page))
    (script,) = (text.replace("ssh d1 ", "") for text in found if "keys nats --init" in text)
    options = "[supvisors]\ncluster = nats://n1\ndirectors = beta\nstate_dir = none\n"
    write(tmp_path, BASE + options)
    key = public_nkey(new_seed())
    other = public_nkey(new_seed())

    status, output_text = run(tmp_path, "bash", "-c", hostile_ssh(f"alpha {key}\n") + script)
    assert status == 0, output_text
    (users,) = tmp_path.glob("*users.conf")
    before = users.read_text()
    assert key in before
    (keys_file,) = tmp_path.glob("*.nkeys")
    collected = keys_file.read_text()
    for name, error in ("alpha", "a different key"), ("beta", "its own name"):
        keys_file.write_text(collected)
        status, output_text = run(tmp_path, "bash", "-c", hostile_ssh(f"{name} {other}\n") + script)
        assert status == 1
        assert error in output_text
        assert users.read_text() == before


def playbook_command(directory: Path, book: str) -> tuple[str, ...]:
    """Write a playbook and its inventory, and return the command that runs it."""
    (directory / "keys.yml").write_text(book)
    hosts = "".join(f"{name} here={directory / name}\n" for name in NAMES)
    settings = f"ansible_connection=local\nansible_python_interpreter={sys.executable}\n"
    (directory / "hosts").write_text(f"[supvisors]\n{hosts}\n[all:vars]\n{settings}")
    places = {"conf": "{{ here }}/supervisord.conf", "state_dir": "{{ here }}/state"}
    return "ansible-playbook", "-i", "hosts", "keys.yml", "-e", json.dumps(places)


def test_the_playbook_does_not_let_a_host_supply_the_key_of_another(
    stores: dict[str, KeyStore], tmp_path: Path
) -> None:
    (book,) = blocks("yaml")
    forged = new_pair()[0]
    (tmp_path / "alpha" / "output").write_text(
        f"alpha {new_pair()[0]}\nfrom=gamma gamma {forged}\n"
    )
    (tmp_path / "beta" / "output").write_text(f"beta {stores['beta'].init()}\n")
    book = book.replace("supvisors keys export -c {{ conf }}", "cat {{ here }}/output")
    start = "--start-at-task", "Collect the public keys"
    status, output_text = run(tmp_path, *playbook_command(tmp_path, book), *start)
    assert status != 0
    assert "line 1 (from alpha)" in output_text
    assert stores["beta"].peers() == {}


@pytest.mark.long("live-long")
def test_playbook_keeps_the_old_keys_if_a_rotation_fails(
    stores: dict[str, KeyStore], tmp_path: Path
) -> None:
    (book,) = blocks("yaml")
    argv = playbook_command(tmp_path, book)

    # one run has all of it; the last task needs agents
    status, output_text = run(tmp_path, *argv, "-e", "rotate=yes")
    assert status != 0
    assert "does not respond" in output_text
    assert all_know_each_other(stores), "the old keys are in force"
    assert all(len(store.pending_keys()) == 1 for store in stores.values())
