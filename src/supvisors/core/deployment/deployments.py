"""Stores the deployments in the table, and drives them while this agent is the master.

`machine.py` makes the decisions. This module supplies its input, writes its result, and sends the
hosts the commands that the committed records imply.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from supvisors.core.clock import NS_PER_S
from supvisors.core.cluster.active_rules import ActiveRules
from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.control_loop.hosts import Hosts
from supvisors.core.control_loop.loop import ControlLoop
from supvisors.core.control_loop.slots import Slots
from supvisors.core.deployment import machine
from supvisors.core.deployment.machine import DeploymentRecords, Observation, action_for
from supvisors.core.deployment.observer import ProgramObserver
from supvisors.core.deployment.standbys import Standbys
from supvisors.core.deployment.submission import continued, groups_of, relation_to
from supvisors.core.protocol.messages import CallResult
from supvisors.core.protocol.records import (
    NO_STORED_RULES,
    Deletion,
    Deployment,
    HostStep,
    Key,
    ReleaseMark,
    RulesRecord,
    TableRecord,
)
from supvisors.core.rejections import RequestRejectedError
from supvisors.core.rulebook import RulesRestorer
from supvisors.core.shared import Shared
from supvisors.domain.deployments import (
    DeploymentState,
    Relation,
    StepAction,
    StepCommand,
    StepReport,
    StepState,
)
from supvisors.domain.digests import changed_part, options_part
from supvisors.domain.immutable import replace
from supvisors.domain.model import AddressState

#: The table has the records of this many deployments.
KEPT_MAX: Final = 5
#: How often the hosts under test are asked for their progress.
POLL_PERIOD_S: Final = 0.25
#: At most this many commands await a response. Of the hosts that only wait for their turn or for
#: the end, this many are asked in each period.
CALLS_MAX: Final = 64
ROUTINE_CALLS_MAX: Final = 8
#: After this long without a response, a host is skipped. An agent that hangs is restarted sooner.
SILENCE_TIMEOUT_S: Final = 60
#: The names in a command have at most this many characters, so that it fits in one message.
_NAMES_LENGTH_MAX: Final = 4000
_AFTER_FAILURE: Final = (StepState.REVERTED, StepState.FAILED)


@dataclass(slots=True)
class _Poll:
    """The master's exchange with one host about one action. A new master begins again.

    Attributes:
        silent_s: since when the host has failed to respond, or None.
        error: why its last call has failed.
    """

    number: int
    action: StepAction
    report: StepReport | None = None
    is_pending: bool = False
    sent_s: float = 0.0
    silent_s: float | None = None
    error: str = ""


@dataclass(slots=True)
class _Driving:
    """All that the master remembers, apart from the table.

    Attributes:
        changed_s: when the latest deployment or one of its steps last changed its state.
        is_finished: all deployments have ended, and all their steps are closed.
    """

    changed_s: float
    due_s: float | None
    is_finished: bool = False
    polls: dict[str, _Poll] = field(default_factory=dict)


class Deployments:
    """Reads the deployments from the table, and lets the master begin, advance and cancel them.

    Args:
        restore_rules: undoes the change of the rules that a deployment has made.
    """

    def __init__(
        self,
        shared: Shared,
        coordinator: Coordinator,
        *,
        desired: DesiredStates,
        rules: ActiveRules,
        hosts: Hosts,
        slots: Slots,
        control_loop: ControlLoop,
        restore_rules: RulesRestorer,
        standbys: Standbys,
    ) -> None:
        self._addresses = shared.addresses
        self._clock = shared.clock
        self._outbox = shared.outbox
        self._table = coordinator.table
        self._calls = coordinator.calls
        self._leadership = coordinator.leadership
        self._desired = desired
        self._rules = rules
        self._hosts = hosts
        self._slots = slots
        self._control_loop = control_loop
        self._programs = ProgramObserver(shared, slots, control_loop)
        self._restore_rules = restore_rules
        self._standbys = standbys

        #: By number, the hosts that have a step. It may list records that no longer exist.
        self._index: dict[int, set[str]] = {}
        #: The deployments whose record has changed since the last call of `take_changed`.
        self._changed: set[int] = set()
        self._driving: _Driving | None = None

    # --- reading ---------------------------------------------------------------------------

    def follow_table(self, key: Key) -> None:
        """Note that the record of a deployment or of a step has changed in the table."""
        kind, number, host = key
        hosts = self._index.setdefault(int(number), set())
        if kind == "step":
            hosts.add(host)
        else:
            self._changed.add(int(number))

        if self._table.get(key) is None:
            hosts.discard(host)
        if not hosts and self._table.get(("deployment", number, "")) is None:
            del self._index[int(number)]

        if kind != "step":
            self._slots.off_before_update = self._off_before_update()

    def _off_before_update(self) -> frozenset[str]:
        """Return `were_off` of the latest deployment, unless its release stays."""
        latest = self._table.get(("deployment", str(max(self._index, default=0)), ""))
        kept = (DeploymentState.SUCCEEDED, DeploymentState.FAILED)
        if not isinstance(latest, Deployment) or latest.state in kept:
            return frozenset()
        return frozenset(latest.were_off)

    def reverted_definitions(self) -> dict[str, set[tuple[str, str]]]:
        """Return the host and the digest of what the latest deployment reverts, by group."""
        number = str(max(self._index, default=0))
        latest = self._table.get(("deployment", number, ""))
        reverted = (DeploymentState.REVERTING, DeploymentState.REVERTED)
        if not isinstance(latest, Deployment) or latest.state not in reverted:
            return {}

        found: dict[str, set[tuple[str, str]]] = {}
        for step in self._read(self._table.get)[-1].steps.values():
            for change in (each for each in step.changes if each.old != each.new):
                found.setdefault(change.group, set()).add((step.host, change.new))
        return found

    def stored(self) -> tuple[DeploymentRecords, ...]:
        """Return the committed records of the last few deployments, the oldest first."""
        return tuple(self._read(self._table.stored.get))

    @property
    def latest_timestamp(self) -> int:
        """The timestamp of the latest committed deployment, or 0."""
        records = (self._table.stored.get(("deployment", str(n), "")) for n in self._index)
        return max((each.timestamp for each in records if isinstance(each, Deployment)), default=0)

    def take_changed(self) -> list[DeploymentRecords]:
        """Return the committed deployments whose own record has changed since the last call."""
        if not self._changed:
            return []

        changed = [each for each in self.stored() if each.deployment.number in self._changed]
        self._changed.clear()
        return changed

    def _read(self, get: Callable[[Key], TableRecord | None]) -> list[DeploymentRecords]:
        found = []
        for number in sorted(self._index):
            deployment = get(("deployment", str(number), ""))
            if not isinstance(deployment, Deployment):
                continue

            hosts = sorted(self._index[number], key=self._position)
            steps = (get(("step", str(number), host)) for host in hosts)
            found.append(
                DeploymentRecords(deployment, {s.host: s for s in steps if isinstance(s, HostStep)})
            )
        return found

    def _position(self, host: str) -> tuple[int, str]:
        address = self._addresses.get(host)
        return (address.index if address is not None else len(self._addresses)), host

    @property
    def due_s(self) -> float | None:
        """When `advance` must next be called, apart from the ticks, or None."""
        return self._driving.due_s if self._driving is not None else None

    # --- requests --------------------------------------------------------------------------

    def begin(
        self,
        submitted: Deployment,
        read: Sequence[HostStep],
        store_rules: Callable[[], Sequence[object]],
        *,
        by: str,
    ) -> list[Deployment]:
        """Write the records of a new deployment, and return the one that the command should follow.

        The result is empty if there is nothing to change.

        Args:
            read: what each host has read.
            store_rules: writes the rules of the command, if it has any, and returns them.
            by: the ID of the command.

        Raises:
            RequestRejectedError: a deployment with other files is making progress.
        """
        earlier = self._read(self._table.get)
        latest = earlier[-1] if earlier else None
        relation = relation_to(latest, read)

        if latest is not None and relation is Relation.ATTACHES:
            return [latest.deployment]
        if latest is not None and relation is Relation.CONFLICTS:
            raise RequestRejectedError("FAILED", _conflict_text(latest.deployment))

        rules = store_rules()
        replaced = latest.deployment if latest and relation is Relation.REPLACES else None
        steps = self._take_over_steps(read, earlier)
        if not groups_of(steps) and not rules and replaced is None:
            return []

        number = latest.deployment.number + 1 if latest is not None else 1
        deployment = self._new_deployment(submitted, number, steps, replaced)
        self._write([deployment, *(_numbered(step, number) for step in steps)])
        if replaced is not None:
            self._write([self._ended(replace(replaced, state=DeploymentState.REPLACED))])

        self._delete_oldest(earlier)
        self._driving = _Driving(self._clock.now, self._clock.now)
        self._outbox.note("update begun", ("number", number), ("by", by))
        return [deployment]

    def adopt(
        self, adopted: Deployment, its_steps: Sequence[HostStep], marks: Sequence[ReleaseMark]
    ) -> list[Deployment]:
        """Store and continue a later deployment of another master (`orchestration/handover.py`).

        Nothing is written while another deployment is running. The sender repeats its request.
        """
        earlier = self._read(self._table.get)
        latest = earlier[-1].deployment if earlier else Deployment()
        is_busy = bool(earlier) and not latest.state.has_ended
        if is_busy or adopted.timestamp <= latest.timestamp:
            return []

        # A host has only one step that is not closed.
        hosts = {step.host for step in its_steps}
        for progress in earlier:
            steps = (step for step in progress.steps.values() if not step.is_closed)
            self._write(replace(step, is_closed=True) for step in steps if step.host in hosts)

        # Both masters may have used the same number.
        number = max(adopted.number, latest.number + 1)
        adopted = replace(adopted, number=number, replaces=0)
        self._write([adopted, *(replace(step, number=number) for step in its_steps)])
        self._standbys.adopt(marks, number, after_timestamp=latest.timestamp)
        self._desired.raise_timestamp(adopted.timestamp)

        self._delete_oldest(earlier)
        self._driving = _Driving(self._clock.now, self._clock.now)
        self._outbox.note("update adopted from another master", ("number", number))
        return [adopted]

    def _delete_oldest(self, earlier: list[DeploymentRecords]) -> None:
        """Delete as many of the earlier deployments as a new one displaces."""
        surplus_count = max(0, len(earlier) + 1 - KEPT_MAX)
        for old in earlier[:surplus_count]:
            self._write(Deletion(step.key) for step in old.steps.values())
            self._write([Deletion(old.deployment.key)])

    def _take_over_steps(
        self, submitted: Iterable[HostStep], earlier: Iterable[DeploymentRecords]
    ) -> list[HostStep]:
        """Close the earlier steps of the submitted hosts, and return their new steps."""
        steps = {step.host: step for step in submitted}
        for progress in earlier:
            for old in progress.steps.values():
                if old.is_closed or old.host not in steps:
                    continue
                self._write([replace(old, is_closed=True)])

                if progress.deployment.state is not DeploymentState.SUCCEEDED:
                    steps[old.host] = continued(
                        steps[old.host],
                        old,
                        self._programs.loaded_digests(old.host),
                        is_replacement=not progress.deployment.state.has_ended,
                    )
        return list(steps.values())

    def _new_deployment(
        self, submitted: Deployment, number: int, steps: list[HostStep], replaced: Deployment | None
    ) -> Deployment:
        groups = sorted(groups_of(steps).union(submitted.groups))
        timestamp = self._desired.new_timestamp()
        self._desired.raise_timestamp(timestamp)

        deployment = replace(
            submitted,
            number=number,
            timestamp=timestamp,
            groups=tuple(groups),
            began_s=self._wall_s,
            were_down=self._programs.not_working(groups),
            were_off=self._programs.not_requested(groups),
        )
        if replaced is None:
            return deployment

        # Its reversal returns to the last release that has worked.
        return replace(
            deployment,
            replaces=replaced.number,
            previous_rules=(*deployment.previous_rules, *replaced.previous_rules),
            were_down=replaced.were_down,
            rotations=tuple(
                {e.group: e for e in replaced.rotations + deployment.rotations}.values()
            ),
            were_off=tuple(sorted({*deployment.were_off, *replaced.were_off})),
        )

    def cancel(self, operator: str) -> list[Deployment]:
        """Begin the reversal of the deployment that is running, and return its record.

        Raises:
            RequestRejectedError: none is running.
        """
        earlier = self._read(self._table.get)
        if not earlier or earlier[-1].deployment.state.has_ended:
            raise RequestRejectedError(
                "NOT_RUNNING",
                "no update is running. Hint: to undo one that has ended, restore the files and "
                "run 'supvisors cluster update'",
            )

        progress = earlier[-1]
        if progress.deployment.state is DeploymentState.REVERTING:
            return [progress.deployment]

        by = operator or "an operator"
        cancelled = replace(progress.deployment, reverts=True, is_cancelled=True)
        after = machine.fail(progress.with_deployment(cancelled), f"{by} has cancelled it")
        self._store(progress, after)
        return [after.deployment]

    # --- the master's loop -----------------------------------------------------------------

    def advance(self, *, may_act: bool, is_tick: bool) -> None:
        """Apply the hosts' reports to the records, and send the next commands."""
        now_s = self._clock.now
        if not may_act or not self._index:
            self._driving = None
            return

        if self._driving is None:
            self._driving = _Driving(now_s, now_s)
        driving = self._driving
        is_due = is_tick if driving.due_s is None else now_s >= driving.due_s
        if not is_due or driving.is_finished:
            return

        deployments = self._read(self._table.get)
        is_running = any(not each.deployment.state.has_ended for each in deployments)
        driving.due_s = now_s + POLL_PERIOD_S if is_running else None

        # A large cluster would otherwise read thousands of old records at each tick.
        steps = (step for each in deployments for step in each.steps.values())
        driving.is_finished = not is_running and all(step.is_closed for step in steps)

        # Whether a start is pending is not known while the reconciler has work left.
        if self._control_loop.is_up_to_date:
            for progress in deployments:
                self._advance(progress, driving)

    def _advance(self, progress: DeploymentRecords, driving: _Driving) -> None:
        has_ended = progress.deployment.state.has_ended
        if has_ended and all(step.is_closed for step in progress.steps.values()):
            return

        seen = self._observe(progress, driving)
        after = machine.advance(progress, seen)
        if has_ended:
            self._mark_failed_releases(progress, seen)
            removed = (s for s in after.steps.values() if self._addresses.get(s.host) is None)
            after = after.with_steps(replace(step, is_closed=True) for step in removed)

        self._store(progress, after)
        self._send_commands(after, driving, is_settled=not seen.pending_start)

        # The commands follow at once when the records have been committed.
        if _states(after) != _states(progress):
            driving.due_s = self._clock.now + POLL_PERIOD_S / 5

    def _observe(self, progress: DeploymentRecords, driving: _Driving) -> Observation:
        deployment = progress.deployment
        reports = {}
        away = {}
        for host, step in progress.steps.items():
            poll = self._poll_of(deployment, step, driving)
            if why := self._why_away(host, poll):
                away[host] = why
            elif poll is not None and poll.report is not None:
                reports[host] = poll.report

        ended = (h for h, each in reports.items() if each.state in _AFTER_FAILURE)
        with_release = {host for host in ended if self._programs.has_release(progress.steps[host])}
        if deployment.state.has_ended:
            return Observation(reports, with_release=with_release)

        pending = {h: each for h, each in reports.items() if each.state is StepState.PENDING}
        silent = {host for host in away if not self._hosts.get(host).is_gone}
        return Observation(
            reports,
            away,
            with_release=with_release,
            replicating={h for h, each in pending.items() if self._programs.would_start(each)},
            preferred=self._programs.preferred_hosts(pending),
            dependent=self._programs.dependent_hosts(pending),
            lacking_rules={host for host in pending if not self._has_rules(deployment, host)},
            pending_start=self._programs.pending_start(deployment.groups),
            unreachable_active_host=self._programs.held_by(deployment.groups, silent),
            down=self._programs.newly_down(deployment, reports),
            unchanged_s=self._clock.now - driving.changed_s,
        )

    def _why_away(self, name: str, poll: _Poll | None) -> str:
        host = self._hosts.get(name)
        if host.is_gone or host.is_abandoned:
            if poll is not None:
                poll.report = None
                poll.silent_s = None
            return "its supervisord has died" if host.is_abandoned else "it is down"

        if poll is None or poll.silent_s is None:
            return ""
        if self._clock.now < poll.silent_s + SILENCE_TIMEOUT_S:
            return ""
        return f"it has not responded for {SILENCE_TIMEOUT_S} s ({poll.error})"

    def _has_rules(self, deployment: Deployment, host: str) -> bool:
        """Return whether a host would treat the release's new programs as its rules demand."""
        if not deployment.previous_rules:
            return True
        if not self._table.is_committed(NO_STORED_RULES.key):
            return False

        address = self._addresses[host]
        if address is self._addresses.local or address.heartbeat is None:
            return True
        return address.heartbeat.digests.rules == self._rules.digest

    # --- writing ---------------------------------------------------------------------------

    @property
    def _wall_s(self) -> int:
        return max(0, self._clock.wall_ns // NS_PER_S)

    def _ended(self, deployment: Deployment) -> Deployment:
        return replace(
            deployment, ended_s=self._wall_s, previous_rules=(), final_rules="", waiting_for=""
        )

    def _write(self, records: Iterable[Deployment | HostStep | Deletion]) -> None:
        for record in records:
            self._table.write(record)
            if not isinstance(record, Deletion):
                self.follow_table(record.key)

    def _store(self, before: DeploymentRecords, after: DeploymentRecords) -> None:
        """Write what has changed, in one batch with the rules that belong to the new state."""
        deployment = after.deployment
        if deployment.state is not before.deployment.state:
            deployment = self._enter_state(after)

        if deployment != before.deployment:
            self._write([deployment])
        self._write(step for host, step in after.steps.items() if step != before.steps[host])

        # The programs that follow a long migration or stop get the whole timeout.
        is_resumed = before.deployment.is_overdue and not deployment.is_overdue
        if self._driving is not None and (is_resumed or _states(after) != _states(before)):
            self._driving.changed_s = self._clock.now

    def _enter_state(self, progress: DeploymentRecords) -> Deployment:
        deployment = progress.deployment
        self._outbox.note(
            f"update {deployment.state}",
            ("number", deployment.number),
            ("address", deployment.failed_on or None),
            ("why", deployment.reason or None),
            level="warn" if deployment.reason else "info",
        )

        if deployment.state is DeploymentState.REVERTING:
            self._revert_rules(deployment)
            self._mark_unreached_hosts(progress)
            return replace(deployment, previous_rules=())

        if deployment.state is DeploymentState.SUCCEEDED:
            self._mark_outdated_hosts(progress)
            if deployment.final_rules:
                self._store_sections(deployment, (deployment.final_rules,))
        return self._ended(deployment) if deployment.state.has_ended else deployment

    def _mark_outdated_hosts(self, progress: DeploymentRecords) -> None:
        """Record which hosts a successful deployment has left behind."""
        loaded = {}
        examined = []
        interrupted = self._pending_reversals()

        for host, step in progress.steps.items():
            changes = _changed_options(step)
            if not changes:
                examined.append(host)
            elif step.state is StepState.CONFIRMED:
                loaded[host] = changes
            else:
                for group, old, _ in (each for each in changes if each[1]):
                    interrupted.setdefault(group, {})[host] = old

        deployment = progress.deployment
        self._standbys.record_deployment(deployment.number, loaded, examined, interrupted)
        self._standbys.record_rotations(deployment.number, deployment.rotations, progress.steps)
        self._standbys.note_release_paths(deployment.new_paths)

    def _pending_reversals(self) -> dict[str, dict[str, str]]:
        """Return, by group and host, the digest to which a host reverts when it returns.

        A host that was disconnected during a failed update last reported that update's release.
        """
        digests: dict[str, dict[str, str]] = {}
        for progress in self._read(self._table.get):
            for host, step in progress.steps.items():
                if action_for(progress.deployment, step) is not StepAction.REVERT:
                    continue

                loaded = self._programs.loaded_digests(host)
                for change in step.changes:
                    if change.old and loaded.get(change.group, "") == change.new:
                        digests.setdefault(change.group, {})[host] = options_part(change.old)
        return digests

    def _mark_failed_releases(self, progress: DeploymentRecords, seen: Observation) -> None:
        """Record the hosts that cannot revert, because their supervisord has loaded the files."""
        for host in sorted(seen.with_release):
            if seen.reports[host].state is StepState.REVERTED:
                digests = _new_digests(progress.steps[host])
                self._standbys.record_failed_release(progress.deployment.number, host, digests)

    def _mark_unreached_hosts(self, progress: DeploymentRecords) -> None:
        """Record the hosts that have loaded the failed release by themselves, or may do so."""
        steps = progress.steps.values()
        changes = [(step.host, *each) for step in steps for each in _changed_options(step)]
        unchanged = [step.host for step in progress.in_state(StepState.UNCHANGED)]
        missed = [host.name for host in self._addresses if host.name not in progress.steps]
        number = progress.deployment.number
        self._standbys.record_reversal(number, changes, unchanged, missed)

        # A failover may need a host that was lost midway, before it has responded to a command.
        for step in progress.in_state(StepState.SKIPPED):
            self._standbys.record_failed_release(number, step.host, _new_digests(step))

    def _revert_rules(self, deployment: Deployment) -> None:
        self._store_sections(deployment, deployment.previous_rules)

    def _store_sections(self, deployment: Deployment, sections: Sequence[str]) -> None:
        """Replace the rule options of some groups; see `RulesRestorer`."""
        current = self._table.get(NO_STORED_RULES.key)
        if not sections or not isinstance(current, RulesRecord):
            return

        restored = self._restore_rules(current, sections)
        if restored is None:
            self._outbox.note(
                "the rule options that follow from the result of the update cannot be stored, "
                "because they conflict with the rules that were applied during the update",
                ("number", deployment.number),
                level="warn",
            )
            return

        timestamp = max(current.timestamp + 1, self._desired.new_timestamp())
        self._table.write(replace(restored, timestamp=timestamp))

    # --- commands to the hosts -------------------------------------------------------------

    def _poll_of(self, deployment: Deployment, step: HostStep, driving: _Driving) -> _Poll | None:
        """Return the exchange about the action that a step implies now, or None if it has none."""
        action = action_for(deployment, step)
        if action is None:
            return None

        # A host has only one step that is not closed.
        poll = driving.polls.get(step.host)
        if poll is None or (poll.number, poll.action) != (deployment.number, action):
            earlier = poll or _Poll(0, action)
            poll = _Poll(deployment.number, action, silent_s=earlier.silent_s, error=earlier.error)
            driving.polls[step.host] = poll
        return poll

    def _send_commands(
        self, progress: DeploymentRecords, driving: _Driving, *, is_settled: bool
    ) -> None:
        """Send a command to the hosts that are busy, and to a few of the others."""
        deployment = progress.deployment
        if not self._table.is_committed(deployment.key):
            return

        busy = []
        routine = []
        room = CALLS_MAX
        for host, step in progress.steps.items():
            poll = self._poll_of(deployment, step, driving)
            if poll is None or not self._table.is_committed(step.key):
                continue
            if poll.is_pending:
                room -= 1
            elif not self._is_callable(host, poll):
                continue
            elif poll.report is None or _is_busy(step, poll.report):
                busy.append((step, poll))
            else:
                routine.append((step, poll))

        busy.sort(key=lambda each: each[1].sent_s)
        routine.sort(key=lambda each: each[1].sent_s)
        for step, poll in [*busy, *routine[:ROUTINE_CALLS_MAX]][: max(0, room)]:
            poll.is_pending = True
            poll.sent_s = self._clock.now
            command = self._command(deployment, step, poll.action, is_settled=is_settled)
            self._calls.call(
                self._addresses[step.host],
                "deploy",
                "",
                command.encode(),
                partial(self._handle_response, poll),
                self._leadership.vote,
            )

    def _is_callable(self, host: str, poll: _Poll) -> bool:
        address = self._addresses.get(host)
        if address is None or self._hosts.get(host).is_gone:
            return False
        if address.state is not AddressState.RUNNING:
            self._note_silence(poll, f"it is {address.state.name}")
            return False
        return True

    def _command(
        self, deployment: Deployment, step: HostStep, action: StepAction, *, is_settled: bool
    ) -> StepCommand:
        groups = _first_names(change.group for change in step.changes)
        settled = None
        if is_settled:
            loaded = self._programs.loaded_digests(step.host)
            settled = tuple(loaded.get(group, "") for group in groups)

        replaced = self._table.get(("deployment", str(deployment.replaces), ""))
        return StepCommand(
            deployment.timestamp,
            action,
            files=step.files,
            groups=groups,
            were_failing=_first_names(step.were_failing),
            healthy_time_s=deployment.healthy_time_s,
            reverts=deployment.reverts,
            replaces=replaced.timestamp if isinstance(replaced, Deployment) else 0,
            settled=settled,
            rotated=_first_names([each.group for each in deployment.rotations]),
        )

    def _handle_response(self, poll: _Poll, response: CallResult) -> None:
        poll.is_pending = False
        if response.fault:
            self._note_silence(poll, "its supervisord does not execute commands")
            return

        try:
            poll.report = StepReport.decode(response.result)
        except ValueError:
            self._note_silence(poll, "its response is invalid")
        else:
            poll.silent_s = None

    def _note_silence(self, poll: _Poll, error: str) -> None:
        poll.report = None
        poll.error = error[:100]
        if poll.silent_s is None:
            poll.silent_s = self._clock.now


def _conflict_text(running: Deployment) -> str:
    """Return the error message for a command whose files differ from those being deployed."""
    by = f" by {running.operator}" if running.operator else ""
    return (
        f"nothing was updated, because update {running.number} is running with other files. It "
        f"was begun{by} on {running.issued_at}. Hint: wait for its end, or revert it with "
        "'supvisors cluster update --cancel'"
    )


def _numbered(step: HostStep, number: int) -> HostStep:
    if step.changes:
        return replace(step, number=number)
    return replace(step, number=number, state=StepState.UNCHANGED, is_closed=True)


def _states(progress: DeploymentRecords) -> list[object]:
    """Return the states whose change counts as progress, and so restarts the timeout."""
    return [progress.deployment.state, *(step.state for step in progress.steps.values())]


def _is_busy(step: HostStep, report: StepReport) -> bool:
    """Return whether the deployment is waiting for this host."""
    waited_for = (*machine.UNDER_TEST, StepState.REVERTING)
    return step.state in waited_for or report.state in waited_for


def _first_names(names: Iterable[str]) -> tuple[str, ...]:
    """Return as many of the names as fit in a command."""
    first = []
    length = 0
    for name in names:
        length += len(name) + 4
        if length > _NAMES_LENGTH_MAX:
            break
        first.append(name)
    return tuple(first)


def _changed_options(step: HostStep) -> list[tuple[str, str, str]]:
    """Return each group whose options a host changes, with their old and their new digest."""
    parts = ((each.group, options_part(each.old), options_part(each.new)) for each in step.changes)
    return [(group, old, new) for group, old, new in parts if old != new]


def _new_digests(step: HostStep) -> dict[str, str]:
    """Return, by group, the part of its digest that shows that a host has loaded the release."""
    return {each.group: changed_part(each.old, each.new) for each in step.changes}
