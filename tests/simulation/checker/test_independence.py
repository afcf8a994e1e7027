"""The checker does not share code with the orchestration that it checks."""

from __future__ import annotations

import ast
import subprocess
import sys

import pytest

from tests.support.tree import ROOT

FOLDER = ROOT / "tests/support/checker"
MODULES = sorted(path.stem for path in FOLDER.glob("*.py"))


def foreign_imports(source: str) -> set[str]:
    """Return what a module imports, even inside functions, beyond what the checker may use."""
    names: set[str] = set()
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            names.update(alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            names.update(f"{node.module}.{alias.name}" for alias in node.names)
    own = {name for name in names if name.startswith(("supvisors", "tests"))}
    return {
        name
        for name in own
        if not name.startswith(
            ("supvisors.domain.model.", "supvisors.domain.rules.", "tests.support.checker.")
        )
    }


@pytest.mark.parametrize("module", MODULES)
def test_checker_imports_only_the_types_of_the_rules(module: str) -> None:
    assert foreign_imports((FOLDER / f"{module}.py").read_text()) == set()


@pytest.mark.parametrize(
    "source",
    [
        "from supvisors import core",
        "def f():\n import supvisors.core.view",
        "import tests.support.sim.host",
    ],
)
def test_import_of_the_core_is_noticed(source: str) -> None:
    assert foreign_imports(source)


def test_checker_does_not_load_the_core_indirectly() -> None:
    imports = "; ".join(f"import tests.support.checker.{module}" for module in MODULES)
    code = f"import sys; {imports}; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], cwd=ROOT, text=True)
    assert "supvisors.domain.model" in loaded.split()
    assert "supvisors.core" not in loaded.split()
