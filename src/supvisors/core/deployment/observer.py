"""Derives what a deployment must wait for from the master's view of the programs."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Set
from typing import Final

from supvisors.core.control_loop.loop import ControlLoop
from supvisors.core.control_loop.slots import Slots
from supvisors.core.protocol.records import CauseKind, Deployment, HostStep
from supvisors.core.reconciler.model import FAILURES, OWN_FAILURES, Reason, SlotOutcome, State
from supvisors.core.shared import Shared
from supvisors.domain.deployments import StepReport
from supvisors.domain.model import application_of
from supvisors.domain.runs import ACTIVE_PHASES, Phase

_STARTING: Final = frozenset({State.WAITING, State.STARTABLE, State.STARTING})
_PREVENTED: Final = frozenset({State.BLOCKED, State.UNSCHEDULABLE})
#: The starts that go on in any healthy application, such as that of a worker with a job limit.
_ROUTINE_STARTS: Final = frozenset({CauseKind.AUTORESTART, CauseKind.SCHEDULE})
#: The failures of a client that the program which it requires may have caused.
_CLIENT_FAILURES: Final = OWN_FAILURES | {Reason.REQUIREMENT}


def _is_due_to_start(outcome: SlotOutcome) -> bool:
    status = outcome.status
    return status.state in _STARTING and status.cause.kind not in _ROUTINE_STARTS


class ProgramObserver:
    """Answers a deployment's questions about the programs of the groups that it changes."""

    def __init__(self, shared: Shared, slots: Slots, control_loop: ControlLoop) -> None:
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._slots = slots
        self._control_loop = control_loop

    def loaded_digests(self, host: str) -> dict[str, str]:
        """Return the digest of each group's definition on a host, as it was last reported."""
        address = self._addresses.get(host)
        if address is None:
            return {}
        infos = (process.infos[address] for process in self._processes.known_to(address))
        return {info.group: info.digest for info in infos}

    def has_release(self, step: HostStep) -> bool:
        """Return whether a host has loaded one of the new definitions of its step."""
        loaded = self.loaded_digests(step.host)
        changed = (each for each in step.changes if each.old != each.new)
        return any(loaded.get(each.group, "") == each.new for each in changed)

    def would_start(self, report: StepReport) -> bool:
        """Return whether a program that a host adds starts there, wherever else it runs."""
        for namespec in report.added:
            is_managed = self._processes.rules.is_managed(namespec.partition(":")[0])
            if not is_managed or not self._processes.program_rule(namespec).single:
                return True
        return False

    def preferred_hosts(self, reports: Mapping[str, StepReport]) -> set[str]:
        """Return the first choice of each new single-instance program that no host can run yet.

        Args:
            reports: those of the hosts that have yet to load the release, in the hosts' order.
        """
        adding: defaultdict[str, list[str]] = defaultdict(list)
        for host, report in reports.items():
            if self._slots.hosts[host].drain is None:
                for namespec in report.added:
                    adding[namespec].append(host)

        preferred = set()
        for namespec, hosts in adding.items():
            rule = self._processes.program_rule(namespec)
            outcome = self._control_loop.of_program(namespec).get("")
            if not rule.single or (outcome is not None and outcome.slot.candidates):
                continue

            # `#` and `@` leave no choice, but the other programs must not start without this one.
            if rule.is_by_index:
                preferred.update(hosts)
                continue

            allowed = rule.allowed_hosts(0, hosts, self._slots.labelled)
            if first := next((host for host in allowed if host in hosts), None):
                preferred.add(first)
        return preferred

    def dependent_hosts(self, reports: Mapping[str, StepReport]) -> set[str]:
        """Return the hosts that restart or add a program which needs one that others restart.

        Args:
            reports: those of the hosts that have yet to load the release.
        """
        # The hosts that restart each program, each application and each step of a start sequence.
        # A replicated program is left out: its copies restart in turn, so its clients keep running.
        by_name: defaultdict[str, set[str]] = defaultdict(set)
        by_step: defaultdict[str, defaultdict[int, set[str]]] = defaultdict(
            lambda: defaultdict(set)
        )
        restarts = [(host, name) for host, each in reports.items() for name in each.restarts]
        for host, namespec in restarts:
            rule = self._processes.program_rule(namespec)
            if rule.single:
                group = namespec.partition(":")[0]
                by_name[namespec].add(host)
                by_name[group].add(host)
                by_step[group][rule.start_sequence].add(host)

        additions = [(host, name) for host, each in reports.items() for name in each.added]
        dependent = set()
        for host, namespec in (*restarts, *additions):
            rule = self._processes.program_rule(namespec)
            group = namespec.partition(":")[0]
            needed = [by_name[group + e if e.startswith(":") else e] for e in rule.requires]
            needed += [h for step, h in by_step[group].items() if 0 < step < rule.start_sequence]
            if any(other != host for hosts in needed for other in hosts):
                dependent.add(host)
        return dependent

    def _awaits_fence(self, outcome: SlotOutcome) -> bool:
        """Return whether a host has yet to apply a new `self_fence`, and can do so now."""
        slot = outcome.slot
        for command in outcome.commands:
            if command.action == "self_fence":
                # A member keeps `auto` for `docker run` until its own turn replaces that command.
                info = self._processes.info_at(slot.namespec, command.run.address)
                return not slot.rule.suspends or info is None or info.can_suspend
        return False

    def pending_start(self, groups: Iterable[str]) -> str:
        """Return a phrase such as "shop:web to start" for a start that is due, or ''."""
        for outcome in self._outcomes(groups):
            status = outcome.status
            run = outcome.slot.run
            namespec = outcome.slot.namespec

            if _is_due_to_start(outcome):
                return f"{namespec} to start"

            # A release that adds a floating address has not succeeded until all is fenced.
            if self._awaits_fence(outcome):
                return f"{namespec} to get its new self_fence"

            # A new program may need one that a later host adds, but a stopped one must return.
            # If its host was lost, it may fit on a standby only when that has the release too.
            is_owed = run is not None and run.phase is Phase.STOPPED_BY_UPDATE
            is_pinned = bool(outcome.slot.update) and not outcome.slot.is_excluded_replica
            if is_owed and is_pinned and status.state in _PREVENTED:
                return f"{namespec} to start again"

            # Its host may be declared lost in a moment, and then it fails over.
            if status.reason is Reason.HOST_UNREACHABLE and not outcome.slot.replica:
                return f"{namespec} to fail over"
        return ""

    def held_by(self, groups: Iterable[str], hosts: Set[str]) -> str:
        """Return a phrase for one of these hosts that has a single program's run, or ''."""
        for outcome in self._outcomes(groups):
            slot = outcome.slot
            run = slot.run
            if run is None or run.address not in hosts or slot.replica or slot.rule.schedule:
                continue
            if run.phase in ACTIVE_PHASES or run.phase is Phase.STOPPED_BY_UPDATE:
                return f"a response from {run.address}, which has {slot.namespec}"
        return ""

    def down(self, groups: Iterable[str]) -> Iterator[SlotOutcome]:
        """Yield the programs that should run and do not. The replicas of lost hosts are exempt."""
        for outcome in self._outcomes(groups):
            if outcome.status.state not in FAILURES or outcome.slot.rule.schedule:
                continue
            is_away = outcome.status.reason in (
                Reason.HOST_LOST,
                Reason.HOST_SHUT_DOWN,
                Reason.HOST_UNREACHABLE,
            )
            if not (outcome.slot.replica and is_away):
                yield outcome

    def not_working(self, groups: Collection[str]) -> tuple[str, ...]:
        """Return the namespecs of the programs whose later failure would be no deterioration."""
        names = {outcome.slot.namespec for outcome in self.down(groups)}

        # A dashboard that works nowhere does not count as failed while a new host tries it.
        for outcome in self._outcomes(groups):
            if _is_due_to_start(outcome) and not outcome.slot.rule.required:
                names.add(outcome.slot.namespec)

        # A client in a crash loop may be between two crashes at this moment.
        for outcome in self._clients_of(groups):
            if not outcome.is_healthy or outcome.status.state in FAILURES:
                names.add(outcome.slot.namespec)
        return tuple(sorted(names))

    def not_requested(self, groups: Iterable[str]) -> tuple[str, ...]:
        """Return the namespecs of the programs that are down, because nothing has started them."""
        outcomes = (each for each in self._outcomes(groups) if not each.slot.desired.generation)
        names = {e.slot.namespec for e in outcomes if e.status.reason is Reason.NOT_REQUESTED}
        return tuple(sorted(names))

    def newly_down(self, deployment: Deployment, reports: Mapping[str, StepReport]) -> str:
        """Describe a program that the deployment has left down, or return ''.

        Args:
            reports: the latest one of each host.
        """
        # A dashboard in a crash loop may have been running when the deployment began. Its host
        # knows about the earlier crashes, and the command's result names such a program.
        excused = set(deployment.were_down)
        for report in reports.values():
            excused.update(report.still_failing)

        for outcome in self.down(deployment.groups):
            slot = outcome.slot

            # An application does without a new optional program that fits nowhere yet.
            is_missed = slot.rule.required or slot.run is not None
            if is_missed and slot.namespec not in excused:
                return f"{slot.namespec} is down after the update"

        # A store has got another port, or was removed, and an unchanged worker cannot reach it.
        for outcome in self._clients_of(deployment.groups):
            status = outcome.status
            name = outcome.slot.namespec
            has_failed = status.state in FAILURES and status.reason in _CLIENT_FAILURES
            if has_failed and name not in deployment.were_down:
                return f"{name} is down after the update of a program that it requires"
        return ""

    def _clients_of(self, groups: Collection[str]) -> Iterator[SlotOutcome]:
        """Yield the services of other groups that require one of these groups or of its programs.

        Any other client would stay down after a reversal too, because nothing restarts it.
        """
        names: set[str] = set()
        for entry, dependents in self._control_loop.requirements.index.dependents.items():
            if application_of(entry) in groups:
                names.update(name for name in dependents if application_of(name) not in groups)

        for name in sorted(names):
            for outcome in self._control_loop.of_program(name).values():
                if outcome.slot.rule.is_service and not outcome.slot.rule.schedule:
                    yield outcome

    def _outcomes(self, groups: Iterable[str]) -> Iterator[SlotOutcome]:
        for group in groups:
            yield from self._control_loop.of_application(group)
