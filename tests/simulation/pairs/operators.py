"""An operator who calls the real handlers as the command line does, without `--yes`."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Collection
from typing import Any, Final

from supvisors.agent import handlers
from supvisors.agent.handlers import CommandContext, CommandRejectedError
from supvisors.agent.handlers.rules_apply import adopt_rules
from supvisors.agent.serving.command_runner import MASTER_POLL_S, MASTER_WAIT_S, VERIFY_POLL_S
from supvisors.core.protocol.inputs import Input, RequestId
from supvisors.core.protocol.outputs import CompleteRequest
from supvisors.plugin.config.rule_sections import sections_of
from tests.simulation.pairs.cluster import Cluster
from tests.simulation.pairs.files import Release, parsed

#: This outlasts the time after which a bad release crashes.
HEALTHY_TIME_S: Final = 4
#: The `--timeout` of an update. It allows for a slow worker and a reboot.
TIMEOUT_S: Final = 30
#: A command that takes longer hangs.
COMMAND_LIMIT_S: Final = 400.0


class CommandHangsError(Exception):
    """A command has not ended within `COMMAND_LIMIT_S`."""


class Operator:
    """Runs commands at the console. Each returns when it has ended, or raises its rejection."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._request_ids = itertools.count(1)

    # --- the command line ------------------------------------------------------------------

    def run(self, method: str, *params: object) -> Any:
        """Call a method of the API, and show it in the timeline."""
        self._cluster.note(f"operator: {method}{params}")
        return self._call(method, *params)

    def drain(self, host: str) -> None:
        self._confirm("plan_drain", host)
        self.run("drain", host, True)

    def move(self, namespec: str, host: str) -> None:
        self._confirm("plan_on_host", namespec, "move", host)
        self.run("move_process", namespec, host, True)

    def _confirm(self, preview: str, *params: object) -> None:
        """Give up if a move has risks, as `cli/remote/planned_move.py` does without a terminal."""
        examined: set[str] = set()
        while True:
            try:
                plan = self._call(preview, *params)
            except CommandRejectedError:
                return  # the command itself reports why it is rejected

            targets = {step["address"] for step in plan["steps"] if step["verb"] == "start"}
            if targets <= examined:
                break
            for host in sorted(targets - examined):
                self._call("examine_host", host)
            examined |= targets
            self._cluster.pass_time(0.1)

        if risks := plan.get("risks"):
            raise CommandRejectedError("FAILED", f"not confirmed: {'; '.join(risks)}")

    def update(self, release: Release, without: Collection[str] = ()) -> None:
        """Copy a release to the hosts, and run `cluster update`."""
        for name, host in self._cluster.hosts.items():
            if name not in without:
                host.files.written = release

        options = 1, TIMEOUT_S, HEALTHY_TIME_S, True, ""
        number = self.run("begin_deployment", "", " ".join(without), *options)

        # The view that `get_deployment` needs is too slow to poll.
        deployments = self._cluster.console.core._orchestrator.deployments

        def has_ended() -> bool:
            stored = (each.deployment for each in deployments.stored())
            return any(each.number == number and each.state.has_ended for each in stored)

        self._wait(has_ended, 0.25)
        body = self._call("get_deployment", number)
        if body["state"] != "succeeded":
            raise CommandRejectedError("FAILED", body["summary"])

    def adopt_rules(self) -> None:
        """Store the rule options of the files, as an agent does after its first boot."""
        groups = parsed(self._cluster.console_host.release)
        sections = {name: sections_of(group) for name, group in groups.items()}
        self._finish(adopt_rules(self._context(), sections))

    # --- as in `agent/serving/command_runner.py` -------------------------------------------

    def _call(self, method: str, *params: object) -> Any:
        until_s = self._cluster.now_s + MASTER_WAIT_S
        while True:
            try:
                return self._finish(handlers.perform(self._context(), method, params))
            except CommandRejectedError as error:
                if not error.not_yet or self._cluster.now_s >= until_s:
                    raise
            self._cluster.pass_time(MASTER_POLL_S)

    def _finish(self, step: object) -> Any:
        """Return the result of a command, given what its handler has returned."""
        match step:
            case handlers.Deferred():
                (response,) = self._ask([step.make_input])
                if response.fault:
                    fault, text = response.fault, response.text
                    raise CommandRejectedError(fault, text, not_yet=response.not_yet)
                return step.make_result(response.result)
            case handlers.Survey():
                responses = list(zip(step.queries, self._ask(step.queries.values()), strict=True))
                results = {host: each.result for host, each in responses if not each.fault}
                errors = {host: each.text for host, each in responses if each.fault}
                return self._finish(step.proceed(self._context(), results, errors))
            case handlers.Verified():
                return self._verify(step)
            case handlers.Computation():
                return self._finish(step.work())
            case handlers.Checked():
                step.check()
                return self._finish(step.command)
        return step

    def _verify(self, step: handlers.Verified) -> object:
        has_changed = True
        try:
            self._finish(step.request())
        except CommandRejectedError as error:
            if error.fault != step.unchanged_fault:
                raise
            has_changed = False

        self._wait(lambda: step.check(self._context(), has_changed) is not None, VERIFY_POLL_S)
        return True

    def _ask(self, requests: Collection[Callable[[RequestId], Input]]) -> list[CompleteRequest]:
        """Pass requests to the console's core, and return its responses in the same order."""
        responses = self._cluster.responses
        ids = [next(self._request_ids) for _ in requests]
        for request_id, make_input in zip(ids, requests, strict=True):
            self._cluster.console.handle_input(make_input(request_id))

        self._wait(lambda: all(each in responses for each in ids), 0.05)
        return [responses[each] for each in ids]

    def _wait(self, condition: Callable[[], bool], poll_s: float) -> None:
        if not self._cluster.wait(condition, COMMAND_LIMIT_S, poll_s):
            raise CommandHangsError

    def _context(self) -> CommandContext:
        agent = self._cluster.console
        core = agent.core
        policy = agent.host.setting.workload.policy
        return CommandContext(
            make_view=lambda: agent.view,
            addresses=core.addresses(),
            infos=core.infos,
            why=core.why,
            snapshot=core.snapshot,
            rules=core.rules,
            history=lambda _since_ms: (),
            strategies=handlers.Strategies(False, policy.starting, policy.conciliation),
            rules_checker=self._cluster.console_host.rules_source,
            why_application=core.why_application,
            may_run_unreported=core.may_run_unreported,
            local_host=agent.host.address,
        )
