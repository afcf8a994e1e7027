"""`supvisors keys rotate` with unreachable peers.

tests/integration/security/test_keys_rotate.py covers rotation with real agents.
"""

from __future__ import annotations

from pathlib import Path

import pytest
import zmq

from supvisors.cli.commands.key_files import export, import_keys
from supvisors.cli.commands.rotate import rotate
from supvisors.cli.remote import key_probe
from supvisors.client.errors import CommandError
from supvisors.keys import KeyStore
from tests.support.cli.harness import BASE, write
from tests.support.messages import assert_mentions
from tests.support.ports import internal_port


def new_key() -> str:
    return zmq.curve_keypair()[0].decode()


class Host:
    """A host whose peers beta and gamma are unreachable."""

    def __init__(self, directory: Path, name: str = "alpha") -> None:
        port = internal_port()
        entries = ", ".join(f"<{n}>127.0.0.1:{port + 8 * i}" for i, n in enumerate(NAMES))
        options = f"[supvisors]\naddress_list = {entries}\nstate_dir = %(here)s/state\n"
        base = BASE.replace("identifier = alpha", f"identifier = {name}")
        self.conf = str(write(directory / name, base + options))
        self.store = KeyStore(str(directory / name / "state"))
        self.key = self.store.init()


NAMES = ("alpha", "beta", "gamma")


@pytest.mark.slow
def test_unreachable_peers_block_a_rotation_until_they_are_excluded(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(key_probe, "PROBE_TIMEOUT_S", 0.3)
    host = Host(tmp_path)
    host.store.add("beta", new_key())
    assert rotate(False, (), host.conf) == 1
    assert_mentions(capsys.readouterr().err, "created", "old key", "active")
    export(host.conf)
    name, key, new = capsys.readouterr().out.split()
    assert (name, key) == ("alpha", host.key)

    assert rotate(False, ["beta"], host.conf) == 1
    output = (
        "beta   does not respond\ngamma  cannot be checked, because its key is not stored on this "
        "host\n"
    )
    assert capsys.readouterr().out == output
    assert rotate(True, (), host.conf) == 0, "--make changes nothing now"
    assert host.store.public() == host.key

    assert rotate(False, ["beta", "gamma"], host.conf) == 0
    assert host.store.public() == new
    assert_mentions(capsys.readouterr().err, "beta, gamma cannot connect", "import")


def test_without_rejects_a_name_that_is_not_in_address_list(tmp_path: Path) -> None:
    host = Host(tmp_path)
    with pytest.raises(CommandError, match=r"delta .*address_list.*--without"):
        rotate(False, ["beta", "delta"], host.conf)


def test_import_tracks_active_and_pending_keys_across_two_rotations(tmp_path: Path) -> None:
    """`keys import` on beta, while alpha changes its key twice."""
    host = Host(tmp_path, "beta")
    one = new_key()
    two = new_key()
    three = new_key()
    file = tmp_path / "site.keys"

    def held_after(*keys: str) -> tuple[str | None, str | None]:
        file.write_text(f"from=alpha alpha {' '.join(keys)}\nfrom=beta beta {host.key}\n")
        import_keys(str(file), host.conf, replace=True)
        return host.store.peers().get("alpha"), host.store.pending_keys().get("alpha")

    assert held_after(one) == (one, None)
    assert held_after(one, two) == (one, two)
    assert held_after(one) == (one, two)
    host.store.activate_pending("alpha", two)
    assert held_after(one, two) == (two, None)
    assert held_after(two, three) == (two, three)
    assert held_after(three) == (three, None)
    assert held_after(one, two) == (one, two), "another site, or a key that was restored"
