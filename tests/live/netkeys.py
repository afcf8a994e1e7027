"""The keys of hosts that are not on loopback."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from supvisors.keys import KeyStore

NAMES = ("alpha", "beta", "gamma", "delta", "epsilon")


def make_keys(directory: Path, names: Sequence[str] = NAMES) -> Path:
    """Make the `state` directory of each host, with all keys; return the directory of all."""
    stores = {name: KeyStore(str(directory / name / "state")) for name in names}
    public = {name: store.init() for name, store in stores.items()}
    for name, store in stores.items():
        for other in names:
            if other != name:
                store.add(other, public[other])
    return directory
