"""The checker does not share code with the orchestration that it checks."""

from __future__ import annotations

import ast
import subprocess
import sys
from pathlib import Path

import pytest

FOLDER = Path(__file__).parent
MODULES = sorted(path.stem for path in FOLDER.glob("*.py") if not path.stem.startswith("test_"))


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
        name for name in own if not name.startswith(("supvisors.domain.model.", "tests.checker."))
    }


@pytest.mark.parametrize("module", MODULES)
def test_checker_imports_only_the_types_of_the_rules(module: str) -> None:
    assert foreign_imports((FOLDER / f"{module}.py").read_text()) == set()


@pytest.mark.parametrize(
    "source",
    [
        "from supvisors import core",
        "def f():\n import supvisors.core.view",
        "import tests.sim.host",
    ],
)
def test_import_of_the_core_is_noticed(source: str) -> None:
    assert foreign_imports(source)


def test_checker_does_not_load_the_core_indirectly() -> None:
    imports = "; ".join(f"import tests.checker.{module}" for module in MODULES)
    code = f"import sys; {imports}; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], cwd=FOLDER.parents[1], text=True)
    assert "supvisors.domain.model" in loaded.split()
    assert "supvisors.core" not in loaded.split()
