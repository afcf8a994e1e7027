"""The root of the repository, and the files and modules in it."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).parents[2]
PACKAGE = ROOT / "src" / "supvisors"

#: The names of generated files and directories. In a worktree, `.git` is a file.
MADE = {
    ".git",
    ".hypothesis",
    ".mypy_cache",
    ".pytest_cache",
    ".ruff_cache",
    ".venv",
    "__pycache__",
    "build",
    "dist",
    "node_modules",
    "static",
    "target",
}


def written_files() -> Iterator[Path]:
    """Yield every file that is not generated, in sorted order."""
    for folder, folders, names in os.walk(ROOT):
        folders[:] = sorted(name for name in folders if name not in MADE)
        yield from (
            Path(folder, name)
            for name in sorted(names)
            if name not in MADE and not name.endswith((".png", ".gif", ".webp", ".bin", ".db"))
        )


def texts() -> dict[str, str]:
    """Return the text of every written file by its path from the root of the tree."""
    return {str(path.relative_to(ROOT)): path.read_text("utf-8") for path in written_files()}


def sources() -> dict[str, str]:
    """Return the text of every module of the package by its dotted name."""
    return {module_name(path): path.read_text("utf-8") for path in sorted(PACKAGE.rglob("*.py"))}


def module_name(path: Path) -> str:
    """Return the dotted name of a module of the package: `supvisors.core.protocol.inputs`."""
    parts = path.relative_to(PACKAGE.parent).with_suffix("").parts
    return ".".join(parts[:-1] if parts[-1] == "__init__" else parts)


def packages() -> list[str]:
    """Return the names of the packages and modules directly under `supvisors`."""
    found = {name.split(".")[1] for name in sources() if "." in name}
    return sorted(found)
