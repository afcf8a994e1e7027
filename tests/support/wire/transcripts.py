"""Runs the transcripts in wire/vectors/sync/ as wire/README.md specifies."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any, Final

import msgspec

from supvisors.domain.model import ProcessFacts
from supvisors.wire import WireError, body_as_dict, header_of
from supvisors.wire.sync.cluster import Cluster
from supvisors.wire.sync.outputs import (
    Current,
    Event,
    ForeignCursor,
    Gap,
    Joined,
    Lost,
    Missed,
    Output,
    Stale,
    Status,
    Subscribe,
    Survived,
    Unsubscribe,
    Vanished,
)
from supvisors.wire.sync.synchroniser import Synchroniser
from supvisors.wire.sync.watermarks import Cursor
from tests.support.wire.vectors import WIRE

FILES: Final = sorted((WIRE / "vectors" / "sync").glob("*.json"))
Json = dict[str, Any]


def frame(entry: dict[str, Any]) -> bytes:
    """The bytes of a frame: a text, or any value as JSON."""
    if "text" in entry:
        text: str = entry["text"]
        return text.encode()
    return json.dumps(entry["json"]).encode()


def facts_as_json(facts: ProcessFacts | None) -> Any:
    return None if facts is None else msgspec.to_builtins(facts)


def as_json(output: Output) -> Json:
    """An output as transcripts write it."""
    match output:
        case Subscribe(topic):
            return {"subscribe": topic.decode()}
        case Unsubscribe(topic):
            return {"unsubscribe": topic.decode()}
        case Joined() | Stale() | Current():
            return {type(output).__name__.lower(): True}
        case ForeignCursor():
            return {"foreign_cursor": True}
        case Status(body, facts, t):
            entry = {"status": header_of(body), "body": body_as_dict(body)}
            return {**entry, "facts": facts_as_json(facts), "t": t}
        case Event(body, source) | Lost(body, source) | Survived(body, source):
            happened: Json = {output.kind: body_as_dict(body), "id": list(source)}
            return {**happened, "facts": facts_as_json(output.facts), "t": output.t}
        case Vanished(application, process):
            return {"removed": {"application": application, "process": process}}
        case Gap(header, first, last):
            return {"gap": [header, first, last]}
        case Missed(address, boot, first, last):
            missed = {"address": address, "boot": boot, "first": first, "last": last}
            return {"missed": missed}


def mirror(cluster: Cluster) -> Json:
    """The mirror as transcripts write it: lists by name."""

    def listed(table: Any) -> list[Any]:
        return [body_as_dict(table[name]) for name in sorted(table)]

    health = [body for name in sorted(cluster.health) for body in listed(cluster.health[name])]
    return {
        "supvisors": cluster.supvisors and body_as_dict(cluster.supvisors),
        "address": listed(cluster.addresses),
        "application": listed(cluster.applications),
        "process": [
            {
                "body": body_as_dict(cluster.processes[name]),
                "facts": facts_as_json(cluster.facts.get(name)),
            }
            for name in sorted(cluster.processes)
        ],
        **({"health": health} if health else {}),
        **({"alarm": listed(cluster.alarms)} if cluster.alarms else {}),
    }


class Run:
    """One transcript, step by step, of our synchroniser or of another."""

    def __init__(self, content: Json, machine: type[Synchroniser] = Synchroniser) -> None:
        cursor = content["cursor"]
        self.machine = machine(
            content["client"],
            content["headers"],
            cursor=cursor and msgspec.convert(cursor, Cursor),
            since_ms=content["since_ms"],
        )
        self._has_started = False

    def step(self, step: Json) -> Json:
        """Run one step and return its results in the transcript's format."""
        outputs: list[Output] = []
        refused = 0
        now = float(step["at"])
        if not self._has_started:
            self._has_started = True
            outputs += self.machine.start(now)
        elif not step["in"]:
            outputs += self.machine.wake(now)
        for message in step["in"]:
            try:
                outputs += self.machine.receive(now, [frame(entry) for entry in message])
            except WireError:
                refused += 1
        cursor = self.machine.cursor
        return {
            "out": [as_json(output) for output in outputs],
            "refused": refused,
            "deadline": self.machine.deadline,
            "cursor": cursor and json.loads(cursor.encode()),
            "mirror": mirror(self.machine.cluster),
        }


#: The keys of a step's expected outcome. Each is checked only if present.
FOUND: Final = ("out", "refused", "deadline", "cursor", "mirror")


def rewritten(content: Json) -> Json:
    """Return the transcript with its recorded outcomes updated. No keys are added."""
    run = Run(content)
    steps = []
    for step in content["steps"]:
        found = run.step(step)
        steps.append({**step, **{key: found[key] for key in FOUND if key in step}})
    return {**content, "steps": steps}


def written(content: Json) -> str:
    """The text of a transcript: a line for each message and for each output."""
    head = {key: value for key, value in content.items() if key != "steps"}
    lines = [f"  {_line(key)}: {_line(value)}," for key, value in head.items()]
    steps = ",\n".join(_step(step) for step in content["steps"])
    return "\n".join(["{", *lines, '  "steps": [', steps, "  ]", "}", ""])


def _line(value: Any) -> str:
    return json.dumps(value, ensure_ascii=True)


def _step(step: Json) -> str:
    parts = []
    for key, value in step.items():
        if key in ("in", "out") and value:
            parts.append(f"      {_line(key)}: [\n{_items(value)}\n      ]")
        else:
            parts.append(f"      {_line(key)}: {_line(value)}")
    return "    {\n" + ",\n".join(parts) + "\n    }"


def _items(values: Sequence[Any]) -> str:
    return ",\n".join(f"        {_line(value)}" for value in values)


def load(path: Path) -> Json:
    content: Json = json.loads(path.read_text(encoding="utf-8"))
    return content


def names(paths: Iterable[Path]) -> list[str]:
    return [path.stem for path in paths]
