"""Validates an operator's request as a whole, and translates it into desired state."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from supvisors.core import rejections
from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.control_loop.loop import ControlLoop
from supvisors.core.control_loop.slots import Slots
from supvisors.core.explain import texts
from supvisors.core.explain.pauses import release_hint
from supvisors.core.protocol.messages import Request
from supvisors.core.protocol.records import (
    APPLICATION_STARTS,
    NO_CAUSE,
    Cause,
    CauseKind,
    DesiredState,
    Key,
    is_pattern_scope,
    pattern_scope,
    slot_key,
)
from supvisors.core.reconciler.apart import Occupancy
from supvisors.core.reconciler.homes import Homes
from supvisors.core.reconciler.model import (
    IN_PROGRESS,
    MOVABLE_WHILE_DOWN,
    Application,
    Reason,
    Slot,
    SlotOutcome,
    State,
)
from supvisors.core.reconciler.moves import may_recover_by_move
from supvisors.core.reconciler.pauses import held_host
from supvisors.core.reconciler.placement import (
    LOADING_MAX,
    Obstacle,
    host_for,
    local_host,
    obstacle,
    strategy_of,
)
from supvisors.core.reconciler.requires import Standing, entries_of
from supvisors.core.reconciler.runs import is_moved_away
from supvisors.core.shared import Shared
from supvisors.core.state.address import ISOLATED_STATES
from supvisors.core.state.process import Process
from supvisors.domain.model import AddressState, ExtraArgs, StartingStrategy, application_of
from supvisors.domain.patterns import OWN_GROUPS, PatternError, compile_pattern
from supvisors.domain.runs import Phase

#: The requests that any director carries out by itself, even without a master.
MASTERLESS: Final = frozenset({"stop_process", "enable", "disable", "undrain"})

#: The requests that are rejected if their programs have no host. The start of an application is
#: not among them, because it stops nothing, and continues as soon as a host fits.
_PLACING: Final = frozenset(
    {
        CauseKind.START,
        CauseKind.RESTART,
        CauseKind.ROLLING_RESTART,
        CauseKind.RESTART_APPLICATION,
        CauseKind.MOVE,
    }
)

_Records = Iterator[DesiredState]


class RequestRejectedError(Exception):
    """An operator's request was rejected, and nothing was changed.

    Attributes:
        fault: the name of one of Supervisor's `Faults`.
    """

    def __init__(self, fault: str, text: str) -> None:
        super().__init__(text)
        self.fault = fault


class MasterNotReadyError(RequestRejectedError):
    """A request was rejected because the master is still taking over, so it can be repeated."""

    def __init__(self, why: str = "the master is taking over") -> None:
        super().__init__("FAILED", f"{why}. Hint: try again")


def cause_of(request: Request, timestamp: int) -> Cause:
    """Build the `Cause` record that attributes starts and stops to an operator's request."""
    if request.action in ("restart", "shutdown"):
        return Cause(timestamp, CauseKind.CLUSTER_END, request.by, request.operator, request.action)

    kind = CauseKind.MOVE if request.action == "keep" else CauseKind(request.action)
    names = request.names
    is_host = kind in (CauseKind.DRAIN, CauseKind.UNDRAIN)
    return Cause(
        timestamp,
        kind,
        request.by,
        request.operator,
        subject=", ".join([*names[:3], f"and {len(names) - 3} more"] if len(names) > 4 else names),
        address=names[0] if is_host else request.address,
        strategy=request.strategy,
        at_a_time=max(1, request.at_a_time) if kind is CauseKind.ROLLING_RESTART else 0,
        console=request.console,
        count=request.count,
        healthy_s=request.healthy_s,
        is_from_supervisorctl=request.is_from_supervisorctl,
        reason=request.reason,
    )


class Requests:
    """Validates operators' requests, and translates them into desired state records."""

    def __init__(
        self, shared: Shared, desired: DesiredStates, slots: Slots, control_loop: ControlLoop
    ) -> None:
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._desired = desired
        self._slots = slots
        self._control_loop = control_loop

        self._by_action: dict[str, Callable[[Request, Cause], _Records]] = {
            "start_application": self._start_application,
            "stop_application": self._stop_application,
            "restart_application": self._restart_application,
            "restart_sequence": self._start_all,
            "stop_all_applications": self._stop_all,
            "start_process": self._start,
            "stop_process": self._stop,
            "restart_process": self._restart,
            "rolling_restart": self._restart,
            "move": self._move,
            "keep": self._keep,
            "scale": self._scale,
            "pause": self._pause,
            "resume": self._resume,
            "enable": lambda r, cause: (DesiredState(name, enable=cause) for name in r.names),
            "disable": lambda r, cause: (DesiredState(name, disable=cause) for name in r.names),
            "drain": lambda r, cause: (DesiredState("", name, stop=cause) for name in r.names),
            "undrain": lambda r, cause: (DesiredState("", name, start=cause) for name in r.names),
        }

    def translate(self, request: Request, timestamp: int) -> list[DesiredState]:
        """Validate an operator's request, and return the desired state records that it writes.

        A restart of one host's duplicate processes writes none: the caller sends it to that host.

        Raises:
            RequestRejectedError: the request cannot be carried out, or there is nothing to do.
        """
        if request.action == "start_any_process":
            return self._start_any(request, timestamp)

        cause = cause_of(request, timestamp)
        if cause.address and self._addresses.get(cause.address) is None:
            text = (
                f"the cluster has no host named '{cause.address}'. Hint: run 'supvisors status' "
                "to list the hosts"
            )
            raise RequestRejectedError("BAD_NAME", text)

        if request.argument and not request.keeps_arguments:
            for name in request.names:
                if refused := rejections.extra_arguments(name, self._desired.allowed(name)):
                    raise RequestRejectedError("FAILED", refused)

        records = list(self._by_action[request.action](request, cause))
        if cause.address and (arriving := [each.name for each in records if each.move.timestamp]):
            if request.action != "keep":  # that copy runs already
                self._check_not_held(arriving, cause.address)
            self._check_fit_together(arriving, cause.address)
        self._check_placement(records, cause)

        # In `start --all`, a blocked program must not keep the other applications from starting.
        # Ansible starts the programs of a group one by one, in alphabetical order.
        may_wait = cause.kind is CauseKind.START_ALL or cause.is_from_supervisorctl
        if self._control_loop.requirements.index.dependents and not may_wait:
            self._check_requirements(records, timestamp)
        return records

    # --- applications ----------------------------------------------------------------------

    def _start_application(self, request: Request, cause: Cause) -> _Records:
        (name,) = request.names
        outcomes = self._sequenced(name)
        if _is_running(outcomes) and not any(job.is_stopped for job in self._enabled_jobs(name)):
            raise RequestRejectedError("ALREADY_STARTED", f"{name} is already running")
        if not any(outcome.slot.active_run for outcome in outcomes):
            yield from _repeat_init_jobs([outcome.slot for outcome in outcomes], cause)
        yield from _forget_arguments(outcomes, cause)
        yield DesiredState(name, start=cause)

    def _stop_application(self, request: Request, cause: Cause) -> _Records:
        yield DesiredState(request.names[0], stop=cause)

    def _restart_application(self, request: Request, cause: Cause) -> _Records:
        (name,) = request.names
        for outcome in self._sequenced(name):
            slot = outcome.slot
            is_needed = slot.rule.required and not slot.desired.is_surplus
            if is_needed and slot.desired.is_disabled and not slot.live_runs:
                text = f"{rejections.disabled(slot.namespec)}; nothing of {name} was stopped"
                raise RequestRejectedError("FAILED", text)
        for process in self._processes.members(name):
            if process.rule.single and process.awake and not process.rule.schedule:
                self._check_fits(self._control_loop.slot(slot_key(process.namespec)))
            yield from self._keep_stopped_replicas(process, cause)
        yield from _forget_arguments(self._sequenced(name), cause)
        yield DesiredState(name, start=cause, restart=cause)

    def _start_all(self, request: Request, cause: Cause) -> _Records:
        """Start the sequenced applications. Unlike `start`, accept one with nothing to start.

        The records are in sequence, so that a peer that has received only some of them also keeps
        the order if it becomes the master.
        """
        rules = {name: self._slots.application_rule(name) for name in self._managed_applications()}
        for name in sorted(rules, key=lambda each: rules[each].start_sequence):
            if rules[name].start_sequence <= 0:
                continue
            outcomes = self._control_loop.of_application(name)
            sequenced = [each for each in outcomes if each.slot.rule.start_sequence > 0]
            is_enabled = not all(each.slot.desired.is_disabled for each in sequenced)
            if is_enabled and not _is_running(sequenced):
                yield from self._start_application(replace(request, names=(name,)), cause)
            else:
                yield DesiredState(name, start=cause)
        for pattern in self._processes.rules.patterns:
            yield DesiredState(pattern_scope(pattern), start=cause)

    def _stop_all(self, request: Request, cause: Cause) -> _Records:
        """Stop the managed applications. The records are in sequence, as in `_start_all`."""
        stop_order = self._control_loop.requirements.index.stop_order
        for name in sorted(self._managed_applications(), key=stop_order, reverse=True):
            yield DesiredState(name, stop=cause)
        for pattern in self._processes.rules.patterns:
            yield DesiredState(pattern_scope(pattern), stop=cause)

    def _managed_applications(self) -> list[str]:
        """Return the managed applications, including those that no host has reported yet."""
        names = {*self._control_loop.applications, *self._processes.rules.applications}
        stopped = (each.name for each in self._desired if each.is_stopped and not each.address)
        names.update(name for name in stopped if ":" not in name and not is_pattern_scope(name))
        return sorted(filter(self._slots.is_managed, names))

    def _sequenced(self, name: str) -> list[SlotOutcome]:
        """Return the current results for an application's programs that have a start sequence.

        The request is rejected if none of them is enabled, and no scheduled job either.
        """
        outcomes = self._control_loop.of_application(name)
        sequenced = [outcome for outcome in outcomes if outcome.slot.rule.start_sequence > 0]
        if all(o.slot.desired.is_disabled for o in sequenced) and not self._enabled_jobs(name):
            text = (
                f"{name} has no process that can be started: each one is disabled or has no "
                "start_sequence above 0 in the rules; see 'supvisors rules show' and "
                "'supvisors why'"
            )
            raise RequestRejectedError("FAILED", text)
        return sequenced

    def _enabled_jobs(self, name: str) -> list[DesiredState]:
        slots = (outcome.slot for outcome in self._control_loop.of_application(name))
        return [s.desired for s in slots if s.rule.schedule and not s.desired.is_disabled]

    # --- processes -------------------------------------------------------------------------

    def _start(self, request: Request, cause: Cause) -> _Records:
        processes = self._enabled(request)
        missing = [process for process in processes if not self._runs(process, request.address)]

        if request.address:
            for process in processes:
                self._check_not_elsewhere(process, request.address)
        if not missing:
            text = f"{', '.join(request.names)} is already running"
            raise RequestRejectedError("ALREADY_STARTED", text)

        yield from self._start_surplus(request, cause)
        for process in missing:
            slots = self._targets(process, request.address, cause)
            self._check_starts_at_caller(request, slots, cause)
            yield from _repeat_init_jobs(slots, cause)
            yield self._arguments(process, request, cause)
            yield from self._in_scope(process, slots, cause, start=cause)

    def _start_surplus(self, request: Request, cause: Cause) -> _Records:
        """Record a group's start for its surplus processes, so that a higher count starts them."""
        for name in request.names:
            if self._desired.of_slot(name).is_surplus:
                replica = self._processes.replica_at(name, request.address)
                yield DesiredState(name, replica, start=cause)

    def _scale(self, request: Request, cause: Cause) -> _Records:
        maximum = len(self._slots.processes_of(cause.subject))
        if request.count > maximum:
            text = rejections.bad_count(cause.subject, request.count, maximum)
            raise RequestRejectedError("BAD_ARGUMENTS", text)
        return self._slots.scaled(cause)

    def _start_any(self, request: Request, timestamp: int) -> list[DesiredState]:
        """Return the records that start the first matching process that is down and can start."""
        problem = ""
        for process in filter(self._is_down, self._matching(request.pattern)):
            start = replace(request, action="start_process", names=(process.namespec,))
            try:
                return self.translate(start, timestamp)
            except RequestRejectedError as error:
                problem = problem or str(error)
        cause = problem or "each one is running or starting. Hint: check 'supvisors status'"
        text = f"no process that matches '{request.pattern}' can be started: {cause}"
        raise RequestRejectedError("FAILED", text)

    def _matching(self, text: str) -> list[Process]:
        """Return the processes that a pattern matches, in namespec order; there is at least one."""
        try:
            pattern = compile_pattern(text)
        except PatternError as error:
            raise RequestRejectedError(
                "BAD_ARGUMENTS", rejections.bad_pattern(text, error)
            ) from None

        processes = (each for each in self._processes if each.group not in OWN_GROUPS)
        found = [each for each in processes if pattern.matches(each.namespec)]
        if not found:
            problem = (
                f"no process matches '{text}'. Hint: the pattern is a regular expression for "
                "'group:name'; run 'supvisors status' to list the processes"
            )
            raise RequestRejectedError("FAILED", problem)
        return sorted(found, key=lambda each: each.namespec)

    def _is_down(self, process: Process) -> bool:
        """Return whether a process is neither alive on any host nor about to start."""
        outcomes = self._control_loop.of_program(process.namespec).values()
        is_due = any(each.slot.live_runs or each.status.state in IN_PROGRESS for each in outcomes)
        return not process.alive and not is_due

    def _restart(self, request: Request, cause: Cause) -> _Records:
        processes = self._enabled(request)
        if cause.at_a_time:
            processes = [process for process in processes if process.alive]
        if not processes:
            text = f"none of {', '.join(request.names)} is running"
            raise RequestRejectedError("NOT_RUNNING", text)

        if request.address and any(process.in_conflict for process in processes):
            self._check_duplicates(request)
            return

        if not cause.at_a_time:
            yield from self._start_surplus(request, cause)

        for process in processes:
            if cause.at_a_time:
                self._check_not_restarting(process)
            if request.address:
                self._check_not_elsewhere(process, request.address)

            slots = self._targets(process, request.address, cause)
            self._check_starts_at_caller(request, slots, cause)
            if request.argument:
                yield self._arguments(process, request, cause)

            start = NO_CAUSE if cause.at_a_time and process.managed else cause
            if start is cause and not request.address:
                yield from self._keep_stopped_replicas(process, cause)
            yield from self._in_scope(process, slots, cause, start=start, restart=cause)

    def _stop(self, request: Request, cause: Cause) -> _Records:
        host = request.address
        for process in map(self._find, request.names):
            name = process.namespec
            if not process.managed:
                # Nothing holds it down, but a start that is on its way is called off.
                for replica, outcome in self._control_loop.of_program(name).items():
                    if host in ("", replica) and outcome.status.state is not State.STOPPED:
                        yield DesiredState(name, replica, stop=cause)
                if any(self._desired.arguments(name, each.name) for each in process.alive):
                    yield DesiredState(name, host, arguments=cause)
            elif not process.rule.single:
                replicas = [host] if host else self._reachable_replicas()
                yield from (DesiredState(name, replica, stop=cause) for replica in replicas)
            elif not self.is_direct_stop(process, host):
                if host:
                    self._check_runs_on(process, host)
                yield DesiredState(name, stop=cause)

        yield from self._stop_unreported(request, cause)

    def _stop_unreported(self, request: Request, cause: Cause) -> _Records:
        """Extend a stop of whole applications to the programs that this agent does not know.

        An example is a worker whose only host has been off since this agent started.
        """
        if request.is_for_all:
            yield from self._stop_all(request, cause)

        # On an isolated host, the stop must leave out the replicas that it cannot reach.
        elif request.is_for_application and self._reachable_replicas() == [""]:
            for name in sorted({self._find(each).group for each in request.names}):
                yield DesiredState(name, stop=cause)

    def is_direct_stop(self, process: Process, host: str) -> bool:
        """Return whether a stop goes straight to the hosts, without being stored.

        This applies to a program that has no rules, and to one duplicate of a single-instance
        program.
        """
        if not process.managed:
            return True
        is_there = any(each.name == host for each in process.alive)
        return process.rule.single and is_there and any(a.name != host for a in process.awake)

    def _pause(self, request: Request, cause: Cause) -> _Records:
        # The rules also name the applications whose hosts are all down.
        known = {*self._control_loop.applications, *self._processes.rules.applications}
        for name in request.names or sorted(filter(self._slots.is_managed, known)):
            # A repeated command keeps the reason, unless it has one of its own.
            before = self._desired.get(name)
            reason = cause.reason or (before.pause.reason if before.is_paused else "")
            yield DesiredState(name, pause=replace(cause, subject=name, reason=reason))

    def _resume(self, request: Request, cause: Cause) -> _Records:
        host = cause.address
        if host and not self._slots.cluster(may_act=False).host(host).is_gone:
            text = (
                f"nothing was resumed, because {host} still responds, or did so a few seconds ago. "
                "Hint: resume without the confirmation, or try again if it has only just gone off"
            )
            raise RequestRejectedError("FAILED", text)

        # An application that is already resumed may be waiting for the confirmation.
        ever_paused = [each.name for each in self._desired if each.pause.timestamp]
        for name in request.names or dict.fromkeys([*ever_paused, *self._awaiting_permit_of(host)]):
            yield DesiredState(name, resume=replace(cause, subject=name))

    def _awaiting_permit_of(self, host: str) -> Iterator[str]:
        """Yield the applications that wait because a lost host may still have a permit."""
        for name in self._control_loop.applications:
            for each in self._control_loop.of_application(name):
                run = each.slot.run
                is_waiting = (
                    each.slot.awaits_confirmation or each.own_status.reason is Reason.FENCING
                )
                if is_waiting and run is not None and run.address == host:
                    yield name

    def _check_not_held(self, namespecs: Sequence[str], host: str) -> None:
        """Reject a move or a start on a host if a pause holds the program on another one."""
        for name in namespecs:
            slot = self._control_loop.slot(slot_key(name))
            held = held_host(self._control_loop.application(application_of(name), ()), slot)
            if held not in ("", host):
                text = f"{name} cannot run on {host}, because a pause keeps it on {held}"
                raise RequestRejectedError("FAILED", f"{text}. Hint: {release_hint(slot)}")

    def _move(self, request: Request, cause: Cause) -> _Records:
        left_out = self._left_out_at(request.names, cause.address)
        for process in map(self._find, request.names):
            name = process.namespec
            if name in left_out:
                continue

            if not (process.managed and process.rule.single):
                why = "each host runs its own copy" if process.managed else "it has no rule"
                text = (
                    f"{name} cannot be moved, because {why}. Hint: run 'supvisors stop {name} "
                    f"--host HOST' and 'supvisors start {name} --host HOST'"
                )
                raise RequestRejectedError("FAILED", text)

            if process.rule.wait_exit or process.rule.schedule:
                kind = "scheduled" if process.rule.schedule else "wait_exit"
                text = (
                    f"{name} cannot be moved, because it is a {kind} job. Hint: when it has "
                    f"ended, run 'supvisors start {name} --host {cause.address}'"
                )
                raise RequestRejectedError("FAILED", text)

            outcome = self._control_loop.get(slot_key(name))
            is_coming_back = outcome is not None and outcome.status.reason in MOVABLE_WHILE_DOWN
            if not process.awake and not is_coming_back:
                text = (
                    f"{name} is not running, so there is nothing to move. Hint: run 'supvisors "
                    f"start {name} --host {cause.address}'"
                )
                raise RequestRejectedError("NOT_RUNNING", text)

            is_there = cause.address in self._active_hosts(process)
            if not is_there:
                self._enabled(replace(request, names=(name,)))
            self._check_host(process, cause.address, starts=not is_there)
            yield DesiredState(name, move=cause)

        # A colocated application takes its failing database along, and whatever is down because of
        # that. The command starts these afresh, so that the others need not await their back-off.
        for application in sorted({application_of(name) for name in request.names}):
            if not self._slots.application_rule(application).is_colocated:
                continue
            outcomes = list(self._control_loop.of_application(application))
            services = {each.slot.namespec for each in outcomes if each.slot.rule.is_service}
            for name in sorted((may_recover_by_move(outcomes) & services) - set(request.names)):
                yield DesiredState(name, move=cause)

    def _left_out_at(self, names: Sequence[str], host: str) -> set[str]:
        """Return those of an application's programs that a `move` need not take to a host.

        A standby may have a lower `numprocs`, or lack an optional program. As in a failover, a
        colocated application then does without these, and under `spread` they stay where they are.
        """
        name = application_of(names[0])
        application = self._control_loop.application(name, ())
        slots = [outcome.slot for outcome in self._control_loop.of_application(name)]

        if application.rule.is_colocated:
            cluster = self._slots.cluster(may_act=False)
            homes = Homes(cluster, application, slots)
            missing = (each for each in homes.confined_to(homes.place_of(host)) if each.is_omitted)
        else:
            missing = (e for e in slots if e.rule.has_failover and host not in e.candidates)

        left_out = {slot.namespec for slot in missing if not slot.replica}
        return set() if left_out.issuperset(names) else left_out

    def _keep(self, request: Request, cause: Cause) -> _Records:
        """Keep the copies on the request's host. Without one, spread them over their hosts."""
        cluster = self._slots.cluster(may_act=False)
        outcomes = self._control_loop.of_application(application_of(request.names[0]))
        settled = [each.slot for each in outcomes if len(each.slot.live_runs) == 1]
        occupancy = Occupancy(cluster, settled)
        kept = Counter(slot.live_runs[0].address for slot in settled)

        processes = map(self._find, request.names)
        for process in sorted(processes, key=lambda each: (not each.rule.apart, len(each.awake))):
            name = process.namespec
            if not process.in_conflict:
                raise RequestRejectedError("FAILED", rejections.not_in_conflict(name))

            hosts = self._active_hosts(process)
            slot = occupancy.apply(self._control_loop.slot(slot_key(name)))
            allowed = (each for each in hosts if each in slot.candidates)
            harmless = (None, Obstacle.OVERLOADED)  # the loading still includes the duplicates
            fitting = [each for each in allowed if obstacle(cluster, slot, each) in harmless]
            host = cause.address or min(fitting or hosts, key=kept.__getitem__, default="")

            if host not in hosts:
                text = (
                    f"{name} has no copy to keep on {cause.address}. Hint: choose one of "
                    f"{', '.join(hosts)}"
                )
                raise RequestRejectedError("NOT_RUNNING", text)

            self._check_host(process, host, starts=False)
            if partner := slot.partner_on(cluster.node(host)):
                text = (
                    f"{name} cannot be kept on {host}, because it must stay apart from {partner}. "
                    "Hint: keep each of them on another machine, or stop one"
                )
                raise RequestRejectedError("FAILED", text)

            occupancy.add(slot, host)
            kept[host] += 1
            yield DesiredState(name, move=replace(cause, address=host))

    # --- scopes ----------------------------------------------------------------------------

    def _targets(self, process: Process, host: str, cause: Cause) -> list[Slot]:
        """Return the program or replicas to start or restart, after checking that a host fits."""
        name = process.namespec
        anywhere = self._control_loop.slot(slot_key(name))

        if host:
            self._check_host(process, host, starts=True)
            return [self._slots.slot(self._slots.key_at(name, host))]

        if process.managed and process.rule.single:
            self._check_fits(anywhere)
            return [anywhere]

        hosts = [address.name for address in process.alive]
        if not hosts:
            self._check_fits(anywhere)

        if process.managed:
            return [outcome.slot for outcome in self._control_loop.of_program(name).values()]

        # An unmanaged program that runs nowhere starts on one host, which is chosen now.
        if not hosts:
            application = self._control_loop.application(application_of(name), ())
            self._check_local_host(application, anywhere, cause)
            chosen = host_for(self._slots.cluster(may_act=False), application, anywhere, cause)
            if chosen is None:
                text = f"{name}: no host that can run it is ready at the moment. Hint: try again"
                raise RequestRejectedError("FAILED", text)
            hosts = [chosen]
        return [self._slots.slot(slot_key(name, each)) for each in hosts]

    def _in_scope(
        self,
        process: Process,
        slots: Sequence[Slot],
        cause: Cause,
        *,
        start: Cause,
        restart: Cause = NO_CAUSE,
    ) -> _Records:
        name = process.namespec
        if process.managed and (process.rule.single or not cause.address):
            move = cause if cause.address else NO_CAUSE
            yield DesiredState(name, start=start, restart=restart, move=move)
        else:
            yield from (DesiredState(name, s.replica, start=start, restart=restart) for s in slots)

    def _arguments(self, process: Process, request: Request, cause: Cause) -> DesiredState:
        """Return the desired state record that stores a request's extra command-line arguments."""
        _, name, replica = self._slots.key_at(process.namespec, request.address)
        return DesiredState(name, replica, arguments=replace(cause, arguments=request.argument))

    def _keep_stopped_replicas(self, process: Process, cause: Cause) -> _Records:
        """Yield stop records so that restarting a program does not start its stopped replicas."""
        desired = self._desired.of_slot(process.namespec)
        is_spare = desired.is_surplus and not desired.is_stopped
        if process.rule.single or not (process.awake or is_spare):
            return
        for replica, outcome in self._control_loop.of_program(process.namespec).items():
            status = outcome.own_status
            if status.state is State.STOPPED_BY_OPERATOR or outcome.slot.desired.is_stopped:
                stop = outcome.slot.desired.stop if desired.is_surplus else status.cause
                stop = replace(stop, timestamp=cause.timestamp + 1)
                yield DesiredState(process.namespec, replica, stop=stop)

    def _reachable_replicas(self) -> list[str]:
        """Return the hosts to which the stop of a replicated program applies.

        The result is [''], which stands for all hosts, unless hosts are isolated and at most half
        of the cluster is RUNNING. In that case it lists the RUNNING hosts.
        """
        near = self._addresses.of(self._addresses.in_state(AddressState.RUNNING))
        is_fenced = self._addresses.in_state(*ISOLATED_STATES) & self._addresses.all
        is_cut_off = is_fenced and 2 * len(near) <= len(self._addresses)
        return [address.name for address in near] if is_cut_off else [""]

    # --- checks ----------------------------------------------------------------------------

    def _find(self, name: str) -> Process:
        process = self._processes.find(name)
        if process is None:
            text = f"no host has a process named '{name}'. Hint: check 'supvisors status'"
            raise RequestRejectedError("BAD_NAME", text)
        return process

    def _enabled(self, request: Request) -> list[Process]:
        processes = map(self._find, request.names)
        enabled = [p for p in processes if not self._desired.get(p.namespec).is_disabled]
        if not enabled:
            raise RequestRejectedError("FAILED", rejections.disabled(request.names[0]))
        if counted := [p for p in enabled if not self._desired.of_slot(p.namespec).is_surplus]:
            return counted
        name = enabled[0].namespec
        scale = self._desired.get(name).scale
        raise RequestRejectedError("FAILED", rejections.surplus(name, scale.subject, scale.count))

    def _runs(self, process: Process, host: str) -> bool:
        """Return whether a process is already running or starting, so that a start is pointless."""
        if not process.managed:
            return any(host in ("", address.name) for address in process.awake)
        outcomes = self._control_loop.of_program(process.namespec)
        outcome = outcomes.get("" if process.rule.single else host)
        return (
            outcome is not None
            and outcome.slot.active_run is not None
            and outcome.status.state is not State.STOPPING
            and outcome.status.reason is not Reason.RETRYING
        )

    def _active_hosts(self, process: Process) -> list[str]:
        """Return the hosts on which a single-instance program runs or is starting."""
        outcome = self._control_loop.of_program(process.namespec).get("")
        runs = outcome.slot.live_runs if outcome is not None else ()
        return sorted(run.address for run in runs if run.is_active)

    def _check_not_elsewhere(self, process: Process, host: str) -> None:
        """Reject a start or restart on a host that would take a program away from another one."""
        hosts = self._active_hosts(process)
        if hosts and host not in hosts:
            self._check_host(process, host, starts=True)  # or the hint would fail too
            name = process.namespec
            text = (
                f"{name} runs on {', '.join(hosts)}, not on {host}, and its rule allows only one "
                f"copy. Hint: run 'supvisors move {name} {host}' to move it"
            )
            raise RequestRejectedError("FAILED", text)

    def _check_not_restarting(self, process: Process) -> None:
        """Reject a rolling restart of a program that an ordinary restart has yet to stop.

        A program stores only its latest restart, so the ordinary one would lose its stop sequence,
        and would remain unfinished if the rolling one failed.
        """
        for outcome in self._control_loop.of_program(process.namespec).values():
            restart = outcome.slot.desired.restart
            if outcome.status.state is State.STOPPING and outcome.status.cause == restart:
                text = (
                    f"{process.namespec} is already being restarted: {texts.describe(restart)}"
                    ". Hint: follow that restart with 'supvisors status --plans', then try again"
                )
                raise RequestRejectedError("FAILED", text)

    def _check_duplicates(self, request: Request) -> None:
        """Reject the restart of duplicate processes on one host, unless all can restart there."""
        for process in map(self._find, request.names):
            if not process.in_conflict:
                text = (
                    "some of these processes are in conflict and others are not, so they cannot be "
                    "restarted together. Hint: restart them one by one"
                )
                raise RequestRejectedError("FAILED", text)
            self._enabled(replace(request, names=(process.namespec,)))
            self._check_runs_on(process, request.address)
            self._check_host(process, request.address, starts=True)

    def _check_runs_on(self, process: Process, host: str) -> None:
        hosts = [address.name for address in process.alive]
        if host not in hosts:
            where = f"it runs on {', '.join(hosts)}" if hosts else "it runs on no host"
            text = f"{process.namespec} is not running on {host}; {where}"
            raise RequestRejectedError("NOT_RUNNING", text)

    def _check_fits(self, slot: Slot) -> None:
        """Reject the start of a program that no host can run."""
        cluster = self._slots.cluster(may_act=False)
        obstacles = (obstacle(cluster, slot, each) for each in slot.candidates)
        if slot.desired.is_disabled or any(each in (None, Obstacle.LATE) for each in obstacles):
            return
        raise RequestRejectedError("FAILED", f"{slot.namespec}: {texts.no_host(cluster, slot)}")

    def _check_placement(self, records: Sequence[DesiredState], cause: Cause) -> None:
        """Reject a start, restart or move that LOCAL or the home of an application rules out."""
        if cause.kind not in _PLACING:
            return

        named: dict[str, set[str]] = {}
        for record in records:
            if record.generation and self._slots.is_managed(application_of(record.name)):
                named.setdefault(application_of(record.name), set()).add(record.name)

        cluster = self._slots.cluster(may_act=False)
        for name, scopes in named.items():
            application = self._control_loop.application(name, ())
            is_local = strategy_of(cluster, application, cause) is StartingStrategy.LOCAL
            if not is_local and not application.rule.is_colocated:
                continue

            keys = sorted(each.slot.key for each in self._control_loop.of_application(name))
            application = self._control_loop.application(name, keys, records)
            slots = [slot for slot in application.slots if _is_placed_by(slot, scopes, cause)]
            _check_apart(s for s in slots if local_host(cluster, application, s, cause))

            if slots and application.rule.is_colocated:
                names = {slot.namespec for slot in slots}
                unit = [s for s in application.slots if s.namespec in names or not s.rule.schedule]
                if cause.kind is CauseKind.MOVE:
                    left_out = self._left_out_at(sorted(names), cause.address)
                    unit = [slot for slot in unit if slot.namespec not in left_out]
                slots = Homes(cluster, application, unit).for_request(names, cause)

            for slot in slots:
                self._check_local_host(application, slot, cause)
                self._check_home(slot, cause.address)

    def _check_local_host(self, application: Application, slot: Slot, cause: Cause) -> None:
        """Reject a start with the strategy LOCAL if the operator's host cannot run the program."""
        cluster = self._slots.cluster(may_act=False)
        host = "" if cause.address else local_host(cluster, application, slot, cause)
        if host and texts.why_not(cluster, slot, host):
            text = f"{slot.namespec}: {texts.no_local_host(cluster, slot, host, cause)}"
            usual = "give the command on another host, or choose another strategy"
            raise RequestRejectedError("FAILED", f"{text}. Hint: {release_hint(slot) or usual}")

    def _check_starts_at_caller(
        self, request: Request, slots: Sequence[Slot], cause: Cause
    ) -> None:
        """Reject a start that may take place on another host than the one with its arguments."""
        if not request.keeps_arguments:
            return

        for slot in slots:
            application = self._control_loop.application(application_of(slot.namespec), ())
            host = local_host(self._slots.cluster(may_act=False), application, slot, cause)
            is_only_candidate = slot.candidates == (cause.issued_at,)
            if cause.issued_at not in (host, cause.address) and not is_only_candidate:
                text = rejections.extra_arguments(slot.namespec, ExtraArgs.LOCAL)
                raise RequestRejectedError("FAILED", text)

    def _check_home(self, slot: Slot, host: str) -> None:
        """Reject a start that cannot take place in the home of a colocated application."""
        cluster = self._slots.cluster(may_act=False)
        if slot.home is None or not host:
            self._check_fits(slot)
        elif host not in slot.home:
            why = texts.why_not(cluster, slot, host)
            text = (
                f"{slot.namespec} cannot run on {host}, because that host {why}. Hint: a colocated "
                "application moves only as a whole, so name all its running processes, or run "
                f"'supvisors restart {application_of(slot.namespec)} --strategy LOCAL' on {host}"
            )
            raise RequestRejectedError("FAILED", text)

    def _check_host(self, process: Process, host: str, *, starts: bool) -> None:
        """Reject a named host that is drained or unavailable or, for a start, unsuitable."""
        name = process.namespec
        cluster = self._slots.cluster(may_act=False)
        if cluster.host(host).drain is not None:
            text = f"{name}: {host} is drained. Hint: run 'supvisors undrain {host}' first"
            raise RequestRejectedError("FAILED", text)
        if not starts and cluster.host(host).accepts_starts:
            return
        slot = self._control_loop.slot(self._slots.key_at(name, host))
        if why := texts.why_not(cluster, slot, host):
            text = (
                f"{name} cannot run on {host}, because that host {why}. Hint: run 'supvisors why "
                f"{name}' to see where it can run"
            )
            raise RequestRejectedError("FAILED", text)

    def _check_requirements(self, records: Sequence[DesiredState], timestamp: int) -> None:
        """Reject a start if an entry of `requires` is down, and the request does not start it."""
        requirements = self._control_loop.requirements
        keys = {key for record in records if record.generation for key in self._keys_of(record)}
        slots = [self._slots.slot(key, records) for key in sorted(keys)]
        started = {slot.namespec: slot for slot in slots if _is_started_at(slot, timestamp)}

        # During the stop of an application, its database runs until the web server has stopped.
        # A start then cancels the database's stop, and needs no new run of it.
        provided = set(started)
        for slot in slots:
            was_stopped = self._desired.of_slot(slot.namespec, slot.replica).is_stopped
            if was_stopped and slot.active_run is not None and not slot.desired.is_unwanted:
                provided.add(slot.namespec)

        for name, slot in started.items():
            for entry in entries_of(name, slot.rule):
                if requirements.index.of(entry) is not Standing.DOWN:
                    continue
                if any(entry not in rules.requires for rules in slot.other_rules.values()):
                    continue  # it may start on a host whose release does not need the entry
                down = set(requirements.index.deciding(entry))
                if not down or not down <= provided:
                    text = rejections.unmet_requirement(name, entry, requirements.describe(entry))
                    raise RequestRejectedError("FAILED", text)

    def _keys_of(self, record: DesiredState) -> list[Key]:
        """Return the keys of the programs and replicas to which a desired state record applies."""
        if record.address:
            return [slot_key(record.name, record.address)] if record.name else []
        if ":" in record.name:
            return self._slots.keys(record.name)
        return [outcome.slot.key for outcome in self._control_loop.of_application(record.name)]

    def _check_fit_together(self, names: Sequence[str], host: str) -> None:
        """Reject programs that fit on a host one by one, but not all together."""
        new = [p for p in map(self._find, names) if host not in self._active_hosts(p)]
        _check_apart(map(self._find, names))
        needed = sum(process.rule.expected_loading for process in new)
        loading = self._slots.hosts[host].loading
        if len(new) > 1 and loading + needed > LOADING_MAX:
            text = (
                f"{host} has reserved {loading} % of its capacity, and these processes together "
                f"need {needed} % more. Hint: name fewer processes, or choose another host"
            )
            raise RequestRejectedError("FAILED", text)


def _check_apart(programs: Iterable[Slot | Process]) -> None:
    """Reject a request that sends these programs to one host, if two of them must stay apart."""
    seen: dict[tuple[str, str], str] = {}
    for each in programs:
        first = seen.setdefault((application_of(each.namespec), each.rule.apart), each.namespec)
        if each.rule.apart and first != each.namespec:
            text = (
                f"{first} and {each.namespec} cannot run on the same host, because their rules "
                "keep them apart. Hint: name only one of them"
            )
            raise RequestRejectedError("FAILED", text)


def _forget_arguments(outcomes: Sequence[SlotOutcome], cause: Cause) -> _Records:
    """Yield records that clear the extra arguments of programs stopped with `supervisorctl`."""
    for outcome in outcomes:
        slot = outcome.slot
        if outcome.status.state is State.STOPPED_BY_OPERATOR and slot.desired.arguments.timestamp:
            yield DesiredState(slot.namespec, slot.replica, arguments=cause)


def _is_started_at(slot: Slot, timestamp: int) -> bool:
    """Return whether the request with this timestamp gives a program or replica a new run."""
    desired = slot.desired
    run = slot.run
    is_only_resumed = slot.rule.schedule and desired.start.kind in APPLICATION_STARTS
    if desired.is_unwanted or desired.is_disabled or is_only_resumed:
        return False
    is_restarted = desired.restart.timestamp == timestamp
    if run is not None and run.is_active:
        is_moved = desired.move.timestamp == timestamp and is_moved_away(slot, run)
        is_kept = any(e.is_active and e.address == desired.move.address for e in slot.live_runs)
        return is_restarted or (is_moved and not is_kept)

    # The move of a program that is down starts it on the named host.
    if desired.move.timestamp == timestamp:
        return True

    is_done = slot.rule.completes_once and run is not None and run.phase is Phase.COMPLETED
    return desired.start.timestamp == timestamp and (is_restarted or not is_done)


def _is_placed_by(slot: Slot, scopes: Collection[str], cause: Cause) -> bool:
    """Return whether a request for some programs or an application needs a host for a program."""
    if slot.replica or slot.desired.is_disabled or slot.desired.is_surplus:
        return False
    if cause.kind is CauseKind.RESTART_APPLICATION:
        return bool(slot.live_runs) and not slot.rule.schedule
    # A move to a duplicate still takes the program out of its home.
    runs = [slot.run] if slot.run and cause.kind is CauseKind.MOVE else slot.live_runs
    is_there = any(run.is_active and run.address == cause.address for run in runs)
    return slot.namespec in scopes and not is_there


def _is_running(outcomes: Sequence[SlotOutcome]) -> bool:
    """Return whether an application with these sequenced programs has nothing left to start."""
    return any(each.slot.active_run for each in outcomes) and all(map(_needs_no_start, outcomes))


def _needs_no_start(outcome: SlotOutcome) -> bool:
    status = outcome.status
    if status.reason is Reason.COMPLETED:
        return outcome.slot.rule.completes_once
    is_optional = status.state is State.DISABLED and not outcome.slot.rule.required
    is_optional |= outcome.slot.desired.is_surplus
    return is_optional or status.state in (State.READY, State.OUTDATED, State.ABSENT)


def _repeat_init_jobs(slots: Sequence[Slot], cause: Cause) -> _Records:
    """Yield restart records for completed jobs and one-shot programs, so that they run again."""
    for slot in slots:
        if slot.rule.completes_once and slot.run is not None and slot.run.phase is Phase.COMPLETED:
            yield DesiredState(slot.namespec, slot.replica, restart=cause)
