"""Updates hosts in batches, and reverts all of them if the release fails on one.

A batch starts only when all earlier hosts are updated and their programs are healthy. Each
supervisord checks its own programs and keeps its previous definitions, so a repeated command can
continue where an interrupted one has ended.
"""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final

from supvisors.api.results import RereadBody, RulesBody, UpdateBody
from supvisors.cli.remote import all_hosts
from supvisors.cli.remote.all_hosts import for_each
from supvisors.cli.show.progress import ShowProgress
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import AgentClient

POLL_PERIOD_S: Final = 0.25
#: A batch is done after this long with nothing starting. This gives the master time to begin its
#: starts.
QUIET_S: Final = 1.0
#: How long a host may be unreachable. An agent that hangs is restarted well within this time.
UNREACHABLE_TIMEOUT_S: Final = 60.0
#: How long an application may be down after the last host. This exceeds the longest back-off.
DOWN_TIMEOUT_S: Final = 35.0
#: The values of `SlotBody.state` for a start that is under way, and for one that is prevented.
_STARTING: Final = ("waiting_for_dependency", "startable", "starting")
_PREVENTED: Final = ("blocked_by_failure", "unschedulable")


@dataclass
class Outcome:
    """The result of a rollout so far, with the keys of `cluster update --json`.

    Attributes:
        failed: by host, why the update or its reversal has failed.
        output: by host, the end of the output of the program that has failed.
        left: the hosts whose update was not started.
        down: the changed applications that are down after the last host.
    """

    updated: list[str] = field(default_factory=list)
    reverted: list[str] = field(default_factory=list)
    failed: dict[str, str] = field(default_factory=dict)
    output: dict[str, str] = field(default_factory=dict)
    left: list[str] = field(default_factory=list)
    down: list[str] = field(default_factory=list)


class _RolloutError(Exception):
    """Ends a rollout. `is_bad_release` is False if the failures say nothing about the release."""

    def __init__(self, failures: Mapping[str, str], *, is_bad_release: bool) -> None:
        self.failures = failures
        self.is_bad_release = is_bad_release


def has_changes(reading: RereadBody) -> bool:
    """Return whether a host's reread configuration has groups to add, change or remove."""
    return bool(reading["removed"] or reading["changed"] or reading["added"])


def update_rules(
    agent: AgentClient, readings: Mapping[str, RereadBody], step: str
) -> RulesBody | None:
    """Perform a step with the rule options in the hosts' files; return None if all are members."""
    texts = {name: each["rules"] for name, each in readings.items() if each["rules"]}
    try:
        return agent.update_rules(step, text=json.dumps(texts)) if texts else None
    except CommandError as error:
        raise CommandError(str(error)) from error  # an invalid file is no usage error


def batches(readings: Mapping[str, RereadBody], at_a_time: int) -> list[list[str]]:
    """Return the hosts that have changes, in the order of their updates.

    Init jobs come first, because later programs may run on other hosts. Broken hosts follow, so
    that a failure costs no copy that works, and the standbys are last. Hosts on which no changed
    program works form one batch, because one repair may depend on another.
    """

    def rank(name: str) -> tuple[bool, ...]:
        each = readings[name]
        return not each["jobs"], not each["failing"], not each["restarts"], not each["active"]

    ranks = {name: rank(name) for name in readings if has_changes(readings[name])}
    result = []
    for _, names in sorted(all_hosts.grouped(ranks).items()):
        is_down = all(readings[name]["failing"] == readings[name]["restarts"] for name in names)
        size = len(names) if is_down and readings[names[0]]["failing"] else at_a_time
        result += [names[first : first + size] for first in range(0, len(names), size)]
    return result


@dataclass
class Rollout:
    """One run of `cluster update` after its preview.

    Attributes:
        readings: by host, the response to `reread_configuration` that the operator was shown.
        timeout_s: how long one batch may take, not counting its healthy time.
        show: displays what each host is waiting for.
        log: prints a line about a result.
    """

    agent: AgentClient
    readings: Mapping[str, RereadBody]
    outcome: Outcome
    timeout_s: float
    show: ShowProgress
    log: Callable[[str], None]

    def __post_init__(self) -> None:
        self._hosts = [n for n, r in self.readings.items() if has_changes(r) or r["unfinished"]]
        #: The hosts that have the new definitions, or are loading them.
        self._begun = [name for name in self._hosts if not has_changes(self.readings[name])]
        self._reports: dict[str, UpdateBody] = {}
        self._is_reverting = False

    def run(self, *, at_a_time: int, healthy_time_s: float, reverts: bool) -> None:
        """Update all hosts, and record the result in `outcome`.

        Raises:
            CommandError: the local agent has stopped responding, or a requirement is down.
        """
        were_down = self._down_applications()
        try:
            self._request(self._hosts, "announce")
            self._apply_rules()
            steps = batches(self.readings, at_a_time)
            is_repair = steps and self.readings[steps[0][0]]["failing"]
            if self._begun and not is_repair:
                self._wait(healthy_time_s)
            for batch in steps:
                self._update(batch, "try" if reverts else "apply", healthy_time_s)
            self._wait_for_applications(healthy_time_s)
            if set(self.outcome.down) - were_down:
                raise _RolloutError({}, is_bad_release=True)
            self._request(self._hosts, "finish")
            # A host that has loaded its files by a restart may still await the end of an update.
            self._send([name for name in self.readings if name not in self._hosts], "finish")
        except _RolloutError as error:
            self._record_failures(error.failures)
            if reverts and error.is_bad_release:
                self._revert()

    def _apply_rules(self) -> None:
        """Store the new rules, unless a changed program could not start under them."""
        is_resumed = any(each["unfinished"] for each in self.readings.values())
        self._update_rules("resume" if is_resumed else "apply", "updated")
        try:
            self._check_requirements()
        except CommandError:
            if not is_resumed:
                self._update_rules("revert", "reverted")
                self._send(self._hosts, "finish")
            raise

    def _update_rules(self, step: str, result: str) -> None:
        body = update_rules(self.agent, self.readings, step)
        if body is not None and body["changes"]:
            self.log(f"rules: {result}")

    def _check_requirements(self) -> None:
        """Refuse to stop a working program that `requires` would keep from starting again."""
        readings = self.readings.values()
        started = {name for each in readings for name in (*each["restarts"], *each["new"])}
        started |= {name.partition(":")[0] for name in started}
        working = {n for each in readings for n in each["restarts"] if n not in each["failing"]}
        for name in sorted(working):
            unmet = {entry for slot in self.agent.why(name)["slots"] for entry in slot["unmet"]}
            if entry := min(unmet - started, default=""):
                raise CommandError(
                    f"nothing was updated, because {name} cannot start again while {entry} is down",
                    f"start {entry} or stop {name}, and run the update again",
                )

    def _update(self, batch: list[str], step: str, healthy_time_s: float) -> None:
        self.outcome.left = [name for name in self.outcome.left if name not in batch]
        self._begun += batch
        self._wait(healthy_time_s, self._send(batch, step))
        self.outcome.updated += batch
        for name in batch:
            self.log(f"{name}: updated")

    def _revert(self) -> None:
        """Revert the updated hosts one at a time, so that their other copies keep serving."""
        self._is_reverting = True
        begun = sorted(self._begun, key=lambda name: name not in self.outcome.failed)
        self._send([name for name in self._hosts if name not in begun], "revert")
        self._update_rules("revert", "reverted")
        for name in begun:
            self._begun = [name]
            try:
                self._request([name], "revert")
                self._record_output(name)
                if self._reports[name]["state"] != "reverted":
                    return  # an earlier command had --no-revert
                self._wait(0)
            except _RolloutError as error:
                self._record_failures({name: f"after the revert: {error.failures[name]}"})
            else:
                self.outcome.updated = [each for each in self.outcome.updated if each != name]
                self.outcome.reverted.append(name)
                self.log(f"{name}: reverted to the previous definitions")
        self._send(
            [n for n, each in self._reports.items() if each["state"] == "reverted"], "finish"
        )

    def _record_failures(self, failures: Mapping[str, str]) -> None:
        self.outcome.updated = [name for name in self.outcome.updated if name not in failures]
        for name, failure in failures.items():
            earlier = self.outcome.failed.get(name)
            self.outcome.failed[name] = f"{earlier}; {failure}" if earlier else failure
            self.log(f"{name}: failed: {failure}")
            self._record_output(name)

    def _record_output(self, name: str) -> None:
        output = self._reports[name]["output"] if name in self._reports else ""
        if output and name in self.outcome.failed and name not in self.outcome.output:
            self.outcome.output[name] = output
            for line in output.splitlines():
                self.log(f"  | {line}")

    # --- requests --------------------------------------------------------------------------

    def _send(self, names: Sequence[str], step: str = "") -> dict[str, str]:
        """Send a step to some hosts, or only poll them. Return the error messages by host."""

        def call(name: str) -> UpdateBody:
            if not step:
                return self.agent.get_update(name)
            return self.agent.update_groups(name, self.readings[name]["digest"], step=step)

        errors = {}
        for name, result in for_each(names, call).items():
            if isinstance(result, CommandError):
                errors[name] = str(result)
            else:
                self._reports[name] = result
        return errors

    def _request(self, names: Sequence[str], step: str) -> None:
        if errors := self._send(names, step):
            raise _RolloutError(errors, is_bad_release=False)

    # --- waiting ---------------------------------------------------------------------------

    def _wait(self, healthy_time_s: float, rejections: Mapping[str, str] = {}) -> None:
        """Wait until all hosts that have begun are healthy at once, or raise `_RolloutError`.

        Args:
            rejections: by host, the error of a request that may have been executed all the same.
        """
        busy_s = reached_s = time.monotonic()
        deadline_s = busy_s + self.timeout_s + healthy_time_s
        while True:
            # A host that receives no requests warns that the update was interrupted.
            errors = {n: text for n, text in self._send(self._hosts).items() if n in self._begun}
            reached = [name for name in self._begun if name not in errors]
            self._check(reached, rejections)
            waits = {name: f"a response ({text})" for name, text in errors.items()}
            waits |= {n: what for n in reached if (what := self._waits_for(n, healthy_time_s))}
            now_s = time.monotonic()
            busy_s = now_s if waits else busy_s
            reached_s = reached_s if errors else now_s
            if not waits and now_s >= busy_s + QUIET_S:
                return
            if now_s > reached_s + UNREACHABLE_TIMEOUT_S:
                raise _RolloutError(errors, is_bad_release=False)
            if waits and now_s > deadline_s:
                # A reversal would kill a long migration, and would not shorten a slow stop.
                is_slow = any(
                    self._reports[n]["jobs"] or self._reports[n]["waiting"] for n in waits
                )
                late = {n: f"--timeout expired while waiting for {waits[n]}" for n in waits}
                raise _RolloutError(late, is_bad_release=not (errors or is_slow))
            groups = all_hosts.grouped(waits).items()
            self.show([f"{all_hosts.names(names)}: waiting for {what}" for what, names in groups])
            time.sleep(POLL_PERIOD_S)

    def _check(self, names: Iterable[str], rejections: Mapping[str, str]) -> None:
        failures = {}
        for name in names:
            report = self._reports[name]
            reading = self.readings[name]
            if has_changes(reading) and report["digest"] != reading["digest"]:
                lost = "its supervisord was reloaded, or updated by another command"
                raise _RolloutError({name: rejections.get(name, lost)}, is_bad_release=False)
            if report["state"] == "reverted" and not self._is_reverting:
                failures[name] = report["reverted_for"] or "another command has reverted it"
            elif report["problem"]:
                failures[name] = report["problem"]
        if failures:
            raise _RolloutError(failures, is_bad_release=True)

    def _waits_for(self, name: str, healthy_time_s: float) -> str:
        report = self._reports[name]
        if report["waiting"]:
            return f"{all_hosts.names(report['stopping'] or report['waiting'])} to stop"
        if report["starting"]:
            return all_hosts.names(report["starting"])
        if 0 <= report["healthy_s"] < healthy_time_s:
            kept = [each for each in report["done"] if each not in self.readings[name]["removed"]]
            return f"{all_hosts.names(kept) or 'its programs'} to stay up for {healthy_time_s:g} s"
        try:
            return next(filter(None, (self._pending_start(name, n) for n in report["down"])), "")
        except CommandError as error:
            return f"the master ({error})"

    def _pending_start(self, host: str, namespec: str) -> str:
        # A new program may need one that a later host adds.
        is_owed = namespec in self.readings[host]["restarts"]
        for slot in self.agent.why(namespec)["slots"]:
            is_pending = slot["state"] in _STARTING or (is_owed and slot["state"] in _PREVENTED)
            if is_pending and slot["replica"] in ("", host):
                return f"{namespec} to start again ({slot['why']})"
        return ""

    def _wait_for_applications(self, healthy_time_s: float) -> None:
        changed = {group for report in self._reports.values() for group in report["done"]}
        deadline_s = time.monotonic() + min(self.timeout_s, DOWN_TIMEOUT_S)
        while (down := changed & self._down_applications()) and time.monotonic() < deadline_s:
            self._wait(healthy_time_s)
        self.outcome.down = sorted(down)

    def _down_applications(self) -> set[str]:
        levels = self.agent.get_summary()["application_health"]
        return {name for name, level in levels.items() if level == "Down"}


def wait_for_stops(agent: AgentClient, names: Iterable[str], timeout_s: float) -> bool:
    """Wait while these hosts stop programs for an earlier command; return whether any did."""
    deadline_s = time.monotonic() + timeout_s
    has_waited = False
    for name in names:
        with suppress(CommandError):
            while agent.get_update(name)["waiting"] and time.monotonic() < deadline_s:
                has_waited = True
                time.sleep(POLL_PERIOD_S)
    return has_waited
