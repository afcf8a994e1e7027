"""What lies in `state_dir`: registers and keys.

The promise: whatever it is, an agent begins with what can be read of it, and its core lives on.
"""

from __future__ import annotations

import os
import random
import shutil
from pathlib import Path
from typing import Any, Final

import msgspec
import zmq

from supvisors.core.messages import Absence, Fence
from supvisors.core.records import DesiredState
from supvisors.keys import KeysError, KeyStore
from supvisors.storage.record_file import ABSENCES, DESIRED, FENCES, INTENTS, RecordKind
from supvisors.storage.saved_records import SavedRecords
from tests.contract.anything import Anything
from tests.contract.member import RULES
from tests.core.managed import Managed
from tests.fuzz.door import HttpServer, bend
from tests.journal.harness import Heard

KINDS: Final[tuple[RecordKind[Any], ...]] = (FENCES, DESIRED, INTENTS, ABSENCES)
NAMES: Final = ("alpha", "beta", "gamma", "delta", *RULES, "shop:each at gamma", "line\nend")


class StateFiles(HttpServer):
    """See the card."""

    def __init__(self, chance: random.Random, directory: Path) -> None:
        super().__init__(chance, directory)
        numbers = (0, 1, 5, 10**9, 10**18)
        self._any = Anything(chance, NAMES, numbers, lambda part: part)

    def turn(self) -> str:
        shutil.rmtree(self.directory)
        self.directory.mkdir()
        files = {kind.file_name: self._registers(kind) for kind in KINDS}
        store = KeyStore(str(self.directory))
        store.init()
        store.add("beta", zmq.curve_keypair()[0].decode())
        keys = Path(store.directory, *self.chance.choice((("self",), ("peers", "beta.pub"))))
        key = keys.read_bytes()
        files[os.path.relpath(keys, self.directory)] = self._maybe_bent(key, [key])
        self.given = files
        for name, data in files.items():
            (self.directory / name).write_bytes(data)
        return f"{self._begin()}, {_read(store)}"

    def _registers(self, kind: RecordKind[Any]) -> bytes:
        made = [self._any.of(kind.record) for _ in range(self.chance.randint(0, 4))]
        data = msgspec.json.encode({"v": 1, kind.name: made})
        return self._maybe_bent(data, [data])

    def _maybe_bent(self, data: bytes, others: list[bytes]) -> bytes:
        return bend(data, others, self.chance) if self.chance.random() < 0.5 else data

    def _begin(self) -> str:
        """Let an agent begin with it, and live for a while."""
        started = SavedRecords(str(self.directory), Heard()).load({})
        registers: tuple[Fence | DesiredState | Absence, ...]
        registers = (*started.fences, *started.desired, *started.absences)
        site = Managed(RULES, waits=True, started=started)
        site.live(8)
        site.core.view()
        return f"{min(len(registers), 3)} registers"


def _read(store: KeyStore) -> str:
    try:
        return f"{len(store.load().peers)} peers"
    except KeysError:
        return "no key"
