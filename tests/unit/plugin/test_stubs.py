"""The type stubs in `stubs/supervisor/` agree with the installed Supervisor.

mypy's `stubtest` does not suit them: it demands every constructor, and ignores the attributes of
instances.
"""

from __future__ import annotations

import ast
import functools
import importlib
import inspect
import re
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType

import pytest

from tests.support.tree import ROOT

STUBS = ROOT / "stubs"
#: The names of the attributes that the plugin adds begin with this.
OUR_PREFIX = "supvisors"

source_of = functools.cache(inspect.getsource)


def has_attribute(owner: ModuleType | type, name: str) -> bool:
    """Return whether a module or class has an attribute, or a class uses it on its instances."""
    if isinstance(owner, ModuleType) or hasattr(owner, name):
        return hasattr(owner, name)
    # Supervisor sets its options with `setattr`, from lists of their names.
    use = re.compile(rf"""self\.{name}\b|["']{name}["']""")
    own_classes = (each for each in owner.__mro__ if each.__module__.startswith("supervisor."))
    return any(use.search(source_of(each)) for each in own_classes)


def has_function(owner: ModuleType | type, declared: ast.FunctionDef) -> bool:
    """Return whether a function exists, and has the declared parameters in the same order."""
    if not hasattr(owner, declared.name):
        return False
    parameters = inspect.signature(getattr(owner, declared.name)).parameters.values()
    names = [each.name for each in parameters if each.kind is each.POSITIONAL_OR_KEYWORD]
    return names == [each.arg for each in declared.args.args]


def differences(owner: ModuleType | type, declarations: list[ast.stmt]) -> Iterator[str]:
    """Yield the declared names that a module or class lacks, or that have other parameters."""
    for node in declarations:
        match node:
            case ast.AnnAssign(target=ast.Name(name)) if not name.startswith(OUR_PREFIX):
                if not has_attribute(owner, name):
                    yield f"{owner.__name__}.{name}"
            case ast.FunctionDef(name) if not has_function(owner, node):
                yield f"{owner.__name__}.{name}"
            case ast.ClassDef(name) if not name.startswith("_"):  # the others are only protocols
                yield from differences(getattr(owner, name), node.body)


@pytest.mark.parametrize("stub", sorted(STUBS.rglob("[a-z]*.pyi")), ids=lambda stub: stub.stem)
def test_declared_names_and_parameters_exist_in_supervisor(stub: Path) -> None:
    module = importlib.import_module(".".join(stub.relative_to(STUBS).with_suffix("").parts))
    assert list(differences(module, ast.parse(stub.read_text()).body)) == []


def test_a_wrong_declaration_is_reported() -> None:
    stub = (
        "VERSIONS: str\n"
        "def make_namespec(process_name: str, group_name: str) -> str: ...\n"
        "class ProcessConfig:\n"
        "    startsecs: int\n"
        "    start_seconds: int\n"
        "    def make_processes(self) -> None: ...\n"
    )
    module = importlib.import_module("supervisor.options")
    assert list(differences(module, ast.parse(stub).body)) == [
        "supervisor.options.VERSIONS",
        "supervisor.options.make_namespec",
        "ProcessConfig.start_seconds",
        "ProcessConfig.make_processes",
    ]
