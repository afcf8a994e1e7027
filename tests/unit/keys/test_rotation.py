"""Key rotation in the key store, for this host and for peers, including interruptions."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from supvisors.keys import KeyKind, KeysError, KeyStore
from supvisors.keys.rotation import KeyRotation
from tests.support.keys import new_key


@pytest.fixture
def store(tmp_path: Path) -> KeyStore:
    store = KeyStore(str(tmp_path / "state"))
    store.init()
    return store


def test_the_old_key_stays_active_until_the_rotation_finishes(store: KeyStore) -> None:
    keys = store.load()
    change = KeyRotation(store)
    assert not change.is_begun()
    assert change.begin()
    assert change.is_begun()
    pair = change.pair()
    assert not change.begin(), "who was interrupted goes on with the key that others may know"
    assert change.pair() == pair
    assert store.load() == keys
    assert os.stat(Path(store.directory, "next")).st_mode & 0o777 == 0o600
    change.finish()
    assert (store.load().public, store.load().secret) == pair
    assert not change.is_begun()
    assert sorted(os.listdir(store.directory)) == ["peers", "self"]


def test_finish_fails_without_a_valid_new_key(store: KeyStore) -> None:
    public = store.public()
    with pytest.raises(KeysError, match=r"no key rotation.*'supvisors keys rotate'"):
        KeyRotation(store).finish()
    Path(store.directory, "next").write_text("half a k")
    os.chmod(Path(store.directory, "next"), 0o600)
    with pytest.raises(KeysError, match="invalid secret key"):
        KeyRotation(store).finish()
    assert store.public() == public


def test_begin_fails_when_the_host_has_no_key(tmp_path: Path) -> None:
    with pytest.raises(KeysError, match="this host has no key yet"):
        KeyRotation(KeyStore(str(tmp_path))).begin()


def test_reload_picks_up_the_new_key_after_a_rotation(store: KeyStore) -> None:
    keys = store.load()
    store.reload(keys)
    KeyRotation(store).begin()
    assert store.reload(keys) is None
    pair = KeyRotation(store).pair()
    KeyRotation(store).finish()
    changed = store.reload(keys)
    assert changed is not None
    assert (changed.public, changed.secret) == pair


# --- peers ---------------------------------------------------------------------------------


def test_both_keys_of_a_peer_are_valid_until_the_new_one_is_activated(store: KeyStore) -> None:
    old = new_key()
    new = new_key()
    store.add("beta", old)
    keys = store.load()
    assert store.reload(keys) is None
    store.add_pending("beta", new)
    both = store.reload(keys)
    assert both is not None
    assert (both.peers, both.pending) == ({"beta": old}, {"beta": new})
    store.activate_pending("beta", new_key())  # not what is expected now
    assert store.pending_keys() == {"beta": new}
    store.activate_pending("beta", new)
    store.activate_pending("beta", new)
    last = store.reload(both)
    assert last is not None
    assert (last.peers, last.pending) == ({"beta": new}, {})


def test_adding_or_removing_a_key_discards_the_pending_key(store: KeyStore) -> None:
    """An operator who revokes a host means to revoke all of its keys."""
    old = new_key()
    new = new_key()
    other = new_key()
    store.add("beta", old)
    store.add_pending("beta", new)
    store.add("beta", other)
    assert (store.peers(), store.pending_keys()) == ({"beta": other}, {})
    store.add_pending("beta", new)
    store.remove("beta")
    assert (store.peers(), store.pending_keys()) == ({}, {})


def test_a_pending_key_cannot_be_shared_with_another_host_or_client(store: KeyStore) -> None:
    key = new_key()
    store.add("beta", new_key())
    store.add("gamma", new_key())
    store.add_pending("beta", key)
    for kind in KeyKind:
        with pytest.raises(KeysError, match="the pending new key of beta"):
            store.add("gamma", key, kind)
    with pytest.raises(KeysError, match="the pending new key of beta"):
        store.add_pending("gamma", key)
    with pytest.raises(KeysError, match="own key"):
        store.add_pending("gamma", store.public())
    Path(store.directory, "peers", "gamma.next").write_text(key)
    assert store.load().pending == {}, "whose it is cannot be known"


def test_a_pending_key_of_an_unknown_peer_is_ignored(store: KeyStore) -> None:
    store.add_pending("beta", new_key())
    assert store.load().pending == {}
