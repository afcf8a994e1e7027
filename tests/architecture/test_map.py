"""The maintainer documentation is complete, and its paths, links and make targets exist."""

from __future__ import annotations

import re
import tomllib
from pathlib import Path
from typing import Any

import pytest

from tests.architecture.rules import (
    dead_citations,
    dead_links,
    dead_paths,
    unknown_words,
    unnamed,
)
from tests.support.docs.pages import DJANGO_GUIDE
from tests.support.tree import PACKAGE, ROOT, packages, sources

MAP = ROOT / "ARCHITECTURE.md"
INTERNALS = ROOT / "docs" / "internals"
PAGES = [
    MAP,
    ROOT / "CONTRIBUTING.md",
    ROOT / "README.md",
    DJANGO_GUIDE,
    *sorted((ROOT / "docs").rglob("*.md")),
]
#: Paths on a page are meant from one of these.
BASES = [ROOT, PACKAGE, PACKAGE / "core", PACKAGE / "plugin"]


def project() -> dict[str, Any]:
    return tomllib.loads((ROOT / "pyproject.toml").read_text())


def package_paths() -> list[str]:
    return [f"{name}/" if (PACKAGE / name).is_dir() else f"{name}.py" for name in packages()]


def folders_of_tests() -> list[str]:
    """Return the folders of the first two levels, except helpers and mirrors of a package."""
    tests = ROOT / "tests"
    files = (file.relative_to(tests) for file in tests.rglob("*.py"))
    folders = {"/".join(file.parent.parts[:depth]) for file in files for depth in (1, 2)}
    folders -= {"", *(f"unit/{name}" for name in packages())}
    return [f"tests/{name}/" for name in sorted(folders) if not name.startswith("support/")]


def test_architecture_page_lists_every_package() -> None:
    assert unnamed(MAP.read_text(), package_paths()) == []


def test_maintainer_docs_list_every_test_folder() -> None:
    assert unnamed((INTERNALS / "tests.md").read_text(), folders_of_tests()) == []


def test_an_undocumented_package_is_reported() -> None:
    assert unnamed("`core/` and attic.py", ["core/", "attic.py"]) == ["attic.py"]


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_paths_on_the_pages_exist(page: Path) -> None:
    assert dead_paths(page.name, page.read_text(), BASES) == []


def test_a_missing_path_is_reported() -> None:
    text = "`core/`, `core/attic.py`, `attic/`, `gone.py`, `Makefile`, `a/b`, `clients/target/`"
    assert dead_paths("p", text, BASES) == [
        "p: core/attic.py",
        "p: attic/",
        "p: gone.py",
        "p: a/b",
    ]


def test_sections_that_the_sources_cite_exist() -> None:
    page = (INTERNALS / "semantics.md").read_text()
    assert [
        fault
        for module, source in sources().items()
        for fault in dead_citations(module, source, page)
    ] == []


def test_a_citation_of_a_missing_section_is_reported() -> None:
    source = "# semantics, section 2\n# semantics, section 11"
    assert dead_citations("m", source, "## 2. Words\n") == ["m: semantics, section 11"]


@pytest.mark.parametrize("page", [*PAGES, ROOT / "wire" / "README.md"], ids=str)
def test_documentation_has_no_broken_links(page: Path) -> None:
    assert dead_links(page) == []


def test_a_broken_link_is_reported(tmp_path: Path) -> None:
    page = tmp_path / "p.md"
    page.write_text(
        "# The `a` and b, c\n```sh\n# d\n```\n"
        "[1](#the-a-and-b-c) [2](p.md#the-a-and-b-c) [3](https://x.org/#y) [4](#d) [5](q.md)"
    )
    assert dead_links(page) == ["p.md: #d", "p.md: q.md"]


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_documented_make_targets_exist(page: Path) -> None:
    assert unknown_words(page.name, page.read_text(), (ROOT / "Makefile").read_text()) == []


def test_an_unknown_make_target_is_reported() -> None:
    page = "They make sense. `make check`, `make tea`\n```sh\nmake coffee\n```\n"
    assert unknown_words("p", page, "check: x\n") == ["p: make tea", "p: make coffee"]


def test_every_make_target_has_a_help_text() -> None:
    makefile = (ROOT / "Makefile").read_text()
    (phony,) = re.findall(r"^\.PHONY: (.*)$", makefile, re.M)
    for word in phony.split():
        assert re.search(rf"^{word}:.*  ## \w", makefile, re.M), word


def test_tools_are_pinned() -> None:
    entries = [entry for group in project()["dependency-groups"].values() for entry in group]
    tools = [entry for entry in entries if isinstance(entry, str)]  # not the included groups
    assert tools
    assert [tool for tool in tools if "==" not in tool] == []
