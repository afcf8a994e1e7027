"""Runs the shell blocks of a Markdown text verbatim on the private Debian hosts."""

from __future__ import annotations

import io
import re
import tarfile
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.support.debian.hosts import Host, built_package, debian_hosts
from tests.support.docs.pages import HEADING
from tests.support.tree import MADE, ROOT

#: A `sh` block, and the `text` block that follows it before any other block or heading.
_STEP = re.compile(
    r"^```sh\n(.*?)^```\n(?:(?:(?!```|#)[^\n]*\n)*```text\n(.*?)^```$)?", re.M | re.S
)
_DOWNLOAD = re.compile(r"^(.*\bpip (?:install|wheel) .*\n|make .*\n)", re.M)
_OPERATOR = re.compile(r"\|\||&&|[|;]")
#: A block with one command that changes nothing.
_QUERY = re.compile(r"supvisors (status|why|history|tail|what-if|events --since)\b.*\n")
_QUERY_TIMEOUT_S = 90
_NUMBER = re.compile(r"\d+(\.\d+)*")


@dataclass(frozen=True)
class Step:
    """A shell block, and the output that the page shows for it, or ''."""

    script: str
    shown_output: str


def steps(markdown: str) -> list[Step]:
    """Return the shell blocks of a text."""
    return [Step(*found) for found in _STEP.findall(markdown)]


def sections(markdown: str) -> dict[str, str]:
    """Return the text below each heading, up to the next heading of any level."""
    headings = [match for match in HEADING.finditer(markdown) if match[1]]
    ends = [*(match.start() for match in headings[1:]), len(markdown)]
    return {
        match[2]: markdown[match.end() : end] for match, end in zip(headings, ends, strict=True)
    }


def count_commands(markdown: str) -> tuple[int, int]:
    """Return the number of command lines, and of commands if each part of a pipeline counts."""
    lines = [line for step in steps(markdown) for line in step.script.splitlines()]
    lines = [line for line in lines if line.strip() and not line.startswith("#")]
    return len(lines), sum(len(_OPERATOR.split(line)) for line in lines)


def missing_lines(shown: str, output: str) -> list[str]:
    """Return the shown lines that the output lacks.

    Numbers and column widths may differ, and " ... " within a line stands for any text.
    """

    def normalised(line: str) -> str:
        return " ".join(_NUMBER.sub("0", line).split())

    printed = {normalised(line) for line in output.splitlines()} | {"", "..."}

    def is_printed(line: str) -> bool:
        pattern = " .+ ".join(map(re.escape, normalised(line).split(" ... ")))
        return any(re.fullmatch(pattern, each) for each in printed)

    return [line for line in shown.splitlines() if not is_printed(line)]


def run_page(host: Host, markdown: str, *, user: str = "root", directory: str = ".") -> None:
    """Run each shell block, and require that it succeeds and prints what the page shows.

    A line that calls pip or make gets its own shell with this machine's network, for downloads.
    """
    found = steps(markdown)
    assert found, "the text has no shell block"
    for step in found:
        output = "\n".join(
            host.run(f"cd {directory}\n{part}", user=user, online=bool(_DOWNLOAD.match(part)))
            for part in _DOWNLOAD.split(step.script)
            if part
        )
        missing = missing_lines(step.shown_output, output)
        assert not missing, f"{step.script}did not print {missing}, but:\n{output}"


def follow_guide(host: Host, markdown: str, *, user: str = "root") -> None:
    """Like `run_page`, but repeat each query until the cluster has reached the state shown."""
    found = steps(markdown)
    assert found, "the text has no shell block"
    for step in found:
        _follow_step(host, step, user)


def _follow_step(host: Host, step: Step, user: str) -> None:
    deadline_s = time.monotonic() + _QUERY_TIMEOUT_S
    while True:
        status, output = host.attempt(step.script, user=user)
        missing = missing_lines(step.shown_output, output)
        if status == 0 and not missing:
            return

        may_repeat = _QUERY.fullmatch(step.script) and time.monotonic() < deadline_s
        assert may_repeat, f"{step.script}exited with {status}, and lacks {missing}:\n{output}"
        time.sleep(1)


def copy_checkout(host: Host) -> None:
    """Give the user admin a copy of this checkout, without generated files, in `~/checkout`."""
    skipped = MADE - {"static"}  # the built web UI is committed
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        tar.add(ROOT, "checkout", filter=lambda x: None if Path(x.name).name in skipped else x)
    host.run("tar -x", user="admin", stdin=archive.getvalue())


@contextmanager
def three_empty_hosts(directory: Path, folder: str = ".") -> Iterator[Mapping[str, Host]]:
    """Boot alpha, beta and gamma, and put the package into a folder of root's home on alpha."""
    with debian_hosts(directory, ("alpha", "beta", "gamma")) as hosts:
        package = built_package()
        hosts["alpha"].write(f"{folder}/{package.name}", package.read_bytes())
        yield hosts


def example_host(hosts: Mapping[str, Host]) -> str:
    """Return the only one of these hosts that runs the example, or '' if none runs all of it.

    This does not ask Supvisors. It looks at the processes and requests the web page, which the
    web server can only deliver if its database answers.
    """
    programs = {
        name: sorted(re.findall(r"example_app\.py (\w+)$", host.run("ps -eww -o args"), re.M))
        for name, host in hosts.items()
    }
    used = [name for name in hosts if programs[name]]
    assert len(used) <= 1, f"the example runs on several hosts: {programs}"
    if not used or programs[used[0]] != ["database", "web"]:
        return ""
    _, page = hosts[used[0]].attempt("curl --silent --fail http://127.0.0.1:8470/")
    return used[0] if page.startswith(f"Hello from {used[0]}.") else ""
