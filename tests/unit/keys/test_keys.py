"""The key store on a real disk: creating, validating and reloading keys."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

import pytest
import zmq
from hypothesis import given
from hypothesis import strategies as st
from zmq.utils import z85

from supvisors.keys import Keys, KeysError, KeyStore, read_key
from tests.support.keys import new_key
from tests.support.messages import assert_mentions


@pytest.fixture
def store(tmp_path: Path) -> KeyStore:
    """A store with a key of its own."""
    store = KeyStore(str(tmp_path / "state"))
    store.init()
    return store


def peer_file(store: KeyStore, name: str) -> Path:
    return Path(store.directory, "peers", f"{name}.pub")


def test_init_creates_a_key_pair_that_only_its_owner_can_read(tmp_path: Path) -> None:
    store = KeyStore(str(tmp_path / "a" / "state"))
    assert not store.has_own()
    public = store.init()
    assert store.has_own()
    keys = store.load()
    assert keys == Keys(public, keys.secret, {}, {})
    assert zmq.curve_public(keys.secret.encode()).decode() == public == store.public()
    assert os.stat(store.own_path).st_mode & 0o777 == 0o600
    assert os.stat(store.directory).st_mode & 0o777 == 0o700
    assert not public.startswith("-")


def test_repr_hides_the_secret_key(store: KeyStore) -> None:
    keys = store.load()
    assert keys.secret not in repr(keys)


def test_init_never_overwrites_an_existing_key(store: KeyStore) -> None:
    before = Path(store.own_path).read_bytes()
    with pytest.raises(KeysError, match="already has a key"):
        store.init()
    assert Path(store.own_path).read_bytes() == before
    assert sorted(os.listdir(store.directory)) == ["peers", "self"]


def test_a_temporary_file_from_an_interrupted_init_is_ignored(tmp_path: Path) -> None:
    store = KeyStore(str(tmp_path))
    Path(store.directory).mkdir()
    Path(store.directory, ".self.new").write_text("half a k")
    assert not store.has_own()
    assert store.init() == store.public()
    assert sorted(os.listdir(store.directory)) == ["peers", "self"]


def test_peer_keys_can_be_added_replaced_and_removed(store: KeyStore) -> None:
    beta = new_key()
    gamma = new_key()
    other = new_key()
    store.add("beta", beta)
    store.add("::1", f" {gamma}\n")
    assert store.peers() == {"beta": beta, "::1": gamma} == store.load().peers
    store.add("beta", other)
    assert store.peers() == {"beta": other, "::1": gamma}
    store.remove("beta")
    assert store.peers() == {"::1": gamma}
    assert os.listdir(peer_file(store, "x").parent) == ["::1.pub"]


def test_client_keys_are_kept_apart_from_peer_keys(store: KeyStore) -> None:
    key = new_key()
    clients = Path(store.directory, "clients")
    clients.mkdir(0o700)
    (clients / "viewer.pub").write_text(key)
    keys = store.load()
    assert (keys.peers, keys.clients) == ({}, {"viewer": key})


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "a key must have 40 characters, but this one has 0"),
        ("x" * 41, "a key must have 40 characters, but this one has 41"),
        ('"' * 40, "the key contains characters that are not valid in the Z85 encoding"),
        (
            "\N{GREEK SMALL LETTER ALPHA}" * 40,
            "the key contains characters that are not valid in the Z85",
        ),
        ("#" * 40, "the key does not decode to 32 bytes"),
    ],
)
def test_an_invalid_key_is_rejected(text: str, message: str, store: KeyStore) -> None:
    with pytest.raises(KeysError) as caught:
        store.add("beta", text)
    assert str(caught.value).startswith(f"{peer_file(store, 'beta')}: {message}")
    assert "Run 'supvisors keys show' on that host" in str(caught.value)
    assert store.peers() == {}


@pytest.mark.slow
@given(st.text())
def test_any_text_is_a_32_byte_key_or_is_rejected(text: str) -> None:
    try:
        key = read_key(text)
        problem = ""
    except ValueError as error:
        key = ""
        problem = str(error)
    assert bool(problem) != (len(z85.decode(key)) == 32)


@given(st.binary(min_size=32, max_size=32))
def test_any_z85_encoded_key_is_accepted(data: bytes) -> None:
    assert z85.decode(read_key(z85.encode(data).decode())) == data


def test_the_local_public_or_secret_key_is_rejected_for_a_peer(store: KeyStore) -> None:
    for half in (store.public(), store.load().secret):
        with pytest.raises(KeysError, match="own key"):
            store.add("beta", half)


def test_a_key_that_belongs_to_another_host_is_rejected(store: KeyStore) -> None:
    key = new_key()
    store.add("beta", key)
    store.add("beta", key)
    with pytest.raises(KeysError, match="already belongs to beta"):
        store.add("gamma", key)


@pytest.mark.parametrize("name", ["", ".", "..", "../self", "a/b", "a b", "-x", "a\n"])
def test_an_invalid_host_name_is_rejected_before_any_file_access(
    name: str, store: KeyStore
) -> None:
    with pytest.raises(KeysError, match=r"not a valid name.*host"):
        store.add(name, new_key())
    with pytest.raises(KeysError, match=r"not a valid name.*host"):
        store.remove(name)
    assert store.has_own()


def test_removing_an_unknown_key_lists_the_stored_ones(store: KeyStore) -> None:
    store.add("beta", new_key())
    with pytest.raises(KeysError, match=r"no key.*: beta"):
        store.remove("gamma")


def test_a_missing_local_key_suggests_keys_init(tmp_path: Path) -> None:
    store = KeyStore(str(tmp_path))
    with pytest.raises(KeysError) as caught:
        store.load()
    assert caught.value.file == store.own_path
    assert_mentions(caught.value, store.own_path, "no key", "'supvisors keys init'")
    assert store.peers() == {}


@pytest.mark.parametrize("mode", [0o640, 0o604, 0o620, 0o777])
def test_a_secret_key_accessible_to_other_users_is_rejected(mode: int, store: KeyStore) -> None:
    os.chmod(store.own_path, mode)
    with pytest.raises(KeysError) as caught:
        store.load()
    assert caught.value.file == store.own_path
    assert_mentions(caught.value, f"mode {mode:04o}", f"'chmod 600 {store.own_path}'", "new key")
    os.chmod(store.own_path, 0o600)
    store.load()


@pytest.mark.parametrize("folder", ["", "peers"])
def test_a_directory_writable_by_other_users_is_rejected(folder: str, store: KeyStore) -> None:
    directory = os.path.join(store.directory, folder).rstrip("/")
    os.chmod(directory, 0o770)
    with pytest.raises(KeysError, match=r"write.*mode 0770") as caught:
        store.load()
    assert caught.value.file == directory


@pytest.mark.parametrize("content", [b"", b"\xff" * 40, b"x", b"#" * 40])
def test_an_invalid_secret_key_file_is_rejected(content: bytes, store: KeyStore) -> None:
    Path(store.own_path).write_bytes(content)
    with pytest.raises(KeysError, match=r"invalid secret key.*Restore"):
        store.load()


@pytest.mark.parametrize("make", [os.mkdir, os.mkfifo])
def test_a_secret_key_that_is_not_a_regular_file_is_rejected(
    make: Callable[[str], None], tmp_path: Path
) -> None:
    store = KeyStore(str(tmp_path))
    os.mkdir(store.directory)
    make(store.own_path)
    with pytest.raises(KeysError, match=r"cannot be read .not a regular file."):
        store.load()


def test_an_invalid_peer_key_file_does_not_affect_other_peers(store: KeyStore) -> None:
    key = new_key()
    store.add("beta", key)
    peer_file(store, "gamma").write_text("rubbish")
    peer_file(store, "delta").mkdir()
    peer_file(store, "epsilon").write_text(store.public())
    os.mkfifo(peer_file(store, "zeta"))  # opening it must not block
    keys = store.load()
    assert keys.peers == {"beta": key}
    causes = {
        "delta": "regular file",
        "epsilon": "own key",
        "gamma": "has 7",
        "zeta": "regular file",
    }
    for (problem, _), (name, cause) in zip(keys.problems, causes.items(), strict=True):
        assert_mentions(problem, str(peer_file(store, name)), cause)
    assert "'supvisors keys add gamma KEY'" in keys.problems[2][1]


def test_a_key_stored_for_two_hosts_is_ignored_for_both(store: KeyStore) -> None:
    key = new_key()
    other = new_key()
    for name, its in (("beta", key), ("gamma", key), ("delta", other)):
        peer_file(store, name).write_text(its)
    keys = store.load()
    assert keys.peers == {"delta": other}
    assert len(keys.problems) == 2
    assert_mentions(keys.problems[0][0], "beta.pub", "same key", "gamma")


def test_unrelated_files_in_the_key_directory_are_ignored(store: KeyStore) -> None:
    for name in (".beta.pub.new", "beta.pub~", "README", ".pub", ".x.pub"):
        peer_file(store, "x").with_name(name).write_text(new_key())
    assert store.load().peers == {}


# --- changes under a running agent ---------------------------------------------------------


def test_reload_returns_none_while_nothing_changes(store: KeyStore) -> None:
    store.add("beta", new_key())
    keys = store.load()
    assert [store.reload(keys) for _ in range(3)] == [None] * 3


def test_reload_detects_added_edited_and_removed_keys(store: KeyStore) -> None:
    keys = store.load()
    beta = new_key()
    store.add("beta", beta)
    changed = store.reload(keys)
    assert changed is not None
    assert changed.peers == {"beta": beta}
    other = new_key()
    peer_file(store, "beta").write_text(other)  # in place, as an editor may
    again = store.reload(changed)
    assert again is not None
    assert again.peers == {"beta": other}
    store.remove("beta")
    last = store.reload(again)
    assert last is not None
    assert last.peers == {}
    assert store.reload(last) is None


def test_a_change_between_load_and_the_first_reload_is_detected(store: KeyStore) -> None:
    store.add("beta", new_key())
    keys = store.load()
    store.remove("beta")
    changed = store.reload(keys)
    assert changed is not None
    assert changed.peers == {}


def test_reload_keeps_the_local_key_when_its_file_is_missing(store: KeyStore) -> None:
    keys = store.load()
    os.unlink(store.own_path)
    store.add("beta", new_key())
    changed = store.reload(keys)
    assert changed is not None
    assert (changed.public, changed.secret) == (keys.public, keys.secret)


def test_reload_drops_all_peer_keys_when_the_directory_is_missing(store: KeyStore) -> None:
    store.add("beta", new_key())
    keys = store.load()
    os.rename(store.directory, f"{store.directory}.gone")
    changed = store.reload(keys)
    assert changed is not None
    assert changed.peers == {}
