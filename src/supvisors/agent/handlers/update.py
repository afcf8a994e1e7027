"""The commands that preview, begin, cancel and show a deployment (`supvisors cluster update`)."""

from __future__ import annotations

import hashlib
import re
import secrets
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final, TypeVar

import msgspec

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import (
    Checked,
    CheckedRules,
    CommandContext,
    CommandRejectedError,
    Computation,
    Deferred,
    Survey,
    to_master,
)
from supvisors.agent.handlers.remote import checked
from supvisors.agent.handlers.rotations import rotations_in
from supvisors.agent.handlers.rules_apply import check_sections, describe_rules
from supvisors.agent.handlers.update_check import Findings, UpdateCheck
from supvisors.api.results import (
    DeploymentBody,
    DeploymentsPart,
    DeploymentStatusBody,
    PreviewBody,
    RereadBody,
    StepBody,
)
from supvisors.api.table import DEPLOYMENT_TIMEOUT_S
from supvisors.core.deployment.machine import DeploymentRecords
from supvisors.core.deployment.submission import relation_to
from supvisors.core.explain.deployments import current, summary, warning_about
from supvisors.core.operators.commands.update import AcceptOutdated, BeginUpdate, CancelUpdate
from supvisors.core.protocol.inputs import MasterRequest, RemoteQuery
from supvisors.core.protocol.limits import NAME_LENGTH_MAX
from supvisors.core.protocol.records import NAMES_STORED_MAX, DefinitionChange, Deployment, HostStep
from supvisors.domain.deployments import DeploymentState, Relation, StepState
from supvisors.domain.model import AddressState

_DIGEST_LENGTH: Final = 16
#: The limit of each number in a command. As a time, it is a week.
_NUMBER_MAX: Final = 7 * 86_400
_OPTION_NAME: Final = re.compile(r"[a-z_]{1,40}")
_Result = TypeVar("_Result")


@dataclass(frozen=True)
class _Readings:
    """What the hosts have found in their files.

    Attributes:
        steps: those that the master would store for `results`.
        problems: by host, why it has no result.
        skipped: by host, why it was not asked.
    """

    results: dict[str, RereadBody]
    steps: list[HostStep]
    problems: dict[str, str]
    skipped: dict[str, str]

    @property
    def digest(self) -> str:
        """Identifies the files of all hosts."""
        digests = sorted((host, each["digest"]) for host, each in self.results.items())
        return hashlib.sha256(ascii(digests).encode()).hexdigest()[:_DIGEST_LENGTH]

    @property
    def changed_options(self) -> tuple[str, ...]:
        """The names of the options that change on any host. Members may send any text."""
        programs = (
            each for body in self.results.values() for each in body["changed_options"].values()
        )
        names = {name for phrases in programs for name in phrases if _OPTION_NAME.fullmatch(name)}
        return tuple(sorted(names)[:NAMES_STORED_MAX])

    @property
    def new_paths(self) -> tuple[tuple[str, str], ...]:
        """Each changed group with each path that its commands gain, and that some host has."""
        found = {
            (group, path)
            for body in self.results.values()
            for group, paths in body.get("new_paths", {}).items()
            for path in paths
            if group in body["definitions"] and path.isprintable() and len(path) <= NAME_LENGTH_MAX
        }
        return tuple(sorted(found)[:NAMES_STORED_MAX])


def preview_deployment(context: CommandContext, hosts: str, without: str) -> Survey[PreviewBody]:
    """Make the hosts reread their files, and return what a deployment would change."""

    def describe(context: CommandContext, readings: _Readings) -> Computation[PreviewBody]:
        latest = _latest(context)
        relation = relation_to(latest, readings.steps)
        rules = None if readings.problems else _check_rules(context, readings)
        running = latest.deployment.number if latest and relation is not Relation.FOLLOWS else 0

        def work() -> PreviewBody:
            findings = _check_update(context, readings, rules)
            for host, warnings in findings.warnings.items():
                readings.results[host]["notes"] += (f"warning: {each}" for each in warnings)

            return PreviewBody(
                hosts=readings.results,
                problems=readings.problems,
                skipped=readings.skipped,
                rules=describe_rules(context, rules) if rules is not None else [],
                refusals=findings.refusals,
                digest=readings.digest,
                running=running,
                relation=relation.value,
            )

        return Computation(work)

    return _read_files(context, hosts, without, describe, is_preview=True)


def begin_deployment(
    context: CommandContext,
    hosts: str,
    without: str,
    at_a_time: int,
    timeout: int,
    healthy_time: int,
    revert: bool,
    digest: str,
) -> Survey[int]:
    """Make the hosts reread their files, and have the master deploy the changes."""
    _check_range("at_a_time", at_a_time, 1)
    _check_range("timeout", timeout, 0)
    _check_range("healthy_time", healthy_time, 0)
    lookup.check_master(context.view)

    def submit(context: CommandContext, readings: _Readings) -> Checked[int]:
        if readings.problems:
            host, problem = next(iter(readings.problems.items()))
            raise CommandRejectedError("FAILED", f"nothing was updated. On {host}: {problem}")
        if digest and digest != readings.digest:
            raise CommandRejectedError(
                "FAILED",
                "nothing was updated, because the files have changed since the preview. Hint: run "
                "the update again",
            )

        rules = _check_rules(context, readings)
        running = {each.application_name for each in context.view.processes if each.addresses}
        deployment = Deployment(
            groups=rules.changed_groups if rules is not None else (),
            at_a_time=at_a_time,
            timeout_s=timeout or _default_timeout_s(context, readings),
            healthy_time_s=healthy_time,
            reverts=revert,
            previous_rules=(rules.previous_sections,) if rules is not None else (),
            final_rules=rules.final_sections if rules is not None else "",
            changed_options=readings.changed_options,
            rotations=tuple(rotations_in(readings.results, running)),
            new_paths=readings.new_paths,
        )
        request = BeginUpdate(
            rules=(rules.interim or rules.record) if rules is not None else None,
            replaces=context.view.rules_timestamp,
            deployment=deployment,
            steps=tuple(readings.steps),
        )

        def check() -> None:
            if refusals := _check_update(context, readings, rules).refusals:
                raise CommandRejectedError("FAILED", f"nothing was updated: {refusals[0]}")

        return Checked(check, _send(request))

    return _read_files(context, hosts, without, submit, is_preview=False)


def _check_update(
    context: CommandContext, readings: _Readings, rules: CheckedRules | None
) -> Findings:
    """Return what the check finds, unless this command would begin no deployment anyway."""
    relation = relation_to(_latest(context), readings.steps)
    if readings.problems or relation in (Relation.ATTACHES, Relation.CONFLICTS):
        return Findings([], {})

    were_failing = {step.host: step.were_failing for step in readings.steps}
    new_rules = rules.rules if rules is not None else context.rules
    return UpdateCheck(context, readings.results, new_rules, were_failing).run()


def _default_timeout_s(context: CommandContext, readings: _Readings) -> int:
    """Return a timeout that does not revert a release whose start is as slow as its checks allow.

    A database may have `within=900` for its recovery, and its clients start only after that.
    """
    bodies = readings.results.values()
    allowed_s = [body["within"] for body in bodies]

    # The hosts know only the checks in their sections, and not those in XML rules.
    for namespec in {name for body in bodies for name in (*body["restarts"], *body["new"])}:
        group, _, name = namespec.partition(":")
        rule = context.rules.process(group, name)
        allowed_s += [each.within_s for each in (rule.readiness, rule.liveness) if each]

    timeout_s = max(DEPLOYMENT_TIMEOUT_S, 2 * max(allowed_s, default=0))
    return min(timeout_s, _NUMBER_MAX)


def cancel_deployment(context: CommandContext) -> Deferred[int]:
    """Have the master revert the deployment that is running."""
    lookup.check_master(context.view)
    return _send(CancelUpdate())


def get_deployment(context: CommandContext, number: int) -> DeploymentBody:
    """Return the record of a deployment, or of the latest one if `number` is 0."""
    deployments = context.view.deployments
    for progress in reversed(deployments):
        if number in (0, progress.deployment.number):
            return _deployment_body(progress)

    if not deployments:
        raise CommandRejectedError("BAD_NAME", "the cluster has no record of an update")
    kept = ", ".join(str(each.deployment.number) for each in deployments)
    text = f"the cluster has no record of update {number}. Hint: it keeps those of {kept}"
    raise CommandRejectedError("BAD_NAME", text)


def _deployment_body(progress: DeploymentRecords) -> DeploymentBody:
    """Return what the role `watch` may see of a deployment: neither digests nor rule options."""
    deployment = progress.deployment
    return DeploymentBody(
        number=deployment.number,
        state=deployment.state.value,
        has_ended=deployment.state.has_ended,
        summary=summary(progress),
        groups=list(deployment.groups),
        operator=deployment.operator,
        issued_at=deployment.issued_at,
        began_at=deployment.began_s,
        ended_at=deployment.ended_s,
        at_a_time=deployment.at_a_time,
        timeout=deployment.timeout_s,
        healthy_time=deployment.healthy_time_s,
        revert=deployment.reverts,
        waiting_for=deployment.waiting_for,
        overdue=deployment.is_overdue,
        reason=deployment.reason,
        failed_on=deployment.failed_on,
        cancelled=deployment.is_cancelled,
        untested=list(deployment.untested),
        unchecked=list(deployment.unchecked),
        still_failing=list(deployment.still_failing),
        hosts=[
            StepBody(
                address_name=step.host,
                state=step.state.value,
                detail=step.detail,
                failure=step.failure,
            )
            for step in progress.steps.values()
        ],
    )


def deployment_fields(deployments: Sequence[DeploymentRecords]) -> DeploymentsPart:
    """Return the key `deployments` of the status and the summary, unless it would be empty."""
    bodies = [
        DeploymentStatusBody(
            number=progress.deployment.number,
            state=progress.deployment.state.value,
            has_ended=progress.deployment.state.has_ended,
            summary=summary(progress),
            groups=list(progress.deployment.groups),
            ended_at=progress.deployment.ended_s,
            has_warning=warning_about(progress) is not None,
        )
        for progress in current(deployments, time.time())
    ]
    return {"deployments": bodies} if bodies else {}


def _send(request: BeginUpdate | CancelUpdate) -> Deferred[int]:
    """Send a request to the master, whose result is the number of the deployment or ''."""
    return Deferred(
        lambda request_id: MasterRequest(request_id, request, wait=False),
        lambda number: int(number) if number.isdecimal() else 0,
    )


def _latest(context: CommandContext) -> DeploymentRecords | None:
    deployments = context.view.deployments
    return deployments[-1] if deployments else None


def _check_range(name: str, value: int, minimum: int) -> None:
    if not minimum <= value <= _NUMBER_MAX:
        text = f"invalid {name} {value}: it must be from {minimum} to {_NUMBER_MAX}"
        raise CommandRejectedError("BAD_ARGUMENTS", text)


def _check_rules(context: CommandContext, readings: _Readings) -> CheckedRules | None:
    texts = {host: each["rules"] for host, each in readings.results.items() if each["rules"]}
    return check_sections(context, texts) if texts else None


# --- reading the hosts' files ------------------------------------------------------------------


def _read_files(
    context: CommandContext,
    hosts: str,
    without: str,
    proceed: Callable[[CommandContext, _Readings], Computation[_Result] | Checked[_Result]],
    *,
    is_preview: bool,
) -> Survey[_Result]:
    """Make the chosen hosts reread their files, and call `proceed` with the results."""
    named = hosts.replace(",", " ").split()
    excluded = without.replace(",", " ").split()
    for name in (*named, *excluded):
        lookup.check_address(context.addresses, name)

    everyone = [each.address_name for each in context.addresses]
    chosen = [name for name in everyone if name in (named or everyone) and name not in excluded]
    skipped = {} if named else {n: why for n, why in _known_to_be_away(context) if n in chosen}

    def collect(
        context: CommandContext, results: Mapping[str, str], errors: Mapping[str, str]
    ) -> Computation[_Result] | Checked[_Result]:
        return proceed(context, _decoded(context, results, errors, skipped))

    # No host stores this key, so the digests of the environment files cannot confirm a guess.
    argument = f"{'preview' if is_preview else 'begin'} {secrets.token_hex(16)}"
    queries = {
        name: partial(RemoteQuery, action="reread", address=name, namespec="", argument=argument)
        for name in chosen
        if name not in skipped
    }
    return Survey(queries, collect)


def _known_to_be_away(context: CommandContext) -> list[tuple[str, str]]:
    """Return the hosts whose silence is no surprise to the operator, each with the reason."""
    view = context.view
    away = {each.address_name for each in view.addresses if each.state is not AddressState.RUNNING}
    found = [
        (each.address, "the host is marked as absent")
        for each in view.absences
        if each.absent and each.address in away
    ]

    # A host that was lost during an update must not block its repair.
    latest = _latest(context)
    if latest is not None and latest.deployment.state is not DeploymentState.SUCCEEDED:
        for step in latest.steps.values():
            is_lost = step.state is StepState.SKIPPED or not latest.deployment.state.has_ended
            if is_lost and not step.is_closed and step.host in away:
                found.append((step.host, f"it was lost during update {step.number}"))
    return found


def _decoded(
    context: CommandContext,
    results: Mapping[str, str],
    errors: Mapping[str, str],
    skipped: dict[str, str],
) -> _Readings:
    bodies = {}
    changes = {}
    problems = dict(errors)
    for host, result in results.items():
        try:
            body = checked(host, RereadBody, result)
            changes[host] = _changes_in(host, body)
        except CommandRejectedError as error:
            problems[host] = error.text
        else:
            bodies[host] = body

    were_failing = _were_failing(context, bodies)
    steps = [
        HostStep(0, host, body["digest"][:NAME_LENGTH_MAX], changes[host], were_failing[host])
        for host, body in bodies.items()
    ]
    return _Readings(bodies, steps, problems, skipped)


def _changes_in(host: str, body: RereadBody) -> tuple[DefinitionChange, ...]:
    """Return a host's changes. They are validated, because the table will contain them."""
    try:
        found = [
            {"group": name, "old": old, "new": new}
            for name, (old, new) in body["definitions"].items()
        ]
        return msgspec.convert(found, tuple[DefinitionChange, ...])
    except (msgspec.ValidationError, ValueError) as error:
        raise CommandRejectedError("FAILED", f"the response from {host} is invalid") from error


def _were_failing(
    context: CommandContext, bodies: Mapping[str, RereadBody]
) -> dict[str, tuple[str, ...]]:
    """Return, by host, the programs whose failure would be no deterioration."""
    # A single program may move during the deployment, whereas a replica fails on its own host.
    moving = set()
    for namespec in {name for each in bodies.values() for name in each["failing"]}:
        group, _, name = namespec.partition(":")
        if context.rules.is_managed(group) and context.rules.process(group, name).single:
            moving.add(namespec)
    failing = {host: moving.union(each["failing"]) for host, each in bodies.items()}

    # A release that changes only what is broken is a repair, which must work.
    is_repair = not any(
        each["new"] or {*each["restarts"], *each["rechecks"]} - failing[host]
        for host, each in bodies.items()
    )
    if is_repair:
        return dict.fromkeys(bodies, ())
    return {host: tuple(sorted(names)[:NAMES_STORED_MAX]) for host, names in failing.items()}


def accept_outdated(context: CommandContext, name: str, group: str) -> Deferred[bool]:
    """Accept a host's outdated definition of one group, or of all groups."""
    lookup.check_address(context.addresses, name)
    if group:
        lookup.application(context.view, group)
    return to_master(AcceptOutdated((name,), group), wait=False)
