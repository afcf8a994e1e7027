"""`make docs` builds a searchable site, and fails on a broken link."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tools.docs_site import PATTERNS

ROOT = Path(__file__).parents[2]


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    """Return a copy of the files that the site is built from."""
    for pattern in (*PATTERNS, "Makefile", "mkdocs.yml", "tools/docs_site.py"):
        for source in filter(Path.is_file, ROOT.glob(pattern)):
            target = tmp_path / source.relative_to(ROOT)
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source, target)
    return tmp_path


def make_docs(checkout: Path) -> subprocess.CompletedProcess[str]:
    """Run `make docs` with the tools of this environment instead of installing new ones."""
    command = ["make", "docs", "DEV=", f"BIN={Path(sys.executable).parent}"]
    return subprocess.run(command, cwd=checkout, capture_output=True, text=True, check=False)


def test_site_builds_and_its_search_covers_every_page(checkout: Path) -> None:
    done = make_docs(checkout)
    assert done.returncode == 0, done.stderr
    index = json.loads((checkout / "build/docs/search/search_index.json").read_text())
    indexed = {entry["location"] for entry in index["docs"]}
    pages = {f"docs/{page.stem}.html" for page in (ROOT / "docs").glob("*.md")}
    assert pages <= indexed


def test_link_to_a_missing_heading_fails_the_build(checkout: Path) -> None:
    with (checkout / "docs/glossary.md").open("a") as page:
        page.write("\nSee [this](concepts.md#no-such-heading).\n")
    done = make_docs(checkout)
    assert done.returncode != 0
    assert "#no-such-heading" in done.stderr
