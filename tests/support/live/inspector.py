"""A Supervisor plugin that observes what Supvisors does to Supervisor's modules and objects.

It must be loaded before Supvisors. When supervisord exits, it writes `replacements.json`, which
lists each function that was replaced, where, and by which module of Supvisors.
"""

from __future__ import annotations

import atexit
import importlib
import inspect
import json
import pkgutil
import sys
from pathlib import Path
from types import ModuleType
from typing import Any

import supervisor

_replacements: set[tuple[str, str, str]] = set()


def _modules() -> list[ModuleType]:
    found = pkgutil.walk_packages(supervisor.__path__, "supervisor.")
    return [importlib.import_module(each.name) for each in found if ".tests" not in each.name]


def _name(cls: type) -> str:
    # `python -m supervisor.supervisord` runs that module under another name.
    module = "supervisord" if cls.__module__ == "__main__" else cls.__module__
    return f"{module.removeprefix('supervisor.')}.{cls.__name__}"


def _function_name(cls: type, name: str) -> str:
    """Return the name of a method in the first class that defines it."""
    first = next((each for each in reversed(cls.__mro__) if name in vars(each)), cls)
    return f"{_name(first)}.{name}"


def _record_assignment(owner: object, name: str, value: object) -> None:
    """Set an attribute of a module or an instance, and record it. This is their `__setattr__`."""
    writer = sys._getframe(1).f_globals["__name__"]
    if writer.startswith("supvisors.") and inspect.isroutine(getattr(owner, name, None)):
        if isinstance(owner, ModuleType):
            module = owner.__name__.removeprefix("supervisor.")
            _replacements.add((f"{module}.{name}", "module", writer))
        else:
            _replacements.add((_function_name(type(owner), name), "instance", writer))

    object.__setattr__(owner, name, value)


class _ObservedModule(ModuleType):
    __setattr__ = _record_assignment


def _observe() -> dict[type, dict[str, Any]]:
    """Intercept the assignments to modules and instances, and return the content of each class.

    An assignment to a class cannot be intercepted, so the classes are compared at the end.
    """
    contents: dict[type, dict[str, Any]] = {}
    for module in (*_modules(), sys.modules["__main__"]):
        module.__class__ = _ObservedModule
        for cls in vars(module).values():
            if isinstance(cls, type) and cls.__module__ == module.__name__:
                type.__setattr__(cls, "__setattr__", _record_assignment)
                contents[cls] = dict(vars(cls))
    return contents


def _write_report(original_contents: dict[type, dict[str, Any]]) -> None:
    for cls, original in original_contents.items():
        for name, value in vars(cls).items():
            if inspect.isroutine(value) and value is not original.get(name):
                function = getattr(value, "__func__", value)
                writer = getattr(function, "__globals__", {}).get("__name__", "unknown")
                _replacements.add((f"{_name(cls)}.{name}", "class", writer))

    Path("replacements.json").write_text(json.dumps(sorted(_replacements)))


def make_rpcinterface(_supervisord: object) -> object:
    """Return an RPC interface without methods."""
    return object()


assert "supvisors.plugin" not in sys.modules
atexit.register(_write_report, _observe())
