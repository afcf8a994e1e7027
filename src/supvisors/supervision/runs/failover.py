"""Decides how `supervisorctl start` treats a program whose application has `failover`."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from supvisors.domain.runs import Instruction, Phase, Run
from supvisors.supervision.runs.conditions import Rejection, StartConditions
from supvisors.supervision.runs.programs import Program, ProgramTable

#: How long a start waits for `supervisorctl start` on another host that has stopped the program.
STOPPING_HOST_WAIT_S: Final = 60
#: A `supervisorctl start` belongs to the same deployment as a stop that is at most this old.
DEPLOYMENT_MAX_S: Final = 3600

#: The ends after which the master starts a service again.
_INTERRUPTED: Final = (
    Phase.CRASHED,
    Phase.START_FAILED,
    Phase.STOPPED_BY_COMMAND,
    Phase.STOPPED_BY_UPDATE,
)


class FailoverPolicy:
    """Keeps a manual start from duplicating a program or splitting its application."""

    def __init__(
        self,
        incarnation: str,
        programs: ProgramTable,
        conditions: StartConditions,
        monotonic_s: Callable[[], float],
    ) -> None:
        self._incarnation = incarnation
        self._programs = programs
        self._conditions = conditions
        self._monotonic_s = monotonic_s
        #: By group, when a start on this host last waited in vain for another host's start.
        self._waited_in_vain_s: dict[str, float] = {}

    def is_placed_by_master(self, namespec: str) -> bool:
        """Return whether `supervisorctl start` must leave the choice of a host to the master."""
        return (
            self._conditions.has_failover(namespec)
            and not self._conditions.instruction(namespec).has_replicas
            and self._conditions.obstacle(self._programs.get(namespec)) is None
        )

    def only_resumes_schedule(self, namespec: str) -> bool:
        """Return whether `supervisorctl start` only resumes a schedule, as for a systemd timer."""
        return (
            self._conditions.instruction(namespec).is_scheduled
            and self._conditions.obstacle(self._programs.get(namespec)) is None
        )

    def is_skipped_by_group_start(self, namespec: str) -> bool:
        """Return whether the start of a group skips one of its programs."""
        instruction = self._conditions.instruction(namespec)

        # A deployment script starts `workers:*`, and must not fail after a `supvisors scale`.
        if instruction.surplus_of:
            return True
        if instruction.is_scheduled:
            return False  # its start only resumes the schedule

        # `start all` on a standby must not run `restore` against the live data of another host.
        _, *siblings = self._unit_of(namespec)
        is_standby = any(each.assigned_to for each in siblings)
        if is_standby and not instruction.is_sequenced:
            return True

        is_stopped_here = self._programs.get(namespec).local_stop is not None
        if instruction.keeps_running or instruction.is_held or is_stopped_here:
            return False
        if instruction.is_sequenced and not instruction.is_service:
            group = self._conditions.group_of(namespec)
            held = [each.is_held for each in group if each.keeps_running]
            if held and all(held):
                return False  # an init job must precede the services that this command starts

        # A script that runs on every host would repeat a one-shot program for each of them.
        return bool(instruction.assigned_to) and self.is_placed_by_master(namespec)

    def stopping_host(self, namespec: str) -> str:
        """Return the other host whose own `supervisorctl start` a start here waits for, or ''.

        When all hosts run "stop, install, start" at once, a standby finishes first, because it had
        nothing to stop. Its start would run the old code on the host that is still installing.
        """
        # A script that starts the programs of a group one by one waits only for the first.
        waited_s = self._waited_in_vain_s.get(namespec.partition(":")[0])
        if waited_s is not None and self._monotonic_s() < waited_s + STOPPING_HOST_WAIT_S:
            return ""

        instruction = self._conditions.instruction(namespec)
        if instruction.is_stopped_elsewhere:
            return instruction.assigned_to

        # No host has stopped a completed migration, but it must not run with the old code either.
        if instruction.is_init_job:
            group = self._conditions.group_of(namespec)
            services = [each for each in group if each.keeps_running]
            if services and all(each.is_stopped_elsewhere for each in services):
                return services[0].assigned_to
        return ""

    def give_up_waiting(self, namespec: str) -> None:
        """Record that a start has stopped waiting, because the other host is lost or too late."""
        self._waited_in_vain_s[namespec.partition(":")[0]] = self._monotonic_s()

    def was_started_too_early(self, namespec: str) -> bool:
        """Return whether `supervisorctl start` must restart a program that runs here.

        That is so if this host has stopped it, and another host's start has not waited long enough
        for this one. The program may then have loaded the code from before the installation.
        """
        program = self._programs.get(namespec)
        if program.active_run is None or program.stopped_here_s is None:
            return False

        # A running job must finish, and a disabled program could not start again.
        instruction = self._conditions.instruction(namespec)
        if instruction.is_scheduled or instruction.is_init_job or instruction.is_disabled:
            return False

        is_recent = self._monotonic_s() < program.stopped_here_s + DEPLOYMENT_MAX_S
        return is_recent and instruction.is_started_from_other_host

    def record_own_start(self, namespec: str) -> None:
        """Record a `supervisorctl start` on this host, which completes a local stop and start."""
        self._programs.get(namespec).stopped_here_s = None

    def may_ask_master(self, *, is_trusted: bool) -> bool:
        """Return whether a caller's start can be sent to the master as a request."""
        may_override_stops = self._conditions.instructions.may_override_stops
        return self._conditions.has_master and is_trusted and may_override_stops

    def awaits_master(self, namespec: str) -> bool:
        """Return whether a start should wait for a master, because it may belong elsewhere.

        After a reboot, for example, the saved instructions do not show a failover.
        """
        if self._conditions.has_master:
            return False
        run = self._programs.get(namespec).run
        ran_here = run is not None and run.incarnation == self._incarnation
        return not (ran_here and self.why_not_in_place(namespec) is None)

    def needs_agent(self, namespec: str) -> bool:
        """Return whether a start is impossible or unsafe while this host's agent is down.

        If the cluster has heard of the stop but not of the start, it may start a second copy.
        """
        program = self._programs.get(namespec)
        is_known_as_stopped = program.local_stop is not None and program.was_stop_reported
        return is_known_as_stopped or self.awaits_master(namespec)

    def why_not_in_place(self, namespec: str) -> Rejection | None:
        """Return why this host may not start a program with `failover` by itself, or None."""
        instruction = self._conditions.instruction(namespec)
        if instruction.assigned_to:
            is_known = self._conditions.has_master and not instruction.is_held
            return Rejection.ELSEWHERE if is_known else Rejection.NOT_HOME
        if self.needs_permit(namespec):
            return Rejection.SELF_FENCED
        if self._conditions.forbids_spawn(namespec):
            return Rejection.SUSPENDED
        has_left = any(map(self._has_left, self._unit_of(namespec)))
        was_here = instruction.is_assigned_here or self._programs.get(namespec).run is not None
        return None if was_here and not has_left else Rejection.NOT_HOME

    def needs_permit(self, namespec: str) -> bool:
        """Return whether `self_fence` forbids this host to start a program by itself.

        Once a pause has unfenced a run, the master keeps the program and its colocated application
        here until this host reports the end of the pause, or is known to be off. So `supervisorctl
        restart` can work while the other hosts are down.
        """
        instruction = self._conditions.instruction(namespec)
        if not instruction.self_fence_s:
            return False
        if not instruction.is_paused or instruction.assigned_to:
            return True

        # An init job has usually completed before the pause.
        is_job = instruction.is_init_job or instruction.is_one_shot
        related = self._unit_of(namespec) if is_job else [instruction]
        return not any(self._programs.get(each.namespec).is_fence_suspended for each in related)

    def release(self, namespec: str) -> None:
        """Record that a probe response lists the end of a program, so the master may replace it.

        An application stays here while one of its programs runs, or has an unreported stop.
        """
        unit = (self._programs.get(i.namespec) for i in self._unit_of(namespec) if not i.is_held)
        stays = any(each.local_stop or (each.run and each.run.is_alive) for each in unit)
        program = self._programs.get(namespec)
        if not stays and self.interrupted_run(program):
            program.is_released = True

    def interrupted_run(self, program: Program) -> Run | None:
        """Return the ended run of a service that the master retries, restarts or moves."""
        run = program.run
        if run is None or run.phase not in _INTERRUPTED or self._conditions.leaving:
            return None
        instruction = self._conditions.instruction(program.namespec)
        is_service = instruction.is_service and self._conditions.has_failover(program.namespec)
        return run if is_service and not (instruction.assigned_to or instruction.is_held) else None

    def withdraw_stop(self, namespec: str) -> bool:
        """Undo a `supervisorctl stop` on this host; return whether there was one.

        The master then starts the program again, as it does after `supervisorctl update`.
        """
        program = self._programs.get(namespec)
        if program.local_stop is None or program.run is None:
            return False
        if self._conditions.is_stopped(program):
            return False
        self._programs.set_local_stop(program, None)
        self._programs.update(program, phase=Phase.STOPPED_BY_UPDATE, stopped_at=0)
        return True

    def _unit_of(self, namespec: str) -> list[Instruction]:
        """Return the instructions of a program and of those that move together with it."""
        group = self._conditions.group_of(namespec)
        siblings = (each for each in group if each.shares_host and each.is_sequenced)
        return [self._conditions.instruction(namespec), *siblings]

    def _has_left(self, instruction: Instruction) -> bool:
        """Return whether the master may be running a program on another host.

        A member receives the stop command of a move before the master has chosen the new host.
        """
        program = self._programs.get(instruction.namespec)
        is_moving = program.was_taken and not instruction.is_assigned_here
        is_moving |= program.is_released and not self._conditions.has_master
        return not instruction.is_held and (is_moving or bool(instruction.assigned_to))
