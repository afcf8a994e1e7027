"""The values that the master and a host exchange during a deployment (`supvisors cluster update`).

The master repeats a `StepCommand` until the host has done what it asks for, and the host answers
each one with a `StepReport`. Commands may therefore be late, lost or repeated. See
docs/internals/deployments.md.

The plugin imports this module, so it may depend on the standard library only.
"""

from __future__ import annotations

import json
from dataclasses import asdict, fields
from enum import StrEnum
from typing import Any, Final

from supvisors.domain.immutable import immutable

#: Longer texts of a host are truncated, because the master stores them.
DETAIL_LENGTH_MAX: Final = 500


class DeploymentState(StrEnum):
    """The progress or the result of a deployment."""

    #: The hosts load and test the release in turn.
    RUNNING = "running"
    #: All hosts have passed, and each is asked to confirm that it has not reverted since.
    CONFIRMING = "confirming"
    REVERTING = "reverting"

    SUCCEEDED = "succeeded"
    REVERTED = "reverted"
    #: It has failed, and `--no-revert` has kept the release on the hosts that had loaded it.
    FAILED = "failed"
    #: A deployment with other files has taken over its hosts before it had ended.
    REPLACED = "replaced"

    @property
    def has_ended(self) -> bool:
        return self not in (self.RUNNING, self.CONFIRMING, self.REVERTING)


class StepState(StrEnum):
    """The progress of one host in a deployment."""

    #: Its files define what it has already loaded, so it takes no part.
    UNCHANGED = "unchanged"
    PENDING = "pending"
    #: It stops the changed programs, and loads their new definitions.
    LOADING = "loading"
    #: Some of the new processes have yet to start, or to pass their checks.
    STARTING = "starting"
    #: They work, and the healthy time is running.
    TESTING = "testing"
    PASSED = "passed"
    #: It has passed, and no longer reverts by itself.
    CONFIRMED = "confirmed"
    FAILED = "failed"
    REVERTING = "reverting"
    REVERTED = "reverted"
    #: It keeps the failed release, because its supervisord has loaded the files by itself.
    IRREVERSIBLE = "irreversible"
    #: The deployment went on without it, because it was down or did not respond.
    SKIPPED = "skipped"


class Relation(StrEnum):
    """How a new command relates to the latest deployment."""

    #: That one has ended, or there is none.
    FOLLOWS = "follows"
    #: It has the same files, so the command only shows its progress.
    ATTACHES = "attaches"
    #: It has other files, and has failed or is waiting. The command may be its repair.
    REPLACES = "replaces"
    #: It has other files, and is making progress.
    CONFLICTS = "conflicts"


class StepAction(StrEnum):
    """What the master asks a host to do."""

    #: Find the changes in the files, and load nothing.
    PREPARE = "prepare"
    LOAD = "load"
    #: Load them only if that restarts nothing. An application may have moved to the host.
    LOAD_IF_IDLE = "load_if_idle"
    #: End the trial if the host has passed. A later `REVERT` still works.
    CONFIRM = "confirm"
    #: Return to the previous definitions, and end the trial once they work.
    REVERT = "revert"
    #: Keep whatever is loaded now, because the deployment has ended without a reversal.
    KEEP = "keep"


@immutable
class StepCommand:
    """The master's command to one host.

    Attributes:
        deployment: identifies the deployment. It is `Deployment.timestamp`, because the numbers
            begin again with 1 when a cluster has lost its state.
        replaces: the same for the deployment that it has replaced, or 0. The host then reverts to
            the definitions that it had before that one.
        files: the digest of the host's files in the preview.
        groups: the groups to test, even if the host has already loaded them, as after a reboot.
        were_failing: the namespecs of the programs that did not work before the deployment.
        reverts: the host reverts by itself when the release fails.
        settled: None while the master has yet to start a program. Otherwise it has the digest of
            each of `groups`, as the master knows it, which shows whether the master has already
            seen what the host has loaded.
        rotated: the groups whose environment files have changed where their programs run.
    """

    deployment: int
    action: StepAction
    files: str = ""
    groups: tuple[str, ...] = ()
    were_failing: tuple[str, ...] = ()
    healthy_time_s: int = 0
    reverts: bool = True
    replaces: int = 0
    settled: tuple[str, ...] | None = None
    rotated: tuple[str, ...] = ()

    def encode(self) -> str:
        return json.dumps(asdict(self))

    @classmethod
    def decode(cls, text: str) -> StepCommand:
        """Return the command in a text from `encode`, or raise `ValueError` or `TypeError`."""
        values = _decoded_fields(cls, text)
        values["action"] = StepAction(values.get("action", ""))
        return cls(**values)


@immutable
class StepReport:
    """A host's response to a `StepCommand`. Its texts never contain a command line or any output.

    Attributes:
        waiting_for: a phrase such as "shop:web to become ready", or ''.
        is_slow: it waits for a stop or an init job, which a reversal would not shorten.
        failure: why the release has failed on this host, or ''.
        revert_failure: why the previous definitions do not work either, or ''.
        restarts: while PENDING, the processes that loading would restart or test.
        failing: those of `restarts` that do not work now.
        added: while PENDING, the processes that loading would add.
        stops: while PENDING, the running processes that loading would remove.
        running_jobs: while PENDING, the scheduled jobs whose runs loading would interrupt. The host
            loads nothing while there is one.
        has_earlier_run: one of those runs began before the deployment.
        has_init_jobs: while PENDING, loading would repeat an init job.
        is_active: while PENDING, a process of the changed groups runs on the host.
        tested, untested: the changed programs that have run on this host, and those that have not.
        unchecked: those of `tested` that have a check which could not be attempted.
        still_failing: those of `StepCommand.were_failing` that do not work now either.
        has_other_files: after a failure, the files may differ from the definitions that are loaded.
    """

    state: StepState
    waiting_for: str = ""
    is_slow: bool = False
    failure: str = ""
    revert_failure: str = ""
    restarts: tuple[str, ...] = ()
    failing: tuple[str, ...] = ()
    added: tuple[str, ...] = ()
    stops: tuple[str, ...] = ()
    has_init_jobs: bool = False
    is_active: bool = False
    tested: tuple[str, ...] = ()
    untested: tuple[str, ...] = ()
    unchecked: tuple[str, ...] = ()
    still_failing: tuple[str, ...] = ()
    has_other_files: bool = False
    running_jobs: tuple[str, ...] = ()
    has_earlier_run: bool = False

    def encode(self) -> str:
        return json.dumps(asdict(self))

    @classmethod
    def decode(cls, text: str) -> StepReport:
        """Return the report in a text from `encode`, or raise `ValueError`.

        Members are not trusted, so every value is checked, and long texts are truncated.
        """
        values = _decoded_fields(cls, text)
        state = StepState(values.pop("state", ""))
        empty = cls(state)

        for name, value in values.items():
            if type(value) is not type(getattr(empty, name)):
                raise ValueError(f"{name} has the wrong type")
            if isinstance(value, str):
                values[name] = _cut(value)
            elif isinstance(value, tuple):
                values[name] = tuple(_cut(str(each)) for each in value)
        return cls(state, **values)


def _decoded_fields(kind: type, text: str) -> dict[str, Any]:
    """Return the fields of a JSON object, without those that a later version has added."""
    try:
        decoded = json.loads(text)
    except RecursionError:
        raise ValueError("the text is nested too deeply") from None
    if not isinstance(decoded, dict):
        raise ValueError("the text is not a JSON object")

    values = {each.name: decoded[each.name] for each in fields(kind) if each.name in decoded}
    return {name: tuple(each) if isinstance(each, list) else each for name, each in values.items()}


def _cut(text: str) -> str:
    """Shorten a text, and replace the lone surrogates that the table could not store."""
    return text[:DETAIL_LENGTH_MAX].encode(errors="replace").decode()
