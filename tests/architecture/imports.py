"""The table of allowed imports, and the functions that check source code against it.

We do not use import-linter because the same table also restricts third-party libraries and, for
pure packages, the standard library.
"""

from __future__ import annotations

import ast
import functools
import sys
from collections import deque
from collections.abc import Collection, Iterator
from dataclasses import dataclass

#: Standard library modules that pure packages may import.
PURE = frozenset(
    "__future__ abc bisect collections contextlib dataclasses difflib enum functools heapq "
    "ipaddress itertools json math operator re shlex string types typing".split()
)


@dataclass(frozen=True)
class Allowed:
    """The imports that a package may use, in addition to its own modules.

    Attributes:
        internal: packages or modules of Supvisors, without the `supvisors.` prefix.
        libraries: third-party libraries.
        standard: standard library modules, or None to allow all of them.
    """

    internal: frozenset[str]
    libraries: frozenset[str]
    standard: frozenset[str] | None


def _allow(
    internal: str = "", libraries: str = "", standard: frozenset[str] | None = None
) -> Allowed:
    return Allowed(frozenset(internal.split()), frozenset(libraries.split()), standard)


def _core(internal: str) -> Allowed:
    return _allow(f"{internal} domain", standard=PURE - {"contextlib", "ipaddress", "json", "re"})


#: The modules that all decision-making packages of the core may import.
_CORE_BASE = (
    "core.protocol core.clock core.outbox core.state core.shared core.rejections core.findings"
)

#: One row per package, plus the layers inside `core`, and a stricter row for `agent.handlers`. The
#: longest name that matches a module applies to it. A row may only refer to earlier rows.
ALLOWED = {
    "utils": _allow(standard=frozenset({"typing"})),
    "domain": _allow(standard=PURE | {"warnings"}),
    "domain.schedule": _allow("", "cronsim", PURE | {"datetime", "zoneinfo"}),
    "text": _allow(),
    "files": _allow(),
    "formats": _allow("domain.notice files"),
    "supervision": _allow(
        "files text domain.patterns domain.permits domain.remote_clients domain.runs "
        "domain.sections"
    ),
    "config": _allow(
        "domain files text supervision", standard=PURE | {"hashlib", "shlex", "urllib"}
    ),
    "rules": _allow(
        "domain config",
        "lxml",
        PURE | {"glob", "graphlib", "hashlib", "os", "pathlib", "shlex", "urllib"},
    ),
    "core.protocol": _core(""),
    "core.protocol.limits": _allow("domain", "msgspec", PURE),
    "core.protocol.records": _core("core.protocol.limits"),
    "core.protocol.messages": _core("core.protocol.limits core.protocol.records"),
    "core.reconciler": _core("core.protocol.records"),
    "core.rulebook": _core("core.protocol.records"),
    "core.protocol.inputs": _core("core.protocol.records core.protocol.messages core.rulebook"),
    "core.protocol.outputs": _core(
        "core.protocol.records core.protocol.messages core.protocol.inputs"
    ),
    "core.clock": _core(""),
    "core.plausibility": _core("core.protocol.records core.protocol.messages core.clock"),
    "core.rejections": _core(""),
    "core.findings": _core(""),
    "core.outbox": _core("core.protocol.outputs"),
    "core.state": _core("core.protocol.messages core.rulebook core.protocol.inputs core.clock"),
    "core.deployment.machine": _core("core.protocol.records"),
    "core.view": _core(
        "core.deployment.machine core.findings core.protocol.messages core.protocol.records "
        "core.reconciler core.state"
    ),
    "core.publication": _core(
        "core.protocol.messages core.rulebook core.protocol.outputs core.outbox core.state"
    ),
    "core.shared": _core("core.clock core.outbox core.state core.publication"),
    "core.replication": _core(_CORE_BASE),
    "core.cluster": _core(f"{_CORE_BASE} core.replication core.rulebook"),
    "core.control_loop": _core(
        f"{_CORE_BASE} core.cluster core.replication core.reconciler core.rulebook"
    ),
    "core.explain": _core(
        f"{_CORE_BASE} core.view core.cluster core.control_loop core.reconciler core.rulebook "
        "core.deployment.machine core.replication.table"
    ),
    "core.deployment": _core(
        f"{_CORE_BASE} core.cluster core.control_loop core.deployment.machine "
        "core.explain.deployments core.reconciler core.replication core.rulebook"
    ),
    "core.operators": _allow(
        f"domain {_CORE_BASE} core.cluster core.control_loop core.deployment core.explain "
        "core.plausibility core.reconciler core.replication core.rulebook core.view",
        "msgspec",
        PURE,
    ),
    "core.operators.decoding": _allow("core.operators", "msgspec", PURE | {"importlib", "pkgutil"}),
    "core.orchestration": _core(
        f"{_CORE_BASE} core.view core.cluster core.replication core.reconciler core.rulebook "
        "core.plausibility core.control_loop core.explain core.operators core.deployment"
    ),
    "core.ingest": _core(f"{_CORE_BASE} core.cluster core.plausibility"),
    "core": _core(""),
    "agent.dump": _allow("core.reconciler core.protocol.records domain", standard=PURE),
    "wire": _allow("utils domain", "msgspec", PURE),
    # These three are loaded into supervisord.
    "api.roles": _allow(standard=PURE),
    "api.results": _allow(standard=PURE),
    "api.table": _allow("api.results api.roles", standard=PURE),
    "api": _allow("domain.notice wire", "msgspec", PURE),
    "floating_ip": _allow(),
    "daemon": _allow("api config domain.notice files floating_ip text supervision", "psutil"),
    "keys": _allow("files text supervision daemon", "zmq"),
    "storage": _allow(
        "api config core.plausibility core.protocol keys domain files formats text supervision "
        "daemon",
        "msgspec",
    ),
    "bus": _allow(
        "core.operators.decoding core.plausibility core.protocol keys domain formats "
        "storage.table_format daemon",
        "msgspec nats zmq",
    ),
    "journal": _allow(
        "core.protocol.messages core.protocol.outputs domain formats daemon wire", "msgspec"
    ),
    "publisher": _allow(
        "bus.zmq.curve core.protocol.messages core.protocol.outputs journal keys domain "
        "daemon utils wire",
        "zmq",
    ),
    "agent.handlers": _allow(
        "agent.dump api text.signal_names text.unknown_names "
        "core journal domain rules.checks rules.summary rules.table wire",
        "msgspec",
    ),
    "plugin": _allow(
        "api.roles api.table domain.deployments domain.digests domain.notice domain.runs "
        "domain.sections domain.remote_clients files floating_ip formats text supervision",
        "supervisor",
    ),
    # It is imported only for a program with an environment file.
    "plugin.environment.reading": _allow("files plugin", "dotenv supervisor"),
    "supervisorctl": _allow("api.table files text", "supervisor"),
    "supvisorsctl": _allow("supervisorctl", "supervisor"),
    "agent": _allow(
        "api bus config core journal keys domain publisher rules "
        "files floating_ip formats text supervision storage daemon wire",
        "msgspec psutil zmq",
    ),
    "client": _allow("api domain files text supervision utils wire", "supervisor zmq"),
    "web": _allow(
        "api client config domain files formats text supervision storage.tokens daemon wire",
        "h11 msgspec prometheus_client starlette uvicorn wsproto zmq",
    ),
    "cli.recording": _allow(
        "core.protocol.outputs journal domain publisher daemon wire", "msgspec"
    ),
    "cli": _allow(
        "api bus.invitation bus.nats.nkey bus.nats.server_conf bus.zmq.invitation_port "
        "client config plugin.config.config_hook plugin.config.expanded_options "
        "plugin.config.program_kind plugin.environment plugin.logs.directories plugin.rpc "
        "keys domain publisher rules files text supervision storage daemon utils web.startup wire",
        "click rich supervisor textual zmq",
    ),
}


def row_of(module: str) -> str:
    """Return the name of the row for `module` (without `supvisors.`), or '' if there is none."""
    return max((name for name in ALLOWED if _within(module, name)), key=len, default="")


@functools.cache
def import_statements(source: str) -> list[ast.Import | ast.ImportFrom]:
    """Return all import statements of a module, including those in functions."""
    found = []
    pending = deque[ast.AST]([ast.parse(source)])
    while pending:
        node = pending.popleft()
        if isinstance(node, ast.Import | ast.ImportFrom):
            found.append(node)
        # Expressions make up most of the tree, and cannot contain a statement.
        pending += (each for each in ast.iter_child_nodes(node) if not isinstance(each, ast.expr))
    return found


def imports(source: str, modules: Collection[str]) -> Iterator[tuple[int, str]]:
    """Yield the line number and dotted name of every import, including those in functions.

    Args:
        modules: the names of all our modules, to distinguish a submodule from an attribute.
    """
    for node in import_statements(source):
        if isinstance(node, ast.Import):
            yield from ((node.lineno, alias.name) for alias in node.names)
        else:
            base = "." * node.level + (node.module or "")
            for alias in node.names:
                full = f"{base}.{alias.name}"
                yield node.lineno, full if full in modules else base


def forbidden_imports(module: str, source: str, modules: Collection[str]) -> list[str]:
    """Return a message for each import in `source` that the table does not allow."""
    _, _, inner = module.partition(".")
    name = row_of(inner)
    if inner and not name:
        return [f"{module}: no row in ALLOWED; add one for its package"]
    allowed = ALLOWED[name] if name else _allow(standard=frozenset())
    return [
        f"{module}:{line}: imports {imported}"
        for line, imported in imports(source, modules)
        if not _is_allowed(name, allowed, imported)
    ]


def _is_allowed(name: str, allowed: Allowed, imported: str) -> bool:
    top, _, inner = imported.partition(".")
    if top == "supvisors":
        # Any module may import the top-level package, which only defines the version.
        return not inner or any(_within(inner, each) for each in (name, *allowed.internal))
    if top in sys.stdlib_module_names:
        return allowed.standard is None or top in allowed.standard
    return top in allowed.libraries


def _within(module: str, package: str) -> bool:
    return module == package or module.startswith(f"{package}.")


def dead_modules(sources: dict[str, str], entries: Collection[str]) -> list[str]:
    """Return the modules that are neither imported nor listed in `entries`."""
    used = set(entries)
    for source in sources.values():
        for _, imported in imports(source, sources):
            parts = imported.split(".")
            used.update(".".join(parts[:count]) for count in range(1, len(parts) + 1))
    return sorted(set(sources) - used)
