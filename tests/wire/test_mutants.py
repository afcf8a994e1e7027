"""Whether the transcripts see what a client may do wrong: each of its wrong twins fails in one.

A twin is our synchroniser with a line or two of it changed. Who writes a client in another language
has the same transcripts, and no other test.
"""

from __future__ import annotations

import sys
from dataclasses import dataclass
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path
from typing import Any, Final

import pytest

from supvisors.wire.sync import synchroniser
from tests.wire.transcripts import FILES, FOUND, Json, Run, load

#: What the synchroniser consists of, each after what it imports.
PARTS: Final = ("retry", "cluster", "watermarks", "event_log", "synchroniser")


@dataclass(frozen=True)
class Twin:
    """What is wrong with a synchroniser.

    Attributes:
        part: the module that is changed.
        changes: pairs of what stands there once, and of what is put in its place.
    """

    name: str
    part: str
    changes: tuple[tuple[str, str], ...]

    def __str__(self) -> str:
        return self.name


def twin(name: str, part: str, *texts: str) -> Twin:
    return Twin(name, part, tuple(zip(texts[::2], texts[1::2], strict=True)))


TWINS: Final = (
    # --- statuses
    twin(
        "changed facts are no change",
        "cluster",
        "return _put(self._processes, name, body) or is_new",
        "return _put(self._processes, name, body)",
    ),
    twin(
        "what a repair removes is told in reverse",
        "cluster",
        "return processes + applications",
        "return processes[::-1] + applications[::-1]",
    ),
    twin(
        "an application takes its processes along",
        "cluster",
        "        if not gone.process:\n",
        "        if not gone.process:\n"
        "            for name in [n for n in self._processes if n.startswith(gone.application)]:\n"
        "                del self._processes[name]\n",
    ),
    # --- streams
    twin(
        "an answer that nobody waits for begins a stream",
        "synchroniser",
        "stream in self._past or not self._is_expected(message)",
        "stream in self._past",
    ),
    twin(
        "one old stream is known",
        "synchroniser",
        "PAST_STREAMS: Final = 8",
        "PAST_STREAMS: Final = 1",
    ),
    twin(
        "the end of a stream counts as asked",
        "retry",
        "            self._wait_s = RETRY_FIRST_S\n            self.due = now + RETRY_FIRST_S",
        "            self._wait_s = 2 * RETRY_FIRST_S\n            self.due = now + RETRY_FIRST_S",
    ),
    twin(
        "events come before statuses in a beat",
        "synchroniser",
        "return self._statuses.compare(now, positions) + self._compare(now, positions)",
        "return self._compare(now, positions) + self._statuses.compare(now, positions)",
    ),
    twin(
        "the first snapshot of each stream begins the events",
        "event_log",
        "        lost_from, self._held = self._held + 1, 0\n",
        "        lost_from, self._held = self._held + 1, None\n",
    ),
    # --- journals
    twin(
        "a journal that is away is looked at before the numbers",
        "event_log",
        "        outputs: list[Output] = []\n        if seq > self._held:\n",
        "        outputs: list[Output] = []\n"
        "        if positions.journal is None:\n"
        "            self._journal_position.move(None)\n"
        "        if seq > self._held:\n",
    ),
    twin(
        "a hole is counted from the position",
        "event_log",
        "self._journal_position.told + 1, record.seq - 1)",
        "self.position[1] + 1, record.seq - 1)",
    ),
    twin(
        "the first record since a time is behind a hole",
        "event_log",
        "self.beginning = (journal, max(0, record.seq - 1))",
        "self.beginning = (journal, 0)",
    ),
    twin(
        "the end of a replay moves the position",
        "event_log",
        "        if self.position is None:\n            self._settle(meta.journal.id",
        "        if self.position is not None:\n            self._settle(meta.journal.id",
    ),
    # --- live events that wait
    twin(
        "what waits is dropped at the end of a replay",
        "event_log",
        "        self._request.answered()\n",
        "        self._request.answered()\n        self._waiting.clear()\n",
    ),
    twin(
        "three events wait", "event_log", "WAITING_MAX: Final = 100_000", "WAITING_MAX: Final = 3"
    ),
    # --- sources
    twin("two lives are known", "watermarks", "LIVES_MAX: Final = 4", "LIVES_MAX: Final = 2"),
    twin(
        "a life that goes on is the latest",
        "watermarks",
        "            lives[boot] = seq\n",
        "            del lives[boot]\n            self._lives[address] = {boot: seq, **lives}\n",
    ),
    twin(
        "nothing is missed",
        "watermarks",
        "return (first, seq - 1) if first < seq else None",
        "return None",
    ),
    twin(
        "what was before the first event of an address is missed",
        "watermarks",
        "self._lives.get(address, {boot: seq})",
        "self._lives.get(address, {})",
    ),
    twin(
        "the beginning of another life is not missed",
        "watermarks",
        ".get(boot, 0) + 1",
        ".get(boot, seq) + 1",
    ),
    twin(
        "stands know nothing of sources",
        "event_log",
        "sorted((sources or {}).items())",
        "sorted({}.items())",
    ),
)


def born(
    twin: Twin, folder: Path, monkeypatch: pytest.MonkeyPatch
) -> type[synchroniser.Synchroniser]:
    """Return the synchroniser with what is wrong, made of the same sources."""
    made: Any = None
    for part in PARTS:
        name = f"supvisors.wire.sync.{part}"
        text = Path(str(sys.modules[name].__file__)).read_text(encoding="utf-8")
        for old, new in twin.changes if part == twin.part else ():
            assert text.count(old) == 1, f"{name} has changed: change the twin {twin} too: {old}"
            text = text.replace(old, new)
        file = folder / f"{part}.py"
        file.write_text(text, encoding="utf-8")
        spec = spec_from_file_location(name, file)
        assert spec is not None
        assert spec.loader is not None
        made = module_from_spec(spec)
        monkeypatch.setitem(sys.modules, name, made)
        spec.loader.exec_module(made)
    machine: type[synchroniser.Synchroniser] = made.Synchroniser
    return machine


def is_passed(content: Json, machine: type[synchroniser.Synchroniser]) -> bool:
    run = Run(content, machine)
    for step in content["steps"]:
        found = run.step(step)
        if any(found[key] != step[key] for key in FOUND if key in step):
            return False
    return True


@pytest.mark.parametrize("twin", TWINS, ids=str)
def test_a_wrong_twin_fails(twin: Twin, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    machine = born(twin, tmp_path, monkeypatch)
    assert [path.stem for path in FILES if not is_passed(load(path), machine)]


def test_a_right_twin_passes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    machine = born(Twin("none", "", ()), tmp_path, monkeypatch)
    assert [path.stem for path in FILES if not is_passed(load(path), machine)] == []
