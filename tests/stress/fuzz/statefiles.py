"""Fuzzes the saved records and keys in `state_dir`.

The agent must start with whatever is readable, and its core must not crash.
"""

from __future__ import annotations

import os
import random
import shutil
from pathlib import Path
from typing import Any, Final

import msgspec
import zmq

from supvisors.core.protocol.messages import Absence, Fence
from supvisors.core.protocol.records import DesiredState
from supvisors.keys import KeysError, KeyStore
from supvisors.storage.record_file import ABSENCES, DESIRED, FENCES, RecordKind
from supvisors.storage.saved_records import SavedRecords
from tests.stress.fuzz.target import FuzzTarget, mutate
from tests.support.bus.anything import Anything
from tests.support.bus.member import RULES
from tests.support.core.managed import ManagedCluster
from tests.support.journal.harness import RecordingLog

KINDS: Final[tuple[RecordKind[Any], ...]] = (FENCES, DESIRED, ABSENCES)
NAMES: Final = ("alpha", "beta", "gamma", "delta", *RULES, "shop:each at gamma", "line\nend")


class StateFiles(FuzzTarget):
    """Loads one random state directory per step."""

    def __init__(self, rng: random.Random, directory: Path) -> None:
        super().__init__(rng, directory)
        numbers = (0, 1, 5, 10**9, 10**18)
        self._any = Anything(rng, NAMES, numbers, lambda part: part)

    def try_input(self) -> str:
        shutil.rmtree(self.directory)
        self.directory.mkdir()
        files = {kind.file_name: self._records(kind) for kind in KINDS}
        store = KeyStore(str(self.directory))
        store.init()
        store.add("beta", zmq.curve_keypair()[0].decode())
        keys = Path(store.directory, *self.rng.choice((("self",), ("peers", "beta.pub"))))
        key = keys.read_bytes()
        files[os.path.relpath(keys, self.directory)] = self._maybe_mutated(key, [key])
        self.last_input = files
        for name, data in files.items():
            (self.directory / name).write_bytes(data)
        return f"{self._begin()}, {_read(store)}"

    def _records(self, kind: RecordKind[Any]) -> bytes:
        made = [self._any.of(kind.record) for _ in range(self.rng.randint(0, 4))]
        data = msgspec.json.encode({"v": 1, kind.name: made})
        return self._maybe_mutated(data, [data])

    def _maybe_mutated(self, data: bytes, others: list[bytes]) -> bytes:
        return mutate(data, others, self.rng) if self.rng.random() < 0.5 else data

    def _begin(self) -> str:
        """Start a core from the files and run it for a few seconds."""
        started = SavedRecords(str(self.directory), RecordingLog()).load({})
        records: tuple[Fence | DesiredState | Absence, ...]
        records = (*started.fences, *started.desired, *started.absences)
        cluster = ManagedCluster(RULES, waits=True, started=started)
        cluster.run_for(8)
        cluster.core.view()
        return f"{min(len(records), 3)} registers"


def _read(store: KeyStore) -> str:
    try:
        return f"{len(store.load().peers)} peers"
    except KeysError:
        return "no key"
