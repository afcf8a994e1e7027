"""`supvisors tokens`."""

from __future__ import annotations

import json
import time
from pathlib import Path

import pytest

from supvisors.api.roles import Role
from supvisors.cli.commands.tokens import add, list_tokens, remove, show
from supvisors.client.errors import CommandError
from supvisors.storage.tokens import TokenStore
from tests.support.cli.harness import BASE, write
from tests.support.intruder import NOBODY, common_directory

CONF = f"{BASE}[supvisors]\nstate_dir = %(here)s/state\n"


def test_a_token_is_stored_as_a_hash_that_other_hosts_can_import(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    here, there = (str(write(tmp_path / name, CONF)) for name in "ab")
    add("my_bot", Role.VIEW, 2, conf=here)
    show("my_bot", here)
    token, line = capsys.readouterr().out.split()
    file = tmp_path / "a/state/tokens/my_bot"
    assert token[-43:] not in file.read_text()
    assert file.stat().st_mode & 0o777 == 0o600
    add("my_bot", line=line, conf=there)
    list_tokens(as_json=True, conf=there)
    (entry,) = json.loads(capsys.readouterr().out)
    assert (entry["role"], round((entry["expires_ms"] / 1000 - time.time()) / 3600)) == ("view", 48)
    remove("my_bot", here)
    assert [bool(TokenStore(f"{tmp_path}/{n}/state").verify(token)) for n in "ab"] == [False, True]


def test_invalid_token_operations_are_rejected_with_a_hint(tmp_path: Path) -> None:
    conf = str(write(tmp_path, CONF))
    add("bot", conf=conf)
    for name, words in (("bot", "tokens remove bot"), ("../keys", "letters, digits")):
        with pytest.raises(CommandError, match=words):
            add(name, conf=conf)
    with pytest.raises(CommandError, match="existing tokens: bot"):
        remove("boot", conf)
    with pytest.raises(CommandError, match="state_dir is none"):
        add("bot", conf=str(write(tmp_path, f"{BASE}[supvisors]\nstate_dir = none\n")))


@pytest.mark.needs("root")
def test_root_makes_tokens_for_the_agents_user() -> None:
    with common_directory() as directory:
        add("bot", conf=str(write(directory, f"{CONF}user = nobody")))
        assert (directory / "state/tokens/bot").stat().st_uid == NOBODY.pw_uid
