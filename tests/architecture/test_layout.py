"""The code that tests share is in helper modules."""

from __future__ import annotations

import ast

import pytest

from tests.architecture.imports import import_statements
from tests.support.tree import ROOT, texts

#: Of all folders in `tests/`, these files may import only `tests/support/`.
SUPPORT_ONLY = ("bench/", "tools/", "tests/support/")


def forbidden_test_imports(path: str, source: str) -> list[str]:
    """Return the names from `tests/` that a file imports but must not, even inside functions."""
    names = []
    for node in import_statements(source):
        if isinstance(node, ast.Import):
            names += [alias.name.split(".") for alias in node.names]
        else:
            package = path.split("/")[: -node.level] if node.level else []
            module = node.module.split(".") if node.module else []
            names += [[*package, *module, alias.name] for alias in node.names]
    return [f"{path}: {'.'.join(name)}" for name in names if _is_forbidden(path, name)]


def _is_forbidden(path: str, name: list[str]) -> bool:
    if name[0] != "tests":
        return False
    if path.startswith(SUPPORT_ONLY) and name[:2] != ["tests", "support"]:
        return True
    return any(part.startswith("test_") or part == "conftest" for part in name)


def test_support_folder_contains_no_tests() -> None:
    assert list((ROOT / "tests/support").rglob("test_*.py")) == []


def test_shared_test_code_is_imported_only_from_helper_modules() -> None:
    assert [
        fault
        for path, text in texts().items()
        if path.endswith(".py")
        for fault in forbidden_test_imports(path, text)
    ] == []


@pytest.mark.parametrize(
    ("path", "source"),
    [
        ("tests/unit/test_a.py", "from tests.unit import test_b"),
        ("tests/unit/test_a.py", "from .test_b import helper"),
        ("tests/unit/test_a.py", "from tests.conftest import fixture"),
        ("tests/support/a.py", "def f(): import tests.stress.chaos.storm"),
        ("bench/a.py", "from tests.stress.chaos import storm"),
        ("tools/a.py", "from tests import architecture"),
    ],
)
def test_forbidden_import_of_test_code_is_reported(path: str, source: str) -> None:
    assert len(forbidden_test_imports(path, source)) == 1
