"""Finds the programs that a command names, and rejects a start that could not take place."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from supvisors.core import rejections
from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.control_loop.loop import ControlLoop
from supvisors.core.control_loop.slots import Slots
from supvisors.core.explain import host_texts
from supvisors.core.explain.pauses import release_hint
from supvisors.core.protocol.records import (
    APPLICATION_STARTS,
    Cause,
    CauseKind,
    DesiredState,
    Key,
    slot_key,
)
from supvisors.core.reconciler.homes import Homes
from supvisors.core.reconciler.model import Application, Slot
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
from supvisors.core.rejections import RequestRejectedError
from supvisors.core.shared import Shared
from supvisors.core.state.process import Process
from supvisors.domain.model import application_of
from supvisors.domain.rules import ExtraArgs, StartingStrategy
from supvisors.domain.runs import Phase


class StartChecks:
    """The checks that the commands share. Each raises `RequestRejectedError`."""

    def __init__(
        self, shared: Shared, desired: DesiredStates, slots: Slots, control_loop: ControlLoop
    ) -> None:
        self._processes = shared.processes
        self._desired = desired
        self._slots = slots
        self._control_loop = control_loop

    # --- the programs of a command ---------------------------------------------------------

    def find(self, name: str) -> Process:
        process = self._processes.find(name)
        if process is None:
            text = f"no host has a process named '{name}'. Hint: check 'supvisors status'"
            raise RequestRejectedError("BAD_NAME", text)
        return process

    def enabled(self, names: Sequence[str]) -> list[Process]:
        """Return those of the processes that may start; there is at least one."""
        processes = map(self.find, names)
        enabled = [p for p in processes if not self._desired.get(p.namespec).is_disabled]
        if not enabled:
            raise RequestRejectedError("FAILED", rejections.disabled(names[0]))
        if counted := [p for p in enabled if not self._desired.of_slot(p.namespec).is_surplus]:
            return counted
        name = enabled[0].namespec
        scale = self._desired.get(name).scale
        raise RequestRejectedError("FAILED", rejections.surplus(name, scale.subject, scale.count))

    def active_hosts(self, process: Process) -> list[str]:
        """Return the hosts on which a single-instance program runs or is starting."""
        outcome = self._control_loop.of_program(process.namespec).get("")
        runs = outcome.slot.live_runs if outcome is not None else ()
        return sorted(run.address for run in runs if run.is_active)

    def targets(self, process: Process, host: str, cause: Cause) -> list[Slot]:
        """Return the program or replicas to start or restart, after checking that a host fits."""
        name = process.namespec
        anywhere = self._control_loop.slot(slot_key(name))

        if host:
            self.check_host(process, host, starts=True)
            return [self._slots.slot(self._slots.key_at(name, host))]

        if process.managed and process.rule.single:
            self.check_fits(anywhere)
            return [anywhere]

        hosts = [address.name for address in process.alive]
        if not hosts:
            self.check_fits(anywhere)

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

    def left_out_at(self, names: Sequence[str], host: str) -> set[str]:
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

    # --- one program -----------------------------------------------------------------------

    def check_not_elsewhere(self, process: Process, host: str) -> None:
        """Reject a start or restart on a host that would take a program away from another one."""
        hosts = self.active_hosts(process)
        if hosts and host not in hosts:
            self.check_host(process, host, starts=True)  # or the hint would fail too
            name = process.namespec
            text = (
                f"{name} runs on {', '.join(hosts)}, not on {host}, and its rule allows only one "
                f"copy. Hint: run 'supvisors move {name} {host}' to move it"
            )
            raise RequestRejectedError("FAILED", text)

    def check_runs_on(self, process: Process, host: str) -> None:
        hosts = [address.name for address in process.alive]
        if host not in hosts:
            where = f"it runs on {', '.join(hosts)}" if hosts else "it runs on no host"
            text = f"{process.namespec} is not running on {host}; {where}"
            raise RequestRejectedError("NOT_RUNNING", text)

    def check_fits(self, slot: Slot) -> None:
        """Reject the start of a program that no host can run."""
        cluster = self._slots.cluster(may_act=False)
        obstacles = (obstacle(cluster, slot, each) for each in slot.candidates)
        if slot.desired.is_disabled or any(each in (None, Obstacle.LATE) for each in obstacles):
            return
        raise RequestRejectedError(
            "FAILED", f"{slot.namespec}: {host_texts.no_host(cluster, slot)}"
        )

    def check_host(self, process: Process, host: str, *, starts: bool) -> None:
        """Reject a named host that is drained or unavailable or, for a start, unsuitable."""
        name = process.namespec
        cluster = self._slots.cluster(may_act=False)
        if cluster.host(host).drain is not None:
            text = f"{name}: {host} is drained. Hint: run 'supvisors undrain {host}' first"
            raise RequestRejectedError("FAILED", text)
        if not starts and cluster.host(host).accepts_starts:
            return
        slot = self._control_loop.slot(self._slots.key_at(name, host))
        if why := host_texts.why_not(cluster, slot, host):
            text = (
                f"{name} cannot run on {host}, because that host {why}. Hint: run 'supvisors why "
                f"{name}' to see where it can run"
            )
            raise RequestRejectedError("FAILED", text)

    def check_starts_at_caller(self, slots: Sequence[Slot], cause: Cause) -> None:
        """Reject a start that may take place on another host than the one with its arguments."""
        for slot in slots:
            application = self._control_loop.application(application_of(slot.namespec), ())
            host = local_host(self._slots.cluster(may_act=False), application, slot, cause)
            is_only_candidate = slot.candidates == (cause.issued_at,)
            if cause.issued_at not in (host, cause.address) and not is_only_candidate:
                text = rejections.extra_arguments(slot.namespec, ExtraArgs.LOCAL)
                raise RequestRejectedError("FAILED", text)

    # --- all records of a command ----------------------------------------------------------

    def check_not_held(self, namespecs: Sequence[str], host: str) -> None:
        """Reject a move or a start on a host if a pause holds the program on another one."""
        for name in namespecs:
            slot = self._control_loop.slot(slot_key(name))
            held = held_host(self._control_loop.application(application_of(name), ()), slot)
            if held not in ("", host):
                text = f"{name} cannot run on {host}, because a pause keeps it on {held}"
                raise RequestRejectedError("FAILED", f"{text}. Hint: {release_hint(slot)}")

    def check_fit_together(self, names: Sequence[str], host: str) -> None:
        """Reject programs that fit on a host one by one, but not all together."""
        new = [p for p in map(self.find, names) if host not in self.active_hosts(p)]
        _check_apart(map(self.find, names))
        needed = sum(process.rule.expected_loading for process in new)
        loading = self._slots.hosts[host].loading
        if len(new) > 1 and loading + needed > LOADING_MAX:
            text = (
                f"{host} has reserved {loading} % of its capacity, and these processes together "
                f"need {needed} % more. Hint: name fewer processes, or choose another host"
            )
            raise RequestRejectedError("FAILED", text)

    def check_placement(self, records: Sequence[DesiredState], cause: Cause) -> None:
        """Reject a start, restart or move that LOCAL or the home of an application rules out."""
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
                    left_out = self.left_out_at(sorted(names), cause.address)
                    unit = [slot for slot in unit if slot.namespec not in left_out]
                slots = Homes(cluster, application, unit).for_request(names, cause)

            for slot in slots:
                self._check_local_host(application, slot, cause)
                self._check_home(slot, cause.address)

    def _check_local_host(self, application: Application, slot: Slot, cause: Cause) -> None:
        """Reject a start with the strategy LOCAL if the operator's host cannot run the program."""
        cluster = self._slots.cluster(may_act=False)
        host = "" if cause.address else local_host(cluster, application, slot, cause)
        if host and host_texts.why_not(cluster, slot, host):
            text = f"{slot.namespec}: {host_texts.no_local_host(cluster, slot, host, cause)}"
            usual = "give the command on another host, or choose another strategy"
            raise RequestRejectedError("FAILED", f"{text}. Hint: {release_hint(slot) or usual}")

    def _check_home(self, slot: Slot, host: str) -> None:
        """Reject a start that cannot take place in the home of a colocated application."""
        cluster = self._slots.cluster(may_act=False)
        if slot.home is None or not host:
            self.check_fits(slot)
        elif host not in slot.home:
            why = host_texts.why_not(cluster, slot, host)
            text = (
                f"{slot.namespec} cannot run on {host}, because that host {why}. Hint: a colocated "
                "application moves only as a whole, so name all its running processes, or run "
                f"'supvisors restart {application_of(slot.namespec)} --strategy LOCAL' on {host}"
            )
            raise RequestRejectedError("FAILED", text)

    def check_requirements(self, records: Sequence[DesiredState], timestamp: int) -> None:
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
