"""Mutation tests: the transcripts must detect each faulty variant of the synchroniser.

A mutant is the synchroniser with a line or two changed. This matters because the transcripts are
the only tests available to authors of clients in other languages.
"""

from __future__ import annotations

import sys
from dataclasses import dataclass
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path
from typing import Any, Final

import pytest

from supvisors.wire.sync import synchroniser
from tests.support.wire.transcripts import FILES, FOUND, Json, Run, load

#: The modules of the synchroniser, in import order.
PARTS: Final = ("retry", "cluster", "watermarks", "move", "event_log", "synchroniser")


@dataclass(frozen=True)
class Mutant:
    """A deliberate bug in the synchroniser.

    `part` names the module to change. `changes` holds (old, new) pairs of source text, and each old
    text must occur exactly once.
    """

    name: str
    part: str
    changes: tuple[tuple[str, str], ...]

    def __str__(self) -> str:
        return self.name


def mutant(name: str, part: str, *texts: str) -> Mutant:
    return Mutant(name, part, tuple(zip(texts[::2], texts[1::2], strict=True)))


MUTANTS: Final = (
    # --- statuses
    mutant(
        "changed facts are no change",
        "cluster",
        "return _put(self._processes, name, body) or is_new",
        "return _put(self._processes, name, body)",
    ),
    mutant(
        "what a repair removes is told in reverse",
        "cluster",
        "return processes + applications",
        "return processes[::-1] + applications[::-1]",
    ),
    mutant(
        "an application takes its processes along",
        "cluster",
        "        if not gone.process:\n",
        "        if not gone.process:\n"
        "            for name in [n for n in self._processes if n.startswith(gone.application)]:\n"
        "                del self._processes[name]\n",
    ),
    mutant(
        "the health NONE is stored",
        "cluster",
        "if status.state is not HealthState.NONE:",
        "if True:",
    ),
    mutant(
        "health that a snapshot lacks is kept",
        "synchroniser",
        "in self._cluster.health_missing_in(keys):",
        "in ():",
    ),
    # --- streams
    mutant(
        "an answer that nobody waits for begins a stream",
        "synchroniser",
        "stream in self._past or not self._is_expected(message)",
        "stream in self._past",
    ),
    mutant(
        "one old stream is known",
        "synchroniser",
        "PAST_STREAMS: Final = 8",
        "PAST_STREAMS: Final = 1",
    ),
    mutant(
        "the end of a stream counts as asked",
        "retry",
        "            self._wait_s = RETRY_FIRST_S\n            self.due = now + RETRY_FIRST_S",
        "            self._wait_s = 2 * RETRY_FIRST_S\n            self.due = now + RETRY_FIRST_S",
    ),
    mutant(
        "events come before statuses in a beat",
        "synchroniser",
        "return self._statuses.compare(now, positions) + self._compare(now, positions)",
        "return self._compare(now, positions) + self._statuses.compare(now, positions)",
    ),
    mutant(
        "the first snapshot of each stream begins the events",
        "event_log",
        "        self._last_seq = 0\n",
        "        self._last_seq = None\n",
    ),
    # --- journals
    mutant(
        "a journal that is away is looked at before the numbers",
        "event_log",
        "        outputs: list[Output] = []\n        if seq > self._last_seq:\n",
        "        outputs: list[Output] = []\n"
        "        if positions.journal is None:\n"
        "            self._journal_position.move(None)\n"
        "        if seq > self._last_seq:\n",
    ),
    mutant(
        "a hole is counted from the position",
        "event_log",
        "self._journal_position.delivered + 1, record.seq - 1)",
        "self.position[1] + 1, record.seq - 1)",
    ),
    mutant(
        "the first record since a time is behind a hole",
        "event_log",
        "move((journal, max(0, record.seq - 1)),",
        "move((journal, 0),",
    ),
    mutant(
        "the end of a replay moves the position",
        "event_log",
        "        if self.position is None:\n            self._advance_to(meta.journal.id",
        "        if self.position is not None:\n            self._advance_to(meta.journal.id",
    ),
    # --- live events that wait
    mutant(
        "what waits is dropped at the end of a replay",
        "event_log",
        "        return self._drain(now)\n",
        "        self._waiting.clear()\n        return self._drain(now)\n",
    ),
    mutant(
        "three events wait", "event_log", "WAITING_MAX: Final = 100_000", "WAITING_MAX: Final = 3"
    ),
    # --- sources
    mutant(
        "two lives are known",
        "watermarks",
        "INCARNATIONS_MAX: Final = 4",
        "INCARNATIONS_MAX: Final = 2",
    ),
    mutant(
        "a life that goes on is the latest",
        "watermarks",
        "            incarnations[boot] = seq\n",
        "            del incarnations[boot]\n"
        "            self._incarnations[address] = {boot: seq, **incarnations}\n",
    ),
    mutant(
        "nothing is missed",
        "watermarks",
        "if first < seq and not",
        "if False and not",
    ),
    mutant(
        "what was before the first event of an address is missed",
        "watermarks",
        "self._incarnations.get(address, {boot: seq})",
        "self._incarnations.get(address, {})",
    ),
    mutant(
        "the beginning of another life is not missed",
        "watermarks",
        ".get(boot, 0) + 1",
        ".get(boot, seq) + 1",
    ),
    mutant(
        "stands know nothing of sources",
        "event_log",
        "sorted((sources or {}).items())",
        "sorted({}.items())",
    ),
    mutant(
        "lost processes can be missed", "watermarks", " and not address.endswith(LOST_SUFFIX)", ""
    ),
    # --- moves
    mutant("the oldest common run is used", "move", "common[-1]", "common[0]"),
    mutant("no run precedes the time of a cursor", "move", "run.t <= self.t", "False"),
    mutant("no publisher is behind", "move", "self._behind.add(address)", "pass"),
    mutant("no move is uncertain", "move", "self.is_uncertain = True", "pass"),
    mutant("absent runs are not missed", "move", "= runs[count:]", "= []"),
    mutant(
        "a move is saved as finished", "event_log", "place is None or self._move is None", "True"
    ),
    # --- staleness
    mutant(
        "a heartbeat confirms the state without a snapshot",
        "synchroniser",
        "self._snapshot.due is not None or self._is_publisher_stale",
        "self._is_publisher_stale",
    ),
    mutant(
        "a member without a director is current",
        "synchroniser",
        "positions.stale is True",
        "False",
    ),
    mutant(
        "a client is current during a replay",
        "synchroniser",
        " or (self.is_stale and self._events.is_replaying)",
        "",
    ),
)


def build_mutant(
    mutant: Mutant, folder: Path, monkeypatch: pytest.MonkeyPatch
) -> type[synchroniser.Synchroniser]:
    """Build the mutated synchroniser from the real source files."""
    made: Any = None
    for part in PARTS:
        name = f"supvisors.wire.sync.{part}"
        text = Path(str(sys.modules[name].__file__)).read_text(encoding="utf-8")
        for old, new in mutant.changes if part == mutant.part else ():
            assert text.count(old) == 1, f"{name} has changed: change the twin {mutant} too: {old}"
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


@pytest.mark.slow
@pytest.mark.parametrize("mutant", MUTANTS, ids=str)
def test_each_bug_injected_into_the_synchroniser_fails_at_least_one_transcript(
    mutant: Mutant, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    machine = build_mutant(mutant, tmp_path, monkeypatch)
    assert [path.stem for path in FILES if not is_passed(load(path), machine)]


def test_the_unmodified_synchroniser_passes_all_transcripts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    machine = build_mutant(Mutant("none", "", ()), tmp_path, monkeypatch)
    assert [path.stem for path in FILES if not is_passed(load(path), machine)] == []
