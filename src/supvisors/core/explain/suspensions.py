"""Reports the processes that their hosts have suspended for lack of a permit.

Supervisor shows such a process as RUNNING, so only its host's report reveals the suspension.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from supvisors.core.clock import NS_PER_MS, NS_PER_S
from supvisors.core.findings import Finding, ProblemCause
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.process import Process
from supvisors.core.view import Suspension
from supvisors.domain.model import AddressState, HealthLevel, ProcessState
from supvisors.domain.name_lists import first_names
from supvisors.domain.notice import PROGRAMS_SUSPENDED, Notice, format_duration
from supvisors.domain.runs import Run

#: A warning or a history entry names at most this many processes.
NAMES_MAX: Final = 5
_WORKING: Final = (ProcessState.STARTING, ProcessState.RUNNING)


class Suspensions:
    """Follows the hosts' reports, and derives the findings and the history of suspensions."""

    def __init__(self, shared: Shared) -> None:
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._clock = shared.clock
        self._outbox = shared.outbox
        self._publisher = shared.publisher
        #: The suspended runs, by namespec and host.
        self._runs: dict[tuple[str, str], Run] = {}

    def follow(self, changes: Iterable[tuple[str, str]]) -> None:
        """Log the suspensions that have begun or ended, given the changed namespecs and hosts."""
        entries: defaultdict[tuple[str, str], dict[str, int]] = defaultdict(dict)
        for name, host in changes:
            report = self._processes.reports.of(name).get(host)
            run = report.run if report is not None else None
            since_ns = run.suspended_ns if run is not None and run.is_alive else 0

            before = self._runs.pop((name, host), None)
            if before is not None and before.suspended_ns != since_ns:
                event = "continued" if self._has_continued(name, host, before, run) else "ended"
                entries[host, event][name] = before.suspended_ns
            if run is not None and since_ns:
                self._runs[name, host] = run
                if before is None or before.suspended_ns != since_ns:
                    entries[host, "suspended"][name] = since_ns
            if since_ns or before is not None:
                reason = f"it is suspended, because {_why(host)}" if since_ns else ""
                self._publisher.suspension(name, host, reason)

        for (host, event), times_ns in entries.items():
            if (address := self._addresses.get(host)) is not None:
                self._note(address, event, times_ns)

    def _has_continued(self, name: str, host: str, before: Run, run: Run | None) -> bool:
        if run is None or not run.is_alive or run.execution_id != before.execution_id:
            return False
        info = self._processes.info_at(name, host)
        return info is not None and info.state in _WORKING

    def _note(self, address: Address, event: str, times_ns: Mapping[str, int]) -> None:
        since_ns = min(times_ns.values())
        facts = [("address", address.name), ("processes", first_names(sorted(times_ns), NAMES_MAX))]
        if event == "suspended":
            self._outbox.note(
                "programs suspended",
                *facts,
                ("why", _why(address.name)),
                level="warn",
                code="programs_suspended",
                unlogged=(("first_ms", since_ns // NS_PER_MS),),
            )
            return

        duration = format_duration(self._age_s(self._local_ms(address, since_ns)))
        has_continued = event == "continued"
        code = "programs_continued" if has_continued else "suspended_programs_ended"
        self._outbox.note(f"suspended programs {event}", *facts, ("after", duration), code=code)

    def current(self) -> tuple[Suspension, ...]:
        """Return the suspensions by namespec, without those of hosts that no longer report."""
        found = (self.of(name, host) for name, host in sorted(self._runs))
        return tuple(filter(None, found))

    def of(self, name: str, host: str) -> Suspension | None:
        """Return the suspension of a process on a host, or None."""
        run = self._runs.get((name, host))
        process = self._processes.find(name)
        address = self._addresses.get(host)
        if run is None or process is None or address is None or not process.is_alive_at(address):
            return None
        if address is not self._addresses.local and address.state is not AddressState.RUNNING:
            return None
        return Suspension(name, host, self._local_ms(address, run.suspended_ns), _why(host))

    def describe(self, suspension: Suspension) -> str:
        """Return the duration and the cause of a suspension, with "it" for the process."""
        duration = format_duration(self._age_s(suspension.since_ms))
        return (
            f"it has been suspended on {suspension.address} for {duration}, because "
            f"{suspension.why}"
        )

    def findings(self, *, has_master: bool) -> Iterator[Finding]:
        """Yield a warning for each host with a suspension, and its effect on each process."""
        by_host: defaultdict[str, list[Suspension]] = defaultdict(list)
        for each in self.current():
            by_host[each.address].append(each)

        serving: dict[str, bool] = {}
        for host, suspensions in sorted(by_host.items()):
            yield self._about_host(host, suspensions, has_master=has_master)
            for process in self._processes.find_all(each.namespec for each in suspensions):
                if process.group not in serving:
                    members = self._processes.members(process.group)
                    serving[process.group] = any(map(self._working_host, members))
                yield self._about_process(process, host, is_rest_serving=serving[process.group])

    def _about_host(
        self, host: str, suspensions: Sequence[Suspension], *, has_master: bool
    ) -> Finding:
        names = first_names([each.namespec for each in suspensions], NAMES_MAX)
        duration = format_duration(self._age_s(min(each.since_ms for each in suspensions)))
        text = f"{host} suspended {names} {duration} ago, because {_why(host)}"

        # With a master, the directors are not gone, and `cluster recover` would be rejected.
        hint = f"check the network between {host} and the directors"
        if has_master:
            hint += ", and that it allows UDP on the port of the liveness probe"
        else:
            hint += (
                ". If the missing directors are gone for good, run 'supvisors cluster recover' on "
                "a remaining one. If they are only cut off, that runs the programs twice"
            )
        return Finding(
            Notice(PROGRAMS_SUSPENDED, text, hint),
            ProblemCause.SUSPENDED,
            f"host:{host}",
            f"{host} has suspended its programs",
            text,
            HealthLevel.DEGRADED,
        )

    def _about_process(self, process: Process, host: str, *, is_rest_serving: bool) -> Finding:
        name = process.namespec
        found = Finding(None, ProblemCause.SUSPENDED, f"process:{name}", f"{name} is suspended")

        # Its host has come back after the failover, and is about to kill this copy.
        if other := self._working_host(process):
            reason = f"it now runs on {other}"
            return found._replace(reason=reason, address=other, lost_with=host, has_moved=True)

        is_service = not process.rule.schedule
        is_needed = is_service and (process.effective_rule.required or not is_rest_serving)
        return found._replace(
            reason="it is suspended",
            impact=HealthLevel.DOWN if is_needed else HealthLevel.DEGRADED,
            address=host,
            is_down=is_service,
            lost_with=host,
        )

    def _working_host(self, process: Process) -> str:
        """Return a host that reports a process as alive and not suspended, or ''."""
        reporting = (each.name for each in process.alive if each.state is AddressState.RUNNING)
        return next((host for host in reporting if (process.namespec, host) not in self._runs), "")

    def _local_ms(self, address: Address, timestamp_ns: int) -> int:
        return timestamp_ns // NS_PER_MS - address.ahead_ms

    def _age_s(self, since_ms: int) -> float:
        return (self._clock.wall_ns - since_ms * NS_PER_MS) / NS_PER_S


def _why(host: str) -> str:
    return f"too few directors acknowledge {host}"
