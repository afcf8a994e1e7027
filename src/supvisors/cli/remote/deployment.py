"""Follows a deployment in the cluster's record, and reports its progress and its result.

The master carries out the deployment, so nothing depends on this command staying alive.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from supvisors.api.results import DeploymentBody, StepBody
from supvisors.cli.remote import all_hosts
from supvisors.cli.show.progress import waiting_for
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import AgentClient
from supvisors.domain.deployments import DeploymentState, StepState

POLL_PERIOD_S: Final = 0.2
#: How long the local agent may fail to respond. One that hangs is restarted well within this time.
AGENT_TIMEOUT_S: Final = 60.0
ATTACH_HINT: Final = (
    "run 'supvisors cluster update' again to follow it, or add --cancel to revert it"
)

_UPDATED: Final = (StepState.PASSED, StepState.CONFIRMED)
_BUSY: Final = (StepState.LOADING, StepState.STARTING, StepState.TESTING, StepState.REVERTING)


class Follower:
    """Polls the record of one deployment, and prints a line for each result of a host.

    Args:
        log: prints a line.

    Attributes:
        record: the latest one, or None before the first.
        output: by host, the end of the output of the program that has failed.
    """

    def __init__(self, agent: AgentClient, log: Callable[[str], None]) -> None:
        self._agent = agent
        self._log = log
        self._printed: set[tuple[str, str]] = set()
        self.record: DeploymentBody | None = None
        self.output: dict[str, str] = {}

    def follow(self, number: int) -> DeploymentBody:
        """Return the record once the deployment has ended, or has newly become overdue.

        Raises:
            CommandError: the local agent has stopped responding.
        """
        with waiting_for("the hosts to update") as show:
            record = self._fetch(number)
            was_overdue = record["overdue"]
            while not record["has_ended"] and (was_overdue or not record["overdue"]):
                if lines := _waits(record):  # otherwise the next hosts begin in a moment
                    show(lines)
                time.sleep(POLL_PERIOD_S)
                record = self._fetch(number)
        return record

    def _fetch(self, number: int) -> DeploymentBody:
        # The agent may be restarting, or its copy of the table may lack the new record.
        deadline_s = time.monotonic() + AGENT_TIMEOUT_S
        while True:
            try:
                self.record = self._agent.get_deployment(number=number)
                break
            except CommandError as error:
                if time.monotonic() > deadline_s:
                    text = f"update {number} goes on, but cannot be followed here ({error})"
                    raise CommandError(text, f"on another host, {ATTACH_HINT}") from error
                time.sleep(POLL_PERIOD_S)

        # A host that has failed is printed before those that are reverted because of it.
        for step in sorted(self.record["hosts"], key=lambda each: not each["failure"]):
            self._print_step(step)
        return self.record

    def _print_step(self, step: StepBody) -> None:
        host = step["address_name"]
        state = step["state"]

        if step["failure"] and host not in self.output:
            self._log(f"{host}: failed: {step['failure']}")
            self._print_output(host)

        if state in _UPDATED:
            self._print_once(host, "updated")
        elif state == StepState.SKIPPED:
            self._print_once(host, f"skipped, because {step['detail']}")
        elif state == StepState.IRREVERSIBLE:
            self._print_once(host, f"cannot be reverted, because {step['detail']}")
        elif state == StepState.REVERTED:
            problem = f", but {step['detail']}" if step["detail"] else ""
            self._print_once(host, f"reverted to the previous definitions{problem}")

    def _print_once(self, host: str, text: str) -> None:
        if (host, text) not in self._printed:
            self._printed.add((host, text))
            self._log(f"{host}: {text}")

    def _print_output(self, host: str) -> None:
        self.output[host] = ""
        with suppress(CommandError):  # the host may have been lost since
            self.output[host] = self._agent.get_failure_output(host)
        for line in self.output[host].splitlines():
            self._log(f"  | {line}")


def _waits(record: DeploymentBody) -> list[str]:
    """Return the lines that show what a deployment is waiting for."""
    busy = (step for step in record["hosts"] if step["state"] in _BUSY and step["detail"])
    groups = all_hosts.grouped({step["address_name"]: step["detail"] for step in busy})
    lines = [f"{all_hosts.names(hosts)}: waiting for {what}" for what, hosts in groups.items()]
    if record["waiting_for"]:
        lines.append(f"waiting for {record['waiting_for']}")
    return lines


def _hosts_in(record: DeploymentBody, *states: StepState) -> list[str]:
    """Return the hosts whose steps are in one of these states."""
    return [step["address_name"] for step in record["hosts"] if step["state"] in states]


def outcome(record: DeploymentBody | None, output: dict[str, str]) -> dict[str, object]:
    """Return the keys of `cluster update --json` that describe the result."""
    if record is None:
        return {
            "updated": [],
            "reverted": [],
            "failed": {},
            "output": {},
            "left": [],
            "deployment": None,
        }

    return {
        "updated": _hosts_in(record, *_UPDATED),
        "reverted": _hosts_in(record, StepState.REVERTED),
        "failed": {s["address_name"]: s["failure"] for s in record["hosts"] if s["failure"]},
        "output": output,
        "left": _hosts_in(record, StepState.PENDING, StepState.SKIPPED),
        "deployment": record,
    }


def error_of(record: DeploymentBody) -> CommandError | None:
    """Return the error with which the command ends, or None after a complete success."""
    state = DeploymentState(record["state"])
    text = record["summary"]

    if not state.has_ended:
        text += ". --timeout has expired, but the update keeps waiting for a stop or an init job"
        return CommandError(text, f"{ATTACH_HINT}, which also stops a running init job")
    if state is DeploymentState.REPLACED:
        return CommandError(text, "run 'supvisors cluster update' to follow that one")

    if state is DeploymentState.SUCCEEDED:
        if not (failing := record["still_failing"]):
            return None
        text += f", but {all_hosts.names(failing)} did not work before and still does not"
        return CommandError(text, f"run 'supvisors why {failing[0]}'")

    if left := _hosts_in(record, StepState.PENDING):
        text += f". The release was not loaded on {all_hosts.names(left)}"
    lost = [
        s["address_name"]
        for s in record["hosts"]
        if s["failure"] and s["state"] == StepState.SKIPPED
    ]
    if lost:
        hint = (
            f"find out whether the release has ended {lost[0]}, which would load it again at its "
            "next boot. If the host has failed by chance, repeat the update"
        )
        return CommandError(text, hint)

    has_loaded = _hosts_in(record, StepState.REVERTED, StepState.IRREVERSIBLE)
    if state is DeploymentState.FAILED or not has_loaded:
        hint = "fix the cause or restore the files, and run 'supvisors cluster update' again"
        return CommandError(text, hint)
    return CommandError(
        text,
        "your files, code and data were not reverted, so a restart of supervisord would load "
        "that release. Restore or correct the files, and then repeat the update",
    )
