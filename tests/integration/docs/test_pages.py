"""The examples in the documentation work: commands and Python run, and configurations are valid.

Every fenced block of docs/ is run or read: `sh` blocks line by line beside a
real supervisord, `python` blocks against its event port, `ini` blocks by `supvisors check`,
`xml` blocks as rules files; `yaml` blocks in test_many_hosts.py, `cpp` and `cmake` blocks in
test_cpp_page.py, `java` blocks in tests/integration/clients/test_java.py.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from supvisors.rules import parse_rules
from tests.support.cli.harness import run
from tests.support.docs.pages import BLOCK, HTTP_GUIDES, SHOP_GUIDES, chapter, read
from tests.support.live.harness import LiveHost, serving, wait_for
from tests.support.tree import ROOT

#: These need Debian packages, and have their own tests in a private Debian root.
DEBIAN_GUIDES = (
    read("tutorial.md"),
    read("install.md"),
    read("scheduled-jobs.md"),
    chapter("recipes-and-secrets.md", "Recipes"),
    chapter("deploy.md", "Deploy a release"),
    chapter("deploy.md", "When a release fails"),
    chapter("deploy.md", "Reload without a restart"),
    chapter("deploy.md", "Run replicas behind a proxy"),
    chapter("large-clusters.md", "Run a NATS server with systemd"),
)
TESTED_ELSEWHERE = (
    *HTTP_GUIDES.values(),
    *DEBIAN_GUIDES,
    # test_secrets_and_data.py
    chapter("recipes-and-secrets.md", "Secrets, logs and data"),
    # test_client_installation.py
    chapter("client-libraries.md", "Install the Python client"),
    chapter("client-libraries.md", "Install the Java client"),
)
#: The parts whose shell blocks other tests run. Their other blocks are tested here.
SHELL_TESTED_ELSEWHERE = (*SHOP_GUIDES, chapter("event-interface.md", "Event clients"))
PAGES = [page.name for page in sorted((ROOT / "docs").glob("*.md"))]
#: The commands that a shell block may begin with. CI runs the `make` targets separately.
COMMANDS = ("supvisors", "supervisorctl")
LANGUAGES = {"sh", "python", "ini", "xml", "text", "cpp", "cmake", "java", "yaml"}


def _text(page: str, language: str) -> str:
    """Return a page without the parts in which other tests run the blocks of a language."""
    text = read(page)
    for part in (*TESTED_ELSEWHERE, *(SHELL_TESTED_ELSEWHERE if language == "sh" else ())):
        text = text.replace(part, "")
    return text


def blocks(language: str) -> list[tuple[str, str]]:
    """Return page name and text of every block in a language."""
    return [
        (page, match.group(2))
        for page in PAGES
        for match in BLOCK.finditer(_text(page, language))
        if match.group(1) == language
    ]


def shell_lines() -> list[tuple[str, str]]:
    """Return page name and line of every command that needs only one supervisord."""
    return [
        (page, line)
        for page, text in blocks("sh")
        for line in text.splitlines()
        if line and not line.startswith(("#", "make ", "git ", "cd ", "pip "))
    ]


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LiveHost]:
    """A host that serves while the blocks of all pages run."""
    with serving(
        tmp_path_factory.mktemp("docs"), "[program:camera]\ncommand = sleep 1000\nstartsecs = 0\n"
    ) as host:
        yield host


def test_every_code_block_has_a_tested_language() -> None:
    kinds = {match.group(1) for page in PAGES for match in BLOCK.finditer(_text(page, ""))}
    assert kinds <= LANGUAGES
    assert {"sh", "python", "ini"} <= kinds


@pytest.mark.timers({"api.table.HEALTHY_TIME_S": 1})
@pytest.mark.parametrize(("page", "line"), shell_lines())
def test_documented_shell_command_succeeds(host: LiveHost, page: str, line: str) -> None:
    assert line.split()[0] in COMMANDS, "a block may only show commands that are run here"
    environment = {
        **os.environ,
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
    }
    done = subprocess.run(
        ["bash", "-o", "pipefail", "-c", line],
        cwd=host.directory,
        env=environment,
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert done.returncode == 0, f"{line}\n{done.stdout}{done.stderr}"
    assert "Traceback" not in done.stderr


@pytest.mark.parametrize(("page", "text"), blocks("python"))
def test_documented_python_example_receives_events(
    host: LiveHost, tmp_path: Path, page: str, text: str
) -> None:
    script = tmp_path / "block.py"
    script.write_text(text.replace("65002", str(host.event_port)))
    with (tmp_path / "out").open("w") as out:
        process = subprocess.Popen(
            [sys.executable, "-u", str(script)],
            stdout=out,
            stderr=out,
            env={**os.environ, "CONF_DIR": str(host.directory)},
        )
    try:

        def has_output() -> bool:
            printed = (tmp_path / "out").read_text()
            if "camera" in printed:
                return True
            assert process.poll() is None, printed
            if host.info("camera")["statename"] == "RUNNING":
                host.wait_executed()
                host.rpc().supervisor.stopProcess("camera")
            else:
                host.rpc().supervisor.startProcess("camera")
            return False

        wait_for(has_output, lambda: (tmp_path / "out").read_text())
    finally:
        process.kill()
        process.wait()


def test_token_example_is_rejected_without_its_variable(tmp_path: Path) -> None:
    (text,) = (text for _, text in blocks("ini") if "API_TOKEN" in text)
    base = LiveHost(tmp_path)
    base.write(supvisors="")
    base.conf.write_text(f"{base.conf.read_text()}\n{text}")

    done = run("check", "-c", base.conf)

    assert done.returncode == 1
    assert "header: the value uses a variable that is not set" in done.stdout


@pytest.mark.parametrize(("page", "text"), blocks("ini"))
def test_configuration_blocks_are_accepted(tmp_path: Path, page: str, text: str) -> None:
    base = LiveHost(tmp_path)
    base.write(supvisors="")
    written = base.conf.read_text()
    # a section of the block takes the place of the fixed one
    for header in re.findall(r"^\[.*?\]", text, re.M):
        written = re.sub(rf"^{re.escape(header)}\n(?:(?!\[).*\n)*", "", written, flags=re.M)
    base.conf.write_text(f"{written}\n{text}".replace("/var/log/supervisor", str(tmp_path)))
    shutil.copy(ROOT / "examples" / "rules.xml", tmp_path)
    words = [["check"]]
    if "address_list" in text or "state_dir" in text:  # the page says that keys are needed then
        words.insert(0, ["keys", "init"])
    for command in words:
        done = run(*command, "-c", base.conf, API_TOKEN="example-token")
        assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize(("page", "text"), blocks("xml"))
def test_documented_rules_parse_without_warnings(page: str, text: str) -> None:
    rules, warnings = parse_rules(text.encode(), page, ("alpha", "beta", "gamma"))
    assert rules.declared
    assert warnings == ()
