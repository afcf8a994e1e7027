"""The plugin knows the files of each group, and which of them have lost their content."""

from __future__ import annotations

from pathlib import Path

import pytest
from supervisor.options import ServerOptions

from supvisors.plugin.config.source_files import files_of
from tests.support.cli.harness import BASE, write


def read(directory: Path, **files: str) -> ServerOptions:
    for name, text in files.items():
        (directory / f"{name}.ini").write_text(text)
    options = ServerOptions()
    options.configfile = str(write(directory, f"{BASE}[include]\nfiles = *.ini\n"))
    options.process_config(do_usage=False)
    return options


def test_group_has_the_files_of_its_programs_their_overrides_and_their_checks(
    tmp_path: Path,
) -> None:
    options = read(
        tmp_path,
        group="[group:shop]\r\nprograms = web\r\n",
        base="[program:web]\ncommand = true\nliveness = exec=ping\n",
        local="[program:web]\npriority = 1\n",
        check="[supvisors_check:ping]\ncommand = true\n",
        other="[program:other]\ncommand = true\n",
    )
    (shop,) = (each for each in options.process_group_configs if each.name == "shop")
    assert {Path(path).stem for path in files_of(shop)} == {"group", "base", "local", "check"}


@pytest.mark.parametrize(
    ("text", "state"), [("", "is empty"), (" \r\n", "is empty"), ("; off\n", "")]
)
def test_file_is_empty_unless_it_has_at_least_a_comment(
    tmp_path: Path, text: str, state: str
) -> None:
    assert read(tmp_path, shop=text).supvisors_files[str(tmp_path / "shop.ini")] == state
