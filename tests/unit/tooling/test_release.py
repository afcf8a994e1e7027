"""The version, the changelog, and the steps of the workflow that publishes a release."""

from __future__ import annotations

import itertools
import json
import os
import pwd
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
import yaml
from packaging.version import Version

from supvisors import __version__
from tests.support.tree import ROOT
from tools.build_deb import debian_version

JOBS = yaml.safe_load((ROOT / ".github/workflows/release.yml").read_text())["jobs"]


def test_only_a_prerelease_is_classified_as_beta() -> None:
    classifiers = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["classifiers"]
    assert ("Development Status :: 4 - Beta" in classifiers) == Version(__version__).is_prerelease


@pytest.mark.parametrize("page", ["README.md", "CHANGELOG.md", "docs/client-libraries.md"])
def test_page_names_the_current_version(page: str) -> None:
    assert __version__ in (ROOT / page).read_text()


@pytest.mark.needs("dpkg")
def test_dpkg_sorts_versions_as_pip_does() -> None:
    versions = ["2.0.0", "3.0.0", "3.0.0b3", "3.0.0b4", "3.0.0b4.dev0", "3.0.0rc1", "3.0.0.dev0"]
    for older, newer in itertools.pairwise(map(debian_version, sorted(versions, key=Version))):
        subprocess.run(["dpkg", "--compare-versions", older, "lt", newer], check=True)


@pytest.mark.slow
@pytest.mark.parametrize(("tag", "status"), [(f"v{__version__}", 0), ("v0.1", 1)])
def test_workflow_accepts_only_the_tag_of_the_current_version(tag: str, status: int) -> None:
    (step,) = (each for each in JOBS["build"]["steps"] if "tag" in each.get("name", ""))
    environment = {**os.environ, "GITHUB_REF_NAME": tag}
    assert subprocess.call(["sh", "-ec", step["run"]], cwd=ROOT, env=environment) == status


def test_audited_bill_of_materials_covers_python_javascript_and_java(tmp_path: Path) -> None:
    file = tmp_path / "sbom.json"
    subprocess.run([sys.executable, ROOT / "tools/sbom.py", file], check=True)
    names = {each["purl"].partition("@")[0] for each in json.loads(file.read_text())["components"]}
    assert names >= {"pkg:pypi/pyzmq", "pkg:npm/preact", "pkg:maven/org.zeromq/jeromq"}
    assert "pkg:maven/org.junit.jupiter/junit-jupiter" not in names


def test_dist_finds_the_maven_downloads_if_home_is_changed(tmp_path: Path) -> None:
    """GitHub changes HOME in a container, but Java reads the user database."""
    environment = {"PATH": os.environ["PATH"], "HOME": str(tmp_path)}
    command = ["make", "--dry-run", "dist"]
    steps = subprocess.check_output(command, cwd=ROOT, env=environment, text=True)
    assert f"cd {pwd.getpwuid(os.getuid()).pw_dir}/.m2/repository " in steps
