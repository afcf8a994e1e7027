"""The committed web UI files match their sources, and are served and packaged."""

from __future__ import annotations

import gzip
import re
import sys
import zipfile
from pathlib import Path

import pytest

from supvisors.web.routes.service import ASSET_GZIP_LEVEL, ASSETS, STATIC
from tests.support.tree import ROOT
from tests.support.web.harness import succeed
from tools.sbom import page_libraries


def files(directory: Path = Path(STATIC)) -> dict[str, bytes]:
    return {str(path.relative_to(directory)): path.read_bytes() for path in directory.rglob("*.*")}


@pytest.mark.needs("npm")
def test_ui_sources_pass_format_type_and_unit_checks() -> None:
    succeed("npm", "run", "check", cwd=ROOT / "ui")


@pytest.mark.needs("npm")
def test_rebuild_reproduces_the_committed_files(tmp_path: Path) -> None:
    succeed("npm", "run", "build", "--", "--outDir", tmp_path, cwd=ROOT / "ui")
    assert not {name for name, _ in files(tmp_path).items() ^ files().items()}, "run 'make ui'"


def test_all_ui_files_are_served() -> None:
    assert files().keys() == set(ASSETS.values())


def test_the_first_load_fits_in_150_kb() -> None:
    built = files()
    first = ["index.html", *re.findall(r'(?:src|href)="\./(.+?)"', built["index.html"].decode())]
    for name in first:  # grows by the static imports of each script
        imports = re.findall(r'(?:from|import)"\./(.+?)"', built[name].decode())
        first.extend({f"assets/{each}" for each in imports} - set(first))
    assert {"assets/page.js", "assets/page.css"} <= set(first)
    assert sum(len(gzip.compress(built[name], ASSET_GZIP_LEVEL)) for name in first) <= 150_000


def test_wheel_contains_the_ui_files(tmp_path: Path) -> None:
    succeed(sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", tmp_path, cwd=ROOT)
    with zipfile.ZipFile(next(tmp_path.glob("*.whl"))) as wheel:
        assert all(
            wheel.read(f"supvisors/web/static/{name}") == data for name, data in files().items()
        )


def test_the_sbom_names_the_libraries_whose_licences_are_served() -> None:
    served = re.findall(r"^## (\S+) - (\S+)", files()["licenses.txt"].decode(), re.M)
    assert {(each["name"], each["version"]) for each in page_libraries()} == set(served) != set()
