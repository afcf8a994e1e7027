"""Computes independently what all agents must publish at the end of a run.

The statuses come from the deliberately simple reference model in tests/unit/core/. Its input is the
supervisords' own process snapshots, in the order of each agent's address list.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from itertools import zip_longest

from supvisors.core import ClusterView
from supvisors.core.protocol.messages import Vote
from supvisors.core.reconciler.model import Reason, Slot, State
from supvisors.core.reconciler.runs import is_stopped_by_operator
from supvisors.core.view import HELD, ProcessExplanation
from supvisors.domain.model import (
    FAILED_HEALTH,
    PRESENT_STATES,
    AddressState,
    ApplicationState,
    ApplicationStatus,
    HealthState,
    HealthStatus,
    ProcessState,
    ProcessStatus,
    SupvisorsState,
)
from supvisors.domain.rules import ConciliationStrategy, ProcessRule
from supvisors.domain.runs import Instruction, Phase
from tests.support.checker.history import NEVER, Ending, History, Origin, Run, application_of
from tests.support.checker.slots import allowed_hosts
from tests.support.checker.timeline import Timeline
from tests.support.core import reference_model
from tests.support.core.taps import Tap
from tests.support.sim.formulas import by_formula
from tests.support.sim.host import Agent, Host
from tests.support.sim.operators import Operators
from tests.support.sim.workload import Workload

#: Process statuses of an agent, whatever the order of its list.
Statuses = dict[tuple[str, str], tuple[object, ...]]


def conflicts(hosts: Mapping[str, Host], workload: Workload) -> list[str]:
    """Return the processes that have more copies than their rules allow."""
    copies = Counter(
        info.namespec
        for host in hosts.values()
        for info in _tap_of(host).known.values()
        if info.state in _AWAKE and workload.is_single(info.namespec)
    )
    return sorted(name for name, count in copies.items() if count > 1)


def unfinished(hosts: Mapping[str, Host], operators: Operators) -> list[str]:
    """Return the plans that are still shown, and the commands that have no response yet."""
    found = [f"no response to request {number}" for number in operators.unanswered()]
    for name, host in hosts.items():
        if host.agent is not None:
            found += [f"{name} shows {plan}" for plan in host.agent.view.plans]
    return found


def unexplained(hosts: Mapping[str, Host], workload: Workload, history: History) -> list[str]:
    """Return the programs that the rules start, that are down, and that no warning names.

    A failing service may restart its application at any time. A plan then names the other programs.
    """
    agents = [host.agent for host in hosts.values() if host.agent is not None]
    master = next((agent for agent in agents if agent.view.master == agent.host.address), None)
    if master is None or not master.view.has_quorum:
        return []
    held = [
        (intent.name, intent.address) for intent in master.view.intents if intent.wanted in HELD
    ]
    found = []
    for name, rule in workload.process_rules.items():
        why = master.core.why(name)
        if why is None or why.status.addresses or (name, "") in held:
            continue
        copies = [(name, each.replica) for each in why.slots if each.state is not State.ABSENT]
        if copies and set(copies) <= set(held):
            continue
        is_automatic = why.application_rule.start_sequence > 0 and rule.start_sequence > 0
        is_named = any(name in warning for warning in master.view.warnings)
        is_named |= any(name in plan.waiting + plan.active for plan in master.view.plans)
        if is_automatic and not is_named and not has_completed(history, name):
            found.append(name)
    return [name for name in found if not is_omitted(history, name)]


def is_omitted(history: History, namespec: str) -> bool:
    """Return whether an application with `failover` now consists only of its other programs."""
    name = application_of(namespec)
    application = history.configuration.applications[name]
    runs = [run for run in history.runs if application_of(run.program) == name]
    if not application.failover or not runs:
        return False
    defining = {i.host for i in history.installations if i.program == namespec and i.end_s == NEVER}
    if not application.is_colocated or history.configuration.programs[namespec].required:
        return not defining
    homes = {run.host for run in runs if run.end_s == NEVER} or {runs[-1].host}
    return not homes <= defining


def differences(
    hosts: Mapping[str, Host], absent: str, workload: Workload, history: History
) -> list[str]:
    """Return the first difference of each kind from the expected state.

    Args:
        absent: an address that is down on purpose. It has no expected state, so the agents are only
            compared with each other for this address.
    """
    agents: dict[str, Agent] = {}
    for name, host in hosts.items():
        if name != absent:
            if host.agent is None or not host.agent.connected:
                return [f"{name} has no agent"]
            if host.supervisord is None or host.supervisord.leaving is not None:
                return [f"{name} is still shutting down"]
            agents[name] = host.agent
    views = {name: agent.view for name, agent in agents.items()}
    found = [*_of_addresses(views, absent), *_of_masters(agents, views)]
    views = {name: view for name, view in views.items() if not hosts[name].setting.is_member}
    found += _of_plugins(agents, director=agents[next(reversed(views))])
    found += _of_conflicts(views, conflicts(hosts, workload), workload)
    for name in views:
        found += _of_truth(agents[name], hosts, absent, history)
    found += _of_each_other(views)
    return found


def _of_addresses(views: Mapping[str, ClusterView], absent: str) -> list[str]:
    found = []
    for name, view in views.items():
        for status in view.addresses:
            is_absent = status.address_name == absent
            wanted = _ABSENT if is_absent else {AddressState.RUNNING}
            if status.state not in wanted:
                found.append(f"{name} shows {status.address_name} {status.state.name}")
    return found


_ABSENT = {AddressState.SILENT, AddressState.ISOLATED}
_AWAKE = {ProcessState.STARTING, ProcessState.RUNNING, ProcessState.BACKOFF}


def _of_plugins(agents: Mapping[str, Agent], director: Agent) -> list[str]:
    """Return the programs whose desired state differs between a plugin and the directors.

    The plugin's file is all that a host has when it boots without contact to a director.
    """
    _, applications = director.core.snapshot()
    slots = {slot.key[1:]: slot for each in applications if each.is_managed for slot in each.slots}
    intents = {intent.name: intent.wanted for intent in director.view.intents if not intent.address}
    found = []
    for host, agent in agents.items():
        held = {each.namespec: each for each in agent.host.plugin_files.instructions.programs}
        for info in _tap_of(agent.host).known.values():
            name = info.namespec
            instruction = held.get(name) or held.get(f"{info.group}:*") or Instruction(name)
            slot = slots.get((name, "")) or slots.get((name, host))
            kept = _facts_in_plugin(instruction)
            wanted = _facts_in_table(slot, host) if slot is not None else set()
            if slot is None and director.host.setting.workload.rules.is_managed(info.group):
                # The rule gives this host no replica, but a stop also prevents its `autostart`.
                desired = director.core._orchestrator.desired.of_slot(name, host)
                wanted = {"stopped"} if desired.is_stopped else set()
            if intents.get(name) == "disabled":
                wanted.add("disabled")
            if director.core._orchestrator.desired.of_slot(name).is_surplus:
                wanted.add("surplus")
            if kept != wanted:
                found.append(f"{host} keeps {name} as {sorted(kept)}, not {sorted(wanted)}")
    return found


def _facts_in_plugin(instruction: Instruction) -> set[str]:
    facts = {
        "stopped": instruction.stopped_at > 0,
        "disabled": instruction.is_disabled,
        "surplus": instruction.surplus_of != "",
        "stopped elsewhere": instruction.is_stopped_elsewhere and not instruction.stopped_at,
        f"assigned to {instruction.assigned_to}": instruction.assigned_to != "",
    }
    return {fact for fact, holds in facts.items() if holds}


def _facts_in_table(slot: Slot, host: str) -> set[str]:
    facts = {"stopped": slot.desired.is_stopped, "disabled": slot.desired.is_disabled}
    if slot.run is not None and slot.run.address != host:
        is_stopped = is_stopped_by_operator(slot, slot.run)
        facts["stopped elsewhere"] = is_stopped and not slot.desired.is_stopped
        facts[f"assigned to {slot.run.address}"] = True
    return {fact for fact, holds in facts.items() if holds}


def _of_conflicts(
    views: Mapping[str, ClusterView], truth: list[str], workload: Workload
) -> list[str]:
    waits = workload.policy.conciliation in (None, ConciliationStrategy.USER)
    if truth and not waits:
        return [f"{', '.join(truth)} in conflict"]
    state = SupvisorsState.CONCILIATION if truth else SupvisorsState.OPERATION
    found = []
    for name, view in views.items():
        if view.supvisors.state is not state or list(view.conflicts) != truth:
            shown = f"{view.supvisors.state.name}, in conflict {view.conflicts}"
            found.append(f"{name} shows {shown}, the truth is {truth}")
    return found


def _of_masters(agents: Mapping[str, Agent], views: Mapping[str, ClusterView]) -> list[str]:
    masters = {name: view.master for name, view in views.items()}
    if len(set(masters.values())) != 1 or None in masters.values():
        return [f"masters {masters}"]
    if len(agents) == 1:
        return []  # a single host sends no heartbeats, and so no votes
    votes: dict[str, Vote | None] = {name: agent.vote for name, agent in agents.items()}
    boots = {name: agent.boot for name, agent in agents.items()}
    if len(set(votes.values())) != 1 or None in votes.values():
        return [f"votes {votes}"]
    (vote,) = set(votes.values())
    assert vote is not None, "None was handled above"
    if boots.get(vote.address) != vote.boot:
        return [f"they follow {vote}, which is not a live agent"]
    return []


def _of_truth(agent: Agent, hosts: Mapping[str, Host], absent: str, history: History) -> list[str]:
    name = agent.host.address
    workload = agent.host.setting.workload
    view = agent.view
    taps = [_tap_of(hosts[address]) for address in agent.host.setting.addresses]
    uncertain = set() if not absent else _ever_known(hosts[absent])
    keys = sorted({key for tap in taps for key in tap.known} - uncertain)
    reported = {key: reference_model.process_status(key, taps) for key in keys}
    whys = {
        ":".join(key): agent.core.why(":".join(key))
        for key, status in reported.items()
        if status is not None and not status.addresses and workload.rules.is_managed(key[0])
    }
    shown = {
        (status.application_name, status.process_name): status
        for status in view.processes
        if (status.application_name, status.process_name) not in uncertain
    }
    expected = {
        key: _expected(each, shown.get(key), whys.get(":".join(key)), history)
        for key, each in reported.items()
    }
    done = {namespec for namespec, why in whys.items() if why is not None and _is_shown_done(why)}
    if untrue := sorted(namespec for namespec in done if not has_completed(history, namespec)):
        return [f"{name} shows {untrue} as completed"]
    for key in sorted(expected.keys() | shown.keys()):
        if expected.get(key) != shown.get(key):
            return [f"{name} shows {shown.get(key)}, the truth is {expected.get(key)}"]
    health = {each for tap in taps for each in _health_of(tap)}
    differing = health ^ set(view.health)
    if wrong := [h for h in differing if (h.application_name, h.process_name) not in uncertain]:
        return [f"{name} shows the health {view.health}, the truth differs in {wrong}"]
    if uncertain or view.plans:
        return []
    statuses = [status for status in expected.values() if status is not None]
    applications = sorted({status.application_name for status in statuses})
    drained = {intent.name for intent in view.intents if intent.wanted == "drained"}
    rules = _with_covered_pools(workload, taps)
    failing = {
        name: rule.required
        for name, rule in rules.items()
        if any(
            tap.address not in drained
            and tap.address in allowed_hosts(name, rule, history.configuration)
            and not _is_done_replica(agent, history, name, tap.address)
            for tap in lacks(name, rule, taps)
        )
    }
    for each in health:
        if each.state in FAILED_HEALTH:
            failing[each.namespec] = rules[each.namespec].required
    desired = agent.core._orchestrator.desired
    spare = {n for n in whys if desired.of_slot(n).is_surplus}
    spare |= {n for n, why in whys.items() if why and _is_absent(why) and is_omitted(history, n)}
    counted = [
        _counted(status, done)
        for status in statuses
        if f"{status.application_name}:{status.process_name}" not in spare
    ]
    truth = [
        _failing(reference_model.application_status(group, counted, rules), failing)
        for group in applications
    ]
    truth = [by_formula(status, counted, failing, taps, workload) for status in truth]
    return [
        f"{name} shows {one}, the truth is {other}"
        for one, other in zip_longest(view.applications, truth)
        if one != other
    ]


def _with_covered_pools(workload: Workload, taps: list[Tap]) -> dict[str, ProcessRule]:
    """Return the rules, in which one ready process of a `spread` pool makes the others optional."""
    ready = {
        info.namespec
        for tap in taps
        for info in tap.known.values()
        if info.state is ProcessState.RUNNING
        and (run := tap.runs.run(info.namespec))
        and run.health in (HealthState.NONE, HealthState.READY)
    }
    rules = dict(workload.process_rules)
    for name, rule in workload.process_rules.items():
        group, _, process = name.partition(":")
        if name in workload.indexes and workload.rules.application(group).is_spread:
            pool = (f"{group}:{each}" for each in (process, *workload.pool((group, process))))
            if any(each in ready and workload.process_rules[each].required for each in pool):
                rules[name] = replace(rule, required=False)
    return rules


def has_completed(history: History, namespec: str) -> bool:
    """Return whether a supervisord has recorded a completion, and no start has followed it.

    No host knows whether a run followed the completion if the two hosts were out of contact.
    """
    timeline = Timeline(history)

    def is_unreported(run: Run) -> bool:
        """Return whether it was started by hand on a silent host, which has never returned."""
        is_hidden = timeline.has_fault(run.host, run.start_s, run.start_s)
        is_manual = run.origin is Origin.SUPERVISORCTL
        return is_manual and is_hidden and not timeline.is_back(run.host, run.start_s)

    rule = history.configuration.programs.get(namespec)
    is_single = rule is None or rule.single
    runs = [run for run in history.runs if run.program == namespec]
    return any(
        run.ending is Ending.COMPLETED
        and all(
            other.start_s <= run.end_s or timeline.is_concurrent(other, run) or is_unreported(other)
            for other in runs
            if is_single or other.host == run.host
        )
        for run in runs
    )


def _health_of(tap: Tap) -> list[HealthStatus]:
    """Return the health that a supervisord has recorded for its processes, unless it is NONE."""
    return [
        HealthStatus(info.group, info.name, tap.address, run.health, run.health_reason)
        for info in tap.known.values()
        if (run := tap.runs.run(info.namespec)) is not None and run.health
    ]


def _is_shown_done(why: ProcessExplanation) -> bool:
    return any(slot.reason == Reason.COMPLETED for slot in why.slots)


def _is_absent(why: ProcessExplanation) -> bool:
    return any(slot.state is State.ABSENT and not slot.replica for slot in why.slots)


def _is_done_replica(agent: Agent, history: History, namespec: str, host: str) -> bool:
    """Return whether a replica has completed and is shown so, even after a reboot of its host."""
    runs = [run for run in history.runs if (run.program, run.host) == (namespec, host)]
    why = agent.core.why(namespec) if runs and runs[-1].ending is Ending.COMPLETED else None
    slots = why.slots if why is not None else ()
    return any((slot.replica, slot.reason) == (host, Reason.COMPLETED) for slot in slots)


def _counted(status: ProcessStatus, done: set[str]) -> ProcessStatus:
    """Return a status as its application counts it: a job that is done has exited."""
    name = f"{status.application_name}:{status.process_name}"
    is_done = status.state is ProcessState.STOPPED and name in done
    return replace(status, state=ProcessState.EXITED) if is_done else status


def lacks(name: str, rule: ProcessRule, taps: list[Tap]) -> list[Tap]:
    """Return the hosts that lack a replica of a program that runs elsewhere."""
    group, _, program = name.partition(":")
    known = [(tap, tap.known[group, program]) for tap in taps if (group, program) in tap.known]

    # A replica that is only being tried again does not run yet.
    runs = (tap.runs.run(name) for tap, info in known if info.state in _AWAKE)
    if rule.single or not any(run is None or run.has_started for run in runs):
        return []
    return [
        tap
        for tap, info in known
        if info.state not in PRESENT_STATES
        and (info.state is not ProcessState.EXITED or not info.expected or _has_crashed(tap, name))
    ]


def _has_crashed(tap: Tap, namespec: str) -> bool:
    """Return whether a run has failed, as a disabled one does that `autorestart` cannot renew."""
    run = tap.runs.run(namespec)
    return run is not None and run.phase is Phase.CRASHED


def _failing(status: ApplicationStatus, lacking: Mapping[str, bool]) -> ApplicationStatus:
    """Return the failures of an application with missing replicas. It fails only while it runs.

    Args:
        lacking: the programs of all applications that lack replicas, and whether they are required.
    """
    kinds = {lacking[name] for name in lacking if name.startswith(f"{status.application_name}:")}
    if status.state not in (ApplicationState.STARTING, ApplicationState.RUNNING):
        return status
    major = status.major_failure or True in kinds
    minor = status.minor_failure or False in kinds
    return replace(status, major_failure=major, minor_failure=minor)


def _expected(
    status: ProcessStatus | None,
    shown: ProcessStatus | None,
    why: ProcessExplanation | None,
    history: History,
) -> ProcessStatus | None:
    """Return the status of a process. One that is down is FATAL if it cannot be started."""
    if status is None or why is None:
        return status
    reasons = [Reason.RESTART_LIMIT, Reason.START_FAILED, Reason.START_OVERDUE]
    name = f"{status.application_name}:{status.process_name}"
    last = next((run for run in reversed(history.runs) if run.program == name), None)
    if last is not None and last.ending is Ending.START_FAILED:
        reasons.append(Reason.BACK_OFF)  # even if a clock that is ahead has dated a stop later
    if shown is not None and shown.state is ProcessState.FATAL:
        # A wait for its turn does not end a failure.
        reasons += [Reason.EARLIER_APPLICATION, Reason.EARLIER_PROGRAM]
    if any(slot.state is State.UNSCHEDULABLE or slot.reason in reasons for slot in why.slots):
        return replace(status, state=ProcessState.FATAL, expected_exit=True)
    return status


def _of_each_other(views: Mapping[str, ClusterView]) -> list[str]:
    first, *others = views
    for name in others:
        one = _statuses(views[first])
        other = _statuses(views[name])
        for key in sorted(one.keys() | other.keys()):
            if one.get(key) != other.get(key):
                return [f"{first} shows {key} {one.get(key)}, {name} shows {other.get(key)}"]
        if views[first].intents != views[name].intents:
            one_s = views[first].intents
            other_s = views[name].intents
            return [
                f"{first} knows {set(one_s) - set(other_s)}, not {name}, but the reverse of "
                f"{set(other_s) - set(one_s)}"
            ]
        if views[first].plans != views[name].plans:
            return [f"{first} shows {views[first].plans}, {name} {views[name].plans}"]
        if views[first].applications != views[name].applications:
            return [f"{first} and {name} differ in applications"]
    return []


def _statuses(view: ClusterView) -> Statuses:
    return {(p.application_name, p.process_name): _plain(p) for p in view.processes}


def _plain(status: ProcessStatus) -> tuple[object, ...]:
    at_s = status.last_event_time_s
    names = tuple(sorted(status.addresses))
    return (status.state, status.expected_exit, at_s, names)


def _tap_of(host: Host) -> Tap:
    return host.supervisord.tap if host.supervisord is not None else Tap(host.address)


def _ever_known(host: Host) -> set[tuple[str, str]]:
    return host.known_keys
