"""Which room may import what: the table, and the walk that holds the sources to it.

It is a walk of our own and not import-linter because one table then says all of it: our
rooms, the libraries and the modules of the standard library that a room may know. A tool for
the first part would leave the other two to a walk like this one.
"""

from __future__ import annotations

import ast
import sys
from collections.abc import Collection, Iterator
from dataclasses import dataclass

#: Modules of the standard library that know nothing of the world outside.
PURE = frozenset(
    "__future__ abc bisect collections contextlib dataclasses difflib enum functools heapq "
    "ipaddress itertools json math operator re string types typing".split()
)


@dataclass(frozen=True)
class Room:
    """What a room may import beside itself.

    Attributes:
        ours: rooms, or modules of rooms, named without `supvisors.`.
        libraries: what is neither ours nor in the standard library.
        standard: modules of the standard library; None for all of them.
    """

    ours: frozenset[str] = frozenset()
    libraries: frozenset[str] = frozenset()
    standard: frozenset[str] | None = None


def _room(ours: str = "", libraries: str = "", standard: frozenset[str] | None = None) -> Room:
    return Room(frozenset(ours.split()), frozenset(libraries.split()), standard)


#: What decisions may know of the standard library.
_DECISIONS = PURE - {"contextlib", "ipaddress", "json", "re"}
#: The contract and the shared value, which every deciding package of the core knows.
_GROUND = (
    "model core.messages core.inputs core.outputs core.clock core.outbox core.state core.shared "
    "core.refusals"
)
#: What every part of the door knows.
_DOOR = "api system web.limits web.problems"


def _decides(ours: str) -> Room:
    return _room(ours, standard=_DECISIONS)


#: Rooms are packages, parts of them, or single modules; the longest name that fits a module is its
#: room. A room imports only what stands above it in this table.
ROOMS = {
    "utils": _room(standard=frozenset({"typing"})),
    "model": _room(standard=frozenset({"__future__", "dataclasses", "enum", "typing"})),
    "shared": _room(),
    "config": _room("model shared", standard=PURE | {"hashlib", "shlex", "urllib"}),
    "rules": _room("model config", "lxml", PURE | {"hashlib", "importlib"}),
    # every decision: the contract, what is known, and what follows from it
    "core.messages": _decides("model"),
    "core.rulebook": _decides("model"),
    "core.inputs": _decides("model core.messages core.rulebook"),
    "core.outputs": _decides("model core.messages core.inputs"),
    "core.clock": _decides(""),
    "core.plausibility": _decides("core.messages core.clock"),
    "core.refusals": _decides("model"),
    "core.outbox": _decides("core.outputs"),
    "core.state": _decides("model core.messages core.rulebook core.inputs core.clock"),
    "core.view": _decides("model core.messages core.state"),
    "core.publication": _decides(
        "model core.messages core.rulebook core.outputs core.outbox core.state"
    ),
    "core.shared": _decides("core.clock core.outbox core.state core.publication"),
    "core.cluster": _decides(_GROUND),
    "core.orchestration": _decides(f"{_GROUND} core.view core.cluster"),
    "core.operators": _decides(f"{_GROUND} core.cluster core.orchestration"),
    "core.ingest": _decides(f"{_GROUND} core.cluster core.orchestration.plan_log"),
    "core": _decides("utils model"),
    # the public protocol
    "wire": _room("utils model", "msgspec", PURE),
    "api": _room("wire", "msgspec", PURE),
    # this host
    "system.statistics": _room("api", "psutil"),
    "system": _room("config shared"),
    "keys": _room("shared system", "zmq"),
    "state": _room(
        "api config core.messages core.inputs core.outputs core.plausibility keys shared system",
        "msgspec",
    ),
    # between agents
    "bus.zmq": _room("bus core.inputs core.messages core.outputs keys system", "zmq"),
    "bus.nats": _room(
        "bus core.inputs core.messages core.outputs core.plausibility system", "msgspec nats"
    ),
    "bus": _room(
        "model core.inputs core.messages core.outputs core.plausibility system", "msgspec"
    ),
    # for clients
    "journal": _room("utils model core.messages core.outputs system wire", "msgspec"),
    "journal.outbox": _room("model core.messages bus journal system wire"),
    "publisher": _room(
        "utils model core.messages core.outputs wire bus.zmq.curve journal keys state system", "zmq"
    ),
    "relay": _room(
        "model api bus core.messages core.outputs core.view journal system wire", "msgspec"
    ),
    "commands": _room("api model core journal wire", "msgspec"),
    # inside supervisord, and inside supervisorctl
    "plugin": _room("shared", "supervisor"),
    "supervisorctl": _room("shared", "supervisor"),
    # one process joins them all
    "agent.input_trace": _room("core.inputs", "msgspec"),
    "agent.tap_frames": _room("model core.inputs", "msgspec"),
    "agent.tap_link": _room("core.inputs system agent.tap_frames", "msgspec"),
    "agent.orphan_keeper": _room("model core.inputs shared system agent.tap_frames"),
    "agent.witness_monitor": _room(
        "bus.endpoint config core.inputs core.messages core.outputs shared system "
        "agent.tap_frames agent.tap_link",
        "msgspec",
    ),
    "agent.peers": _room(
        "bus core.inputs core.messages core.outputs journal.outbox agent.witness_monitor"
    ),
    "agent.engines": _room("model bus config journal.outbox keys system", "zmq"),
    "agent.startup": _room(
        "bus.zmq config core.messages journal keys publisher rules state system agent.tap_frames",
        "zmq",
    ),
    "agent.local_actions": _room(
        "core.cluster.peer_rpc core.inputs core.messages core.outputs rules agent.tap_frames "
        "agent.tap_link agent.startup"
    ),
    "agent.forked": _room("api commands"),
    "agent.command_runner": _room("commands core.inputs core.outputs agent.forked"),
    "agent.admission": _room(
        "model bus commands config core keys shared system agent.command_runner"
    ),
    "agent.newcomer": _room(
        "bus.validation commands config core.messages keys system agent.command_runner "
        "agent.admission"
    ),
    "agent.lane": _room(),
    "agent.desk": _room("api core.outputs agent.command_runner agent.lane", "msgspec"),
    "agent": _room(
        "api model core config rules shared system state bus journal publisher relay commands wire",
        "msgspec zmq",
    ),
    # what runs at its clients
    "client": _room("utils model shared wire", "zmq"),
    # the HTTP door, which is one of those clients
    "web.limits": _room(),
    "web.problems": _room("api"),
    "web.startup": _room("config shared"),
    "web.agent_link": _room("api system web.problems", "msgspec"),
    "web.feed": _room(f"{_DOOR} model wire client web.agent_link", "msgspec zmq"),
    "web.hooks": _room(f"{_DOOR} model config shared wire web.startup web.feed", "msgspec"),
    "web.http": _room(f"{_DOOR} config state.tokens web.startup", "h11 starlette uvicorn wsproto"),
    "web.routes": _room(
        f"{_DOOR} model shared state.tokens wire web.agent_link web.feed web.http",
        "msgspec prometheus_client starlette",
    ),
    "web": _room("api model config shared system state.tokens", "starlette"),
    "recording": _room("model core.outputs journal publisher system wire", "msgspec zmq"),
    "cli": _room(
        "utils model shared config rules system keys state wire client publisher recording "
        "bus.nats.nkey bus.nats.server_conf plugin.config_hook plugin.rpc api "
        "web.startup",
        "rich supervisor typer zmq",
    ),
    "cli.commands.joining": _room(
        "bus.invitation bus.zmq.reception cli config plugin.config_hook state system"
    ),
    # the screen in a terminal; one module knows Textual
    "top": _room(
        "utils model shared wire api client cli.errors cli.remote cli.show cli.commands.why "
        "cli.commands.plans",
        "rich zmq",
    ),
    "top.terminal": _room("top", "rich textual"),
    "cli.commands.top": _room("config cli top", "typer"),
    # it finds a supervisord as the command line does
    "client.commands": _room("api cli.errors cli.remote.server", "supervisor"),
    "cli.demo": _room(
        "model api state.tokens client.commands plugin.config_hook web.startup cli.errors cli.show "
        "cli.commands.door state.credentials bus.nats.nkey bus.nats.server_conf",
        "rich supervisor typer zmq",
    ),
}


def room_of(module: str) -> str:
    """Return the room of a module, named without `supvisors.`; '' when it has none."""
    return max((name for name in ROOMS if _within(module, name)), key=len, default="")


def imports(source: str, modules: Collection[str]) -> Iterator[tuple[int, str]]:
    """Yield line and dotted name of every import, wherever it stands in the source.

    Args:
        modules: names of all our modules: they tell a module of ours from a name in one.
    """
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            yield from ((node.lineno, alias.name) for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            base = "." * node.level + (node.module or "")
            for alias in node.names:
                full = f"{base}.{alias.name}"
                yield node.lineno, full if full in modules else base


def forbidden_imports(module: str, source: str, modules: Collection[str]) -> list[str]:
    """Return what `module` imports against the table."""
    _, _, inner = module.partition(".")
    name = room_of(inner)
    if inner and not name:
        return [f"{module}: the table of arrows has no room for it"]
    room = ROOMS[name] if name else _room(standard=frozenset())
    return [
        f"{module}:{line}: imports {imported}"
        for line, imported in imports(source, modules)
        if not _may(name, room, imported)
    ]


def _may(name: str, room: Room, imported: str) -> bool:
    top, _, inner = imported.partition(".")
    if top == "supvisors":
        # the package itself holds the version
        return not inner or any(_within(inner, allowed) for allowed in (name, *room.ours))
    if top in sys.stdlib_module_names:
        return room.standard is None or top in room.standard
    return top in room.libraries


def _within(module: str, room: str) -> bool:
    return module == room or module.startswith(f"{room}.")


def dead_modules(sources: dict[str, str], entries: Collection[str]) -> list[str]:
    """Return the modules that nobody imports and that are no way in."""
    used = set(entries)
    for source in sources.values():
        for _, imported in imports(source, sources):
            parts = imported.split(".")
            used.update(".".join(parts[:count]) for count in range(1, len(parts) + 1))
    return sorted(set(sources) - used)
