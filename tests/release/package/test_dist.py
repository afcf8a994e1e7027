"""`make dist` builds all release files, and the same commit always gives the same bytes."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest

from supvisors import __version__
from tests.support.debian.hosts import built_package
from tests.support.tree import ROOT
from tools.build_deb import debian_version

pytestmark = [pytest.mark.long("test-package"), pytest.mark.slow, pytest.mark.timeout(1800)]

COMMIT_TIME_S = 1_700_000_000


def checksums(dist: Path) -> dict[str, str]:
    """Verify SHA256SUMS, require that it lists every file, and return its checksums by name."""
    subprocess.run(["sha256sum", "--check", "--quiet", "SHA256SUMS"], cwd=dist, check=True)
    rows = (line.split() for line in (dist / "SHA256SUMS").read_text().splitlines())
    found = {name: checksum for checksum, name in rows}
    assert {file.name for file in dist.iterdir()} == {*found, "SHA256SUMS"}
    return found


def commit_working_tree(repository: Path) -> None:
    """Create a repository whose only commit has this checkout, including uncommitted changes."""
    listing = ["git", "ls-files", "--cached", "--others", "--exclude-standard"]
    for name in subprocess.check_output(listing, cwd=ROOT, text=True).splitlines():
        if (ROOT / name).is_file():
            (repository / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, repository / name)
    script = f"""
        git init --quiet && git add --all && GIT_COMMITTER_DATE='{COMMIT_TIME_S} +0000' \
        git -c user.name=test -c user.email=test@example.org commit --quiet --message test
    """
    subprocess.run(["sh", "-c", script], cwd=repository, check=True)


def build(repository: Path, checkout: Path, *, umask: int, time_zone: str) -> Path:
    """Clone the repository, run `make dist` with this environment's tools, and return dist/."""
    environment = {**os.environ, "TZ": time_zone}
    environment.pop("SOURCE_DATE_EPOCH", None)
    for command in (
        ["git", "clone", "--quiet", str(repository), str(checkout)],
        ["make", "-C", str(checkout), "dist", "DEV=", f"BIN={Path(sys.executable).parent}"],
    ):
        subprocess.run(command, env=environment, umask=umask, check=True)
    return checkout / "dist"


def test_release_has_all_files_and_their_checksums() -> None:
    package = built_package(ROOT / "dist")
    assert package.name.startswith(f"supvisors-ng_{__version__}_")
    field = subprocess.check_output(["dpkg-deb", "--field", package, "Version"], text=True)
    assert field.strip() == debian_version(__version__)
    jars = ("", "-all", "-plain", "-sources", "-javadoc")
    assert checksums(ROOT / "dist").keys() == {
        package.name,
        f"supvisors_ng-{__version__}-py3-none-any.whl",
        f"supvisors_ng-{__version__}.tar.gz",
        *(f"supvisors-client-{__version__}{classifier}.jar" for classifier in jars),
        "supvisors.cdx.json",
    }


def test_builds_are_identical_in_another_directory_umask_and_time_zone(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    repository = tmp_path / "repository"
    commit_working_tree(repository)
    first = build(repository, tmp_path / "a", umask=0o002, time_zone="WEST+11")
    progress = capfd.readouterr().out
    assert progress.count("make dist: ") >= 4
    assert progress.count("make deb: ") >= 5
    assert "pyzmq" in progress  # the downloads take the longest
    second = build(repository, tmp_path / "another/checkout", umask=0o077, time_zone="EAST-13")

    assert checksums(first) == checksums(second)
    with tarfile.open(first / f"supvisors_ng-{__version__}.tar.gz") as archive:
        assert {member.mtime for member in archive} == {COMMIT_TIME_S}
