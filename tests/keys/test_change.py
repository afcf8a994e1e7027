"""A key that comes after another one, here and at peers, whenever somebody is interrupted."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from supvisors.keys import KeyKind, KeysError, KeyStore
from supvisors.keys.change import KeyRotation
from tests.keys.test_keys import new_key


@pytest.fixture
def store(tmp_path: Path) -> KeyStore:
    store = KeyStore(str(tmp_path / "state"))
    store.init()
    return store


def test_the_old_key_stays_until_the_new_one_takes_its_place(store: KeyStore) -> None:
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


def test_without_a_new_key_nothing_takes_the_place_of_the_old_one(store: KeyStore) -> None:
    public = store.public()
    with pytest.raises(
        KeysError, match=r"no key rotation is in progress. Run 'supvisors keys rotate'"
    ):
        KeyRotation(store).finish()
    Path(store.directory, "next").write_text("half a k")
    os.chmod(Path(store.directory, "next"), 0o600)
    with pytest.raises(KeysError, match="invalid secret key"):
        KeyRotation(store).finish()
    assert store.public() == public


def test_there_must_be_an_own_key_before(tmp_path: Path) -> None:
    with pytest.raises(KeysError, match="this host has no key yet"):
        KeyRotation(KeyStore(str(tmp_path))).begin()


def test_a_running_agent_takes_another_own_key(store: KeyStore) -> None:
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


def test_both_keys_of_a_peer_count_until_it_uses_the_new_one(store: KeyStore) -> None:
    old = new_key()
    new = new_key()
    store.add("beta", old)
    keys = store.load()
    assert store.reload(keys) is None
    store.expect("beta", new)
    both = store.reload(keys)
    assert both is not None
    assert (both.peers, both.coming) == ({"beta": old}, {"beta": new})
    store.settle("beta", new_key())  # not what is expected now
    assert store.coming() == {"beta": new}
    store.settle("beta", new)
    store.settle("beta", new)
    last = store.reload(both)
    assert last is not None
    assert (last.peers, last.coming) == ({"beta": new}, {})


def test_a_key_that_is_added_or_removed_ends_the_change(store: KeyStore) -> None:
    """An operator who shuts a host out means all of its keys."""
    old = new_key()
    new = new_key()
    other = new_key()
    store.add("beta", old)
    store.expect("beta", new)
    store.add("beta", other)
    assert (store.peers(), store.coming()) == ({"beta": other}, {})
    store.expect("beta", new)
    store.remove("beta")
    assert (store.peers(), store.coming()) == ({}, {})


def test_a_coming_key_belongs_to_one_alone(store: KeyStore) -> None:
    key = new_key()
    store.add("beta", new_key())
    store.add("gamma", new_key())
    store.expect("beta", key)
    for kind in KeyKind:
        with pytest.raises(KeysError, match="the pending new key of beta"):
            store.add("gamma", key, kind)
    with pytest.raises(KeysError, match="the pending new key of beta"):
        store.expect("gamma", key)
    with pytest.raises(KeysError, match="the given key is this host's own key"):
        store.expect("gamma", store.public())
    Path(store.directory, "peers", "gamma.next").write_text(key)
    assert store.load().coming == {}, "whose it is cannot be known"


def test_a_coming_key_of_nobody_lets_nobody_in(store: KeyStore) -> None:
    store.expect("beta", new_key())
    assert store.load().coming == {}
