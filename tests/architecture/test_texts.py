"""No file contains unfinished work, a machine-specific path or a package registry URL."""

from __future__ import annotations

import pytest

from tests.architecture.rules import leftovers, machine_paths, registries
from tests.support.tree import texts

#: Here the rules and their bad samples are written.
OURS = "tests/architecture/"


def judged() -> dict[str, str]:
    return {path: text for path, text in texts().items() if not path.startswith(OURS)}


def test_no_file_has_a_marker_of_unfinished_work() -> None:
    assert [fault for path, text in judged().items() for fault in leftovers(path, text)] == []


@pytest.mark.parametrize(
    "text",
    [
        "# TODO: later",
        "# TODO(someone): later",
        "x = 1  # FIXME",
        "// XXX",
        "HACK",
        "breakpoint()",
        "pdb.set_trace()",
        "<<<<<<< ours",
        ">>>>>>> theirs",
    ],
)
def test_a_marker_of_unfinished_work_is_reported(text: str) -> None:
    assert leftovers("file", f"fine\n{text}\n")[0].startswith("file:2: ")


def test_a_todo_that_refers_to_an_issue_is_allowed() -> None:
    assert leftovers("file", "# TODO(#123): handle IPv6") == []


def test_no_file_has_a_machine_specific_path() -> None:
    """Tests are exempt, because they may use such paths as input."""
    assert [
        fault
        for path, text in judged().items()
        if not path.startswith("tests/")
        for fault in machine_paths(path, text)
    ] == []


@pytest.mark.parametrize(
    "text", ["/home/me/x", "'/root/x'", "(/tmp/x)", "see /work/x", "cd /Users/me"]
)
def test_a_machine_path_is_found(text: str) -> None:
    assert len(machine_paths("file", text)) == 1


@pytest.mark.parametrize(
    "text", ["/etc/supervisord.conf", "src/home/x", "https://example.org/home/x", "~/work/x"]
)
def test_portable_paths_are_not_reported(text: str) -> None:
    assert machine_paths("file", text) == []


def test_no_file_names_a_package_registry() -> None:
    assert [fault for path, text in judged().items() for fault in registries(path, text)] == []


@pytest.mark.parametrize(
    "text",
    [
        "https://pypi.org/simple",
        "http://repo1.maven.org/maven2",
        "--extra-index-url x",
        "PIP_INDEX_URL=x",
        "pip --find-links x",
        "https://files.pythonhosted.org/x",
    ],
)
def test_a_registry_is_found(text: str) -> None:
    assert len(registries("file", text)) == 1
