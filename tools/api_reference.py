"""Writes the tables of commands and results in the API documentation: `make fmt`."""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import get_args, get_type_hints, is_typeddict

from supvisors.api.roles import Role
from supvisors.api.table import ROUTED, SPECS, CommandSpec
from supvisors.web.routes.table import OTHER_ROUTES

PAGES = [Path(__file__).parents[1] / "docs" / name for name in ("xml-rpc.md", "http-api.md")]
_SECTION = re.compile(
    r"(<!-- `make fmt` writes the table of ([^\n]+) -->\n).*?(<!-- end -->)", re.S
)


def source(page: Path) -> str:
    """Return the text of a page with up-to-date tables."""
    specs = SPECS.values()
    bodies = {body.__name__: body for spec in specs for body in _bodies(spec.result)}
    tables = {
        "read-only methods": _methods(each for each in specs if each.role is Role.WATCH),
        "other methods": _methods(each for each in specs if each.role is not Role.WATCH),
        "results": _table(
            ("Struct", "Keys", "Description"), (_result(bodies[name]) for name in sorted(bodies))
        ),
        "routes": _table(("Route", "Role", "Command"), map(_route, ROUTED.values())),
        "other routes": _table(
            ("Route", "Role", "Purpose"),
            ((f"`{r.method} {r.path}`", r.role or "none", r.summary) for r in OTHER_ROUTES),
        ),
    }
    return _SECTION.sub(lambda m: f"{m[1]}\n{tables[m[2]]}\n{m[3]}", page.read_text())


def _table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    first, *others = (f"| {' | '.join(row)} |\n" for row in (head, *rows))
    return first + "|---" * len(head) + "|\n" + "".join(others)


def _methods(specs: Iterable[CommandSpec]) -> str:
    rows = ((f"`{each.signature}`", _type_name(each.result), each.help) for each in specs)
    return _table(("Method", "Result", "Description"), rows)


def _route(spec: CommandSpec) -> Sequence[str]:
    return f"`{spec.method} {spec.path}`", spec.role, f"`{spec.name}`"


def _result(body: type) -> Sequence[str]:
    keys = (
        f"`{key}` ({_type_name(kind)})" if any(_bodies(kind)) else f"`{key}`"
        for key, kind in get_type_hints(body).items()
    )
    return body.__name__, ", ".join(keys), " ".join((body.__doc__ or "").split())


def _bodies(kind: type) -> Iterator[type]:
    """Yield the structs that a type consists of."""
    if is_typeddict(kind):
        yield kind
    for inner in get_type_hints(kind).values() if is_typeddict(kind) else get_args(kind):
        yield from _bodies(inner)


def _type_name(kind: object) -> str:
    if kind is None:
        return "true"
    name = re.sub(r"(\w+\.)+", "", inspect.formatannotation(kind)).replace("|", "or")
    name = re.sub(r"dict\[str, (.+)\]", r"\1 by name", name)
    return re.sub(r"list\[(.+)\]", r"list of \1", name)


if __name__ == "__main__":
    for path in PAGES:
        path.write_text(source(path))
