"""The list of allowances in docs/internals/checker.md agrees with the checker."""

from __future__ import annotations

import re
from typing import Final

from tests.support.tree import ROOT

PAGE: Final = (ROOT / "docs/internals/checker.md").read_text()
SECTION: Final = PAGE.partition("\n## Allowances\n")[2].partition("\n## ")[0]
#: The module and the function in a row of a table.
ROW: Final = re.compile(r"(?m)^\| [^|]+ \| `(\w+)\.(\w+)` \|")


def test_each_listed_allowance_names_a_function_of_the_checker() -> None:
    rows = ROW.findall(SECTION)
    assert rows
    for module, function in rows:
        assert f"def {function}(" in (ROOT / f"tests/support/checker/{module}.py").read_text()


def test_stated_numbers_of_allowances_equal_the_lengths_of_their_tables() -> None:
    introduction, *tables = SECTION.split("\n### ")
    assert f"has {len(ROW.findall(SECTION))}," in introduction
    for table in tables:
        assert table.startswith(f"The {len(ROW.findall(table))} allowances")
