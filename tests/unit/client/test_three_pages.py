"""The table that compares the three clients uses names that exist in their sources."""

from __future__ import annotations

import re

import pytest

from tests.support.tree import ROOT

HEADING = "## Comparison of the clients\n"
#: Client -> where the names of its column come from.
SOURCES = {
    "Python": ("src/supvisors/client", "src/supvisors/wire", "examples"),
    "Java": ("clients/java/src/main",),
    "C++": ("clients/cpp/include", "clients/cpp/examples"),
}


def section(page: str) -> str:
    """Return the text between the heading and the next one."""
    text = (ROOT / "docs" / page).read_text("utf-8")
    assert text.count(HEADING) == 1, f"{page} needs the section {HEADING!r} once"
    return re.split(r"^## ", text.partition(HEADING)[2], flags=re.M)[0].strip()


def names(column: int) -> set[str]:
    """Return the identifiers in the code spans of one column, without call arguments."""
    rows = [
        line.split("|")[1:-1] for line in section("client-libraries.md").splitlines() if "|" in line
    ]
    spans = [span for row in rows for span in re.findall(r"`([^`]+)`", row[column])]
    return {re.split(r"[(=]|\.py$", span)[0].split("::")[-1].split("/")[-1] for span in spans}


@pytest.mark.parametrize(("column", "client"), list(enumerate(SOURCES, 1)))
def test_names_in_the_documented_api_table_exist_in_the_client_sources(
    column: int, client: str
) -> None:
    files = [file for folder in SOURCES[client] for file in sorted((ROOT / folder).rglob("*.*"))]
    text = "\n".join(
        f"{file.stem}\n{file.read_text('utf-8')}"
        for file in files
        if file.suffix in (".py", ".java", ".hpp", ".cpp")
    )
    assert names(column)
    assert [name for name in names(column) if not re.search(rf"\b{name}\b", text)] == []
