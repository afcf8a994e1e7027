"""Tests the Java client's jars and the specification's sample, and compares it with the CLI."""

from __future__ import annotations

import re
import subprocess
import zipfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from supvisors import __version__
from tests.support.client.harness import BODIES, Publisher
from tests.support.client.java import (
    JARS,
    PRINT_EVENTS,
    TARGET,
    build,
    jar,
    main_class,
)
from tests.support.client.lines import PYTHON_EXAMPLE, Program, differences, expected, play, vectors
from tests.support.client.program import running
from tests.support.tree import ROOT
from tests.support.wire.vectors import VALID

pytestmark = [pytest.mark.slow, pytest.mark.needs("java")]

PAGES = [ROOT / "docs" / name for name in ("event-interface.md", "client-libraries.md")]


def class_path_of_oldest() -> str:
    """The default jar, on the JeroMQ that the specification names."""
    build()
    (jeromq,) = (TARGET / "oldest").glob("jeromq-0.3.6.jar")
    return f"{jar('')}:{jeromq}"


@pytest.fixture(params=["with dependencies", "on JeroMQ 0.3.6"])
def class_path(request: pytest.FixtureRequest) -> str:
    return str(jar()) if request.param == "with dependencies" else class_path_of_oldest()


@pytest.fixture
def publisher() -> Iterator[Publisher]:
    publisher = Publisher()
    yield publisher
    publisher.close()


def blocks(language: str = "java") -> list[str]:
    text = "".join(page.read_text("utf-8") for page in PAGES)
    return re.findall(rf"^```{language}\n(.*?)^```$", text, re.M | re.S)


def compiled(block: str, port: int, directory: Path, class_path: str) -> str:
    """Compile a block of the page as a user would paste it; return the class path to run it."""
    (directory / "Block.java").write_text(main_class(block, port))
    done = subprocess.run(
        ["javac", "-Xlint:-options", "-cp", class_path, "-d", str(directory), "Block.java"],
        cwd=directory,
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return f"{directory}:{class_path}"


def test_java_version_matches_the_package() -> None:
    pom = (ROOT / "clients" / "java" / "pom.xml").read_text("utf-8")
    written = re.search(r"<artifactId>supvisors-client</artifactId>.*?<version>(.*?)<", pom, re.S)
    assert written
    assert written[1] == __version__


def test_only_the_all_jar_bundles_jeromq() -> None:
    with zipfile.ZipFile(jar()) as archive:
        names = set(archive.namelist())
    assert "org/supvisors/event/SupvisorsEventSubscriber.class" in names
    assert "org/zeromq/ZMQ.class" in names
    assert "org/supvisors/event/shaded/jackson/core/JsonParser.class" in names
    assert not any(name.startswith("tools/jackson") for name in names)
    for classifier in set(JARS) - {"-all"}:
        with zipfile.ZipFile(jar(classifier)) as archive:
            assert not any(name.startswith("org/zeromq/") for name in archive.namelist())


def test_default_jar_declares_jeromq_and_hides_jackson() -> None:
    with zipfile.ZipFile(jar("")) as archive:
        names = archive.namelist()
    assert "org/supvisors/event/shaded/jackson/core/JsonParser.class" in names
    assert not any(name.startswith("tools/jackson") for name in names)
    pom = (TARGET / "dependency-reduced-pom.xml").read_text("utf-8")
    dependencies = "".join(re.findall(r"<dependency>.*?</dependency>", pom, re.S))
    assert re.search(
        r"<artifactId>jeromq</artifactId>\s*<version>.*\s*<scope>compile", dependencies
    )
    assert "jackson-core" not in dependencies


def test_sample_from_the_specification_prints_events(
    publisher: Publisher, tmp_path: Path, class_path: str
) -> None:
    """The first block of the page, as it stands there, but for the port."""
    path = compiled(blocks()[0], publisher.port, tmp_path, class_path)
    with running("java", "-cp", path, "Block") as program:
        assert publisher.next_subscription() == b"\x01"
        publisher.publish(BODIES["alarm"])  # the sample has no method for it, and ignores it
        for case in [each for each in VALID if each.frames[0] != b"alarm"][:20]:
            publisher.send(*case.frames)
            line = program.next_line()
            assert case.decoded
            key, value = next(iter(case.decoded.items()))
            assert line.startswith("Supvisors")
            assert f"{key}={value}" in line


@pytest.mark.parametrize("number", range(1, len(blocks())))
def test_documented_java_examples_compile(tmp_path: Path, number: int) -> None:
    compiled(blocks()[number], 65002, tmp_path, str(jar()))


def test_java_output_matches_python(tmp_path: Path, class_path: str) -> None:
    """All vectors, malformed ones too, to Java and to Python at once."""
    programs = [
        Program("java", ("java", "-cp", class_path, PRINT_EVENTS)),
        PYTHON_EXAMPLE,
    ]
    messages = vectors()
    wanted = expected(messages)
    assert len(wanted) == len(VALID)
    assert differences(play(messages, programs, tmp_path), wanted) == ""


def test_missing_port_prints_the_usage() -> None:
    done = subprocess.run(
        ["java", "-cp", str(jar()), PRINT_EVENTS], capture_output=True, text=True, check=False
    )
    assert done.returncode == 2
    assert done.stderr == "usage: PrintEvents PORT [HOST]\n"
