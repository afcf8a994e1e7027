"""Shows the end of a program's output after its start has failed."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final

from supvisors.api.results import FactsBody
from supvisors.cli.remote.names import as_namespec, namespec_of
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import AgentClient
from supvisors.text.plain_text import printable

#: How much of each log is shown, and for how many processes.
LINES_MAX: Final = 10
BYTES_MAX: Final = 4000
PROCESSES_MAX: Final = 2
#: The timeout of each query, so that a host that hangs does not delay the error for long.
TIMEOUT_S: Final = 3.0
#: With other faults the command was rejected, and the logs are those of an earlier run.
_START_FAULTS: Final = ("ABNORMAL_TERMINATION", "SPAWN_ERROR")


@contextmanager
def showing_failure_output(agent: AgentClient, name: str) -> Iterator[None]:
    """Print the last output of the failed processes on standard error, if the block's start fails.

    Args:
        name: the application or the processes that the block starts.
    """
    try:
        yield
    except CommandError as error:
        if error.fault in _START_FAULTS:
            with suppress(CommandError):  # the error of the start matters more
                _print_outputs(agent.with_timeout(TIMEOUT_S), name)
        raise


def _print_outputs(agent: AgentClient, name: str) -> None:
    failed = filter(_has_run_and_failed, agent.get_process_facts(as_namespec(name)))

    # A program may have failed on several hosts, of which the last one is shown.
    hosts: dict[str, str] = {}
    for each in sorted(failed, key=lambda each: each["event_time_ms"], reverse=True):
        hosts.setdefault(namespec_of(each), each["address"])

    for namespec, host in list(hosts.items())[:PROCESSES_MAX]:
        if lines := _last_lines(agent, namespec, host):
            print(printable(f"the last output of {namespec} on {host}:"), file=sys.stderr)
            for line in lines:
                print(printable(f"  | {line}"), file=sys.stderr)


def _has_run_and_failed(facts: FactsBody) -> bool:
    if facts["health"] in ("LATE", "UNHEALTHY"):
        return True

    # A command that cannot be executed has written nothing.
    if facts["run_time_ms"] is None:
        return False

    # The next attempt may have begun already.
    is_retried = facts["statename"] == "STARTING" and bool(facts["exit_code"])
    return is_retried or facts["statename"] in ("FATAL", "BACKOFF") or not facts["expected"]


def _last_lines(agent: AgentClient, namespec: str, host: str) -> list[str]:
    lines: list[str] = []
    for channel in ("stdout", "stderr"):
        with suppress(CommandError):  # with `redirect_stderr`, there is only one log
            text = agent.tail_process(namespec, channel=channel, length=BYTES_MAX, address=host)
            lines += text.expandtabs().splitlines()[-LINES_MAX:]
    return lines
