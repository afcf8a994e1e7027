"""The pages of the clients lead from an empty project to the first event.

The samples of "The event interface" run in the same tests, so that each library is built once.
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
import sys
import tomllib
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

import pytest

from tests.support.client.builds import run
from tests.support.client.harness import BODIES, Publisher
from tests.support.client.java import SOURCE
from tests.support.client.program import running
from tests.support.docs.pages import BLOCK, chapter
from tests.support.ports import free_port
from tests.support.tree import ROOT

pytestmark = pytest.mark.slow

#: A user's project. Its plugins have the versions that our own build has already downloaded.
POM = """
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>org.example</groupId>
  <artifactId>watch</artifactId>
  <version>1</version>
  <properties><maven.compiler.release>25</maven.compiler.release></properties>
  <dependencies>{}</dependencies>
  <build><plugins>
    <plugin><artifactId>maven-resources-plugin</artifactId><version>3.5.0</version></plugin>
    <plugin><artifactId>maven-compiler-plugin</artifactId><version>3.16.0</version></plugin>
    <plugin><artifactId>maven-dependency-plugin</artifactId><version>3.11.0</version></plugin>
  </plugins></build>
</project>
"""

#: Uses the other parts of the Python client. Its argument is a URL at which nothing listens.
LIGHT_CLIENT = """
import asyncio, importlib.metadata, sys
from supvisors.client import *
from supvisors.client.commands import CommandFailed, Commands

installed = {each.name for each in importlib.metadata.distributions()} - {"pip", "setuptools"}
assert installed == {"supvisors-ng", "pyzmq", "msgspec"}, installed

for target, cause in ((sys.argv[1], "refused"), ("supervisord.conf", "pip install supervisor")):
    try:
        asyncio.run(Commands(target).get_all_process_info())
    except CommandFailed as error:
        assert error.fault == "UNAVAILABLE" and cause in str(error), error
    else:
        sys.exit(f"{target} has responded")
"""


def first_block(client: str, language: str) -> str:
    text = chapter("client-libraries.md", client)
    return next(match[2] for match in BLOCK.finditer(text) if match[1] == language)


def shell(script: str, directory: Path, variable: str) -> None:
    run("env", f"--chdir={directory}", variable, "sh", "-ec", script)


def assert_prints_an_event(publisher: Publisher, *command: str) -> None:
    with running(*command) as program:
        publisher.next_subscription()
        publisher.publish(BODIES["process"])
        assert "nginx" in program.next_line()


def sample(language: str) -> tuple[str, str, list[str]]:
    """Return the file name, the source and the commands of a sample of "The event interface"."""
    page = (ROOT / "docs/event-interface.md").read_text()
    pattern = rf"Save this as \*(\S+)\*:\n\n```{language}\n(.*?)^```.*?^```sh\n(.*?)^```"
    ((name, source, commands),) = re.findall(pattern, page, re.M | re.S)
    return name, source, commands.splitlines()


def assert_sample_prints_an_event(
    language: str, directory: Path, already_run: Sequence[str] = ()
) -> None:
    """Save, build and run a sample of "The event interface" as the page describes."""
    name, source, (*build, start) = sample(language)
    with closing(Publisher()) as publisher:
        (directory / name).write_text(source.replace("65002", str(publisher.port)))
        for command in build:
            if command not in already_run:
                run("env", f"--chdir={directory}", "sh", "-c", command)
        shell_command = ("env", f"--chdir={directory}", "sh", "-c", f"exec {start}")
        assert_prints_an_event(publisher, *shell_command)


def repository_without_our_client(directory: Path) -> Path:
    """Create a Maven repository that shares the user's downloads, but has no `org.supvisors`."""
    downloads = Path.home() / ".m2/repository"
    (directory / "org").mkdir(parents=True)
    for folder in (*downloads.glob("*"), *downloads.glob("org/*")):
        if folder.name not in ("org", "supvisors"):
            (directory / folder.relative_to(downloads)).symlink_to(folder)
    return directory


def test_python_page_installs_the_client_in_an_empty_project(tmp_path: Path) -> None:
    client = "Python"
    script = first_block(client, "sh").replace("/path/to/checkout", f"'{ROOT}'")
    shell(script, tmp_path, f"PATH={Path(sys.executable).parent}:{os.environ['PATH']}")
    with closing(Publisher()) as publisher:
        program = first_block(client, "python").replace("65002", str(publisher.port))
        assert_prints_an_event(publisher, f"{tmp_path}/.venv/bin/python", "-Iuc", program)
    run(f"{tmp_path}/.venv/bin/python", "-Ic", LIGHT_CLIENT, f"http://127.0.0.1:{free_port()}")
    assert_sample_prints_an_event("python", tmp_path)


@pytest.mark.needs("java")
def test_java_page_installs_the_client_for_an_empty_maven_project(tmp_path: Path) -> None:
    client = "Java"
    repository = repository_without_our_client(tmp_path / "repository")
    options = (
        f"MAVEN_OPTS={os.environ.get('MAVEN_OPTS', '')} -Dmaven.repo.local={repository} "
        "-XX:TieredStopAtLevel=1"  # saves CPU time in a short run
    )
    checkout = tmp_path / "checkout"
    shutil.copytree(SOURCE, checkout / "clients/java", ignore=shutil.ignore_patterns("target"))
    shell(first_block(client, "sh"), checkout, options)
    assert_sample_prints_an_event("java", checkout, first_block(client, "sh").splitlines())

    project = tmp_path / "project"
    sources = project / "src/main/java"
    sources.mkdir(parents=True)
    (project / "pom.xml").write_text(POM.format(first_block(client, "xml")))
    with closing(Publisher()) as publisher:
        name, source, _ = sample("java")
        (sources / name).write_text(source.replace("65002", str(publisher.port)))
        shell("mvn --batch-mode --quiet compile dependency:copy-dependencies", project, options)
        class_path = f"{project}/target/classes:{project}/target/dependency/*"
        assert_prints_an_event(publisher, "java", "-cp", class_path, Path(name).stem)


@pytest.mark.needs("cpp")
def test_cpp_sample_builds_in_a_checkout_and_prints_an_event(tmp_path: Path) -> None:
    (tmp_path / "clients").symlink_to(ROOT / "clients")
    assert_sample_prints_an_event("cpp", tmp_path)


def test_python_page_installs_the_versions_that_the_package_requires() -> None:
    required = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]
    words = shlex.split(first_block("Python", "sh"))
    assert len(set(words) & set(required)) == 2
