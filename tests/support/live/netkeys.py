"""Creates the keys that hosts need when they do not communicate over loopback."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from supvisors.keys import KeyStore

NAMES = ("alpha", "beta", "gamma", "delta", "epsilon")


def make_keys(directory: Path, names: Sequence[str] = NAMES) -> Path:
    """Create `NAME/state` with all keys for each host in `directory`, and return `directory`."""
    stores = {name: KeyStore(str(directory / name / "state")) for name in names}
    public = {name: store.init() for name, store in stores.items()}
    for name, store in stores.items():
        for other in names:
            if other != name:
                store.add(other, public[other])
    return directory
