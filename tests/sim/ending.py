"""What must run in the end, and what must not.

Holds: `undone`, the processes that nobody wants to be as they are, and nobody does anything about;
`left_down` and `unsaid`, what else is asked of the end.
Must not touch: the run.

It is weaker than the rules: whatever may excuse a process counts as an excuse.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from supvisors.core.cluster.intents import HELD
from supvisors.core.view import Why
from supvisors.model import (
    BY_COMMAND,
    BY_SHUTDOWN,
    PRESENT_STATES,
    ProcessInfo,
    ProcessState,
    RunningFailureStrategy,
)
from tests.sim.host import Agent, Host
from tests.sim.site import Site
from tests.sim.steering import Steering
from tests.sim.truth import lacks

S = ProcessState

#: The longest wait between two restarts is shorter.
SOON_S: Final = 25.0
#: Why something is stopped that starts again.
_BEGINS_ANEW: Final = re.compile(r"(restart_|rolling_|drain|RESTART)(?!.*an operator stopped it)")
_WHOLE: Final = frozenset(
    {RunningFailureStrategy.STOP_APPLICATION, RunningFailureStrategy.RESTART_APPLICATION}
)


@dataclass(frozen=True)
class Ending:
    """One process of a site with rules, as it is in the end.

    Attributes:
        master: the agent that leads.
        agents: all that live.
        infos: what the supervisords say, without those of an absent host.
    """

    name: str
    why: Why
    master: Agent
    agents: tuple[Agent, ...]
    infos: tuple[ProcessInfo, ...]

    @property
    def is_held(self) -> bool:
        return self.why.wanted is not None and self.why.wanted.wanted in HELD

    @property
    def is_enabled(self) -> bool:
        """Whether it may have been held when its turn came."""
        wanted = self.why.wanted
        return wanted is not None and wanted.wanted == "auto" and wanted.why.endswith("enable")

    @property
    def is_warned_of(self) -> bool:
        return any(line.startswith(f"{self.name} ") for line in self.master.view.warnings)

    @property
    def fits(self) -> bool:
        """Whether it could start somewhere."""
        return any(not why_not for _, why_not in self.why.places)


def undone(
    hosts: Mapping[str, Host], site: Site, steering: Steering, *, gentle: bool, now_s: float
) -> list[str]:
    """Return what is left to do that nobody does."""
    found = []
    for ending in _endings(hosts, site):
        if ending.is_held:
            if gentle and ending.name in steering.stopped_s and _is_running(ending):
                found.append(f"{ending.name} runs against {ending.why.wanted}")
        elif site.is_single(ending.name) and _is_forgotten(ending, site, steering, now_s):
            found.append(f"{ending.name} is {ending.why.status.state.name}: {ending.why}")
        elif where := _without_copy(ending, hosts):
            found.append(f"{ending.name} has no copy on {', '.join(where)}: {ending.why}")
    return found


def left_down(hosts: Mapping[str, Host], site: Site, steering: Steering) -> list[str]:
    """Return what was lost with its host, or stopped to start again, and is still down."""
    return [
        f"{ending.name} is {ending.why.status.state.name}: {ending.why}"
        for ending in _endings(hosts, site)
        if not ending.is_held and site.is_single(ending.name)
        if _is_left_down(ending, site, steering)
    ]


def unsaid(hosts: Mapping[str, Host], site: Site) -> list[str]:
    """Return what does not run, and no operator is warned of."""
    return [
        f"{ending.name}: {ending.why}"
        for ending in _endings(hosts, site)
        if not ending.is_held and _is_amiss(ending, site) and not ending.is_warned_of
    ]


def _endings(hosts: Mapping[str, Host], site: Site) -> Iterator[Ending]:
    # a member knows nothing of what was under way
    agents = [h.agent for h in hosts.values() if h.agent is not None and not h.setting.is_member]
    master = next((a for a in agents if a.view.master == a.host.address), None)
    if master is None or not master.view.has_quorum:
        return
    for name in site.ranks:
        group, _, program = name.partition(":")
        taps = [h.supervisord.tap for h in hosts.values() if h.supervisord is not None]
        infos = tuple(t.known[group, program] for t in taps if (group, program) in t.known)
        why = master.core.why(name)
        is_planned = any(name in (*p.active, *p.waiting) for p in master.view.plans)
        if why is not None and not is_planned:
            yield Ending(name, why, master, tuple(agents), infos)


def _is_running(ending: Ending) -> bool:
    """Tell whether what was stopped runs; what was only disabled may."""
    assert ending.why.wanted is not None, "it is held"
    awake = any(info.state in (S.STARTING, S.RUNNING, S.BACKOFF) for info in ending.infos)
    return ending.why.wanted.wanted == "stopped" and awake


def _without_copy(ending: Ending, hosts: Mapping[str, Host]) -> list[str]:
    """Return the hosts that lack a copy, which fits there, has not failed, and nobody stopped."""
    taps = [h.supervisord.tap for h in hosts.values() if h.supervisord is not None]
    fitting = {address for address, why_not in ending.why.places if not why_not}
    group, _, program = ending.name.partition(":")
    return [
        tap.address
        for tap in lacks(ending.name, ending.why.rule, taps)
        if tap.address in fitting
        and tap.known[group, program].state is S.STOPPED
        and tap.known[group, program].cause != BY_COMMAND
    ]


def _is_amiss(ending: Ending, site: Site) -> bool:
    """Tell whether a process runs nowhere that shall run by its rules, and is not done."""
    status, group = ending.why.status, ending.name.partition(":")[0]
    by_itself = site.rules.application(group).start_sequence > 0 < ending.why.rule.start_sequence
    is_held = any("an operator stopped it there" in why_not for _, why_not in ending.why.places)
    has_loaded = ending.why.wanted is not None and ending.why.rule.wait_exit
    is_done = status.state is S.EXITED and status.expected_exit
    return by_itself and not (status.addresses or is_done or has_loaded or is_held)


def _is_left_down(ending: Ending, site: Site, steering: Steering) -> bool:
    """Tell whether a process was lost with its host, or stopped to start again, and that is all."""
    why, group = ending.why, ending.name.partition(":")[0]
    if why.status.addresses or why.decided or ending.name not in steering.last:
        return False
    if any(given_up == group for _, given_up in steering.given_up):
        return False
    record, where, at_s = steering.last[ending.name]
    if record.state in (S.STOPPED, S.STOPPING):
        is_lost = record.cause == BY_SHUTDOWN
        is_to_start = _BEGINS_ANEW.search(record.cause) is not None
    else:
        is_lost, is_to_start = record.state in PRESENT_STATES or record.again, False
    if is_lost:  # and the master has heard that it ran there
        heard = [change for change in why.transitions[-1:] if change.after in PRESENT_STATES]
        return [change.address for change in heard] == [where] and not dict(why.places)[where]
    # an operator has held it since, and let it go
    is_freed = why.wanted is not None and why.wanted.wanted == "auto"
    if is_freed and why.wanted is not None and not record.cause.startswith(why.wanted.why):
        is_to_start = is_to_start and why.wanted.stamp < record.wall_ns
    is_to_start = is_to_start and not ending.is_enabled
    followers = steering.followers.get(record.cause.partition(", rank ")[0], ())
    is_known = any(agent.boot in followers for agent in ending.agents)
    # without a word of the plan, the master needs the cause of the stop
    is_told = ending.master.started_s < at_s and any(i.cause == record.cause for i in ending.infos)
    is_to_start = is_to_start and steering.declared_s.get(ending.name, 0.0) < at_s
    return is_to_start and ending.fits and (is_known or is_told)


def _has_heard_it_fail(why: Why) -> bool:
    states = [change.after for change in why.transitions]
    return S.RUNNING in states and states[-1] in (S.EXITED, S.FATAL)


def _is_forgotten(ending: Ending, site: Site, steering: Steering, now_s: float) -> bool:
    if ending.why.status.addresses or ending.why.decided or not ending.fits:
        return False
    group = ending.name.partition(":")[0]
    updated_s, wanted = steering.updated_s.get(ending.name), ending.why.wanted
    if ending.is_enabled:
        return False
    is_ranked = site.rules.application(group).start_sequence > 0 < ending.why.rule.start_sequence
    if updated_s is not None and now_s - updated_s > SOON_S:  # and nothing was heard of it since
        # what no rule starts is started again only by a master that has heard of its run
        # and so is what has ended on another host before: the rules leave that alone
        is_new = not (ending.why.status.last_event_time_s or any(i.event_ns for i in ending.infos))
        is_known = (is_ranked and is_new) or ending.why.transitions != ()
        return is_known and not any(given_up == group for _, given_up in steering.given_up)
    has_run = ending.why.transitions != () or ending.why.status.last_event_time_s != 0
    if not (has_run or any(info.event_ns for info in ending.infos)) and wanted is None:
        given_up = (ending.master.boot, group) in steering.given_up or any(
            name.startswith(f"{group}:") and name in steering.failed_s  # it may have had no plan
            for name, rule in site.ranks.items()
            if rule.running_failure_strategy is RunningFailureStrategy.STOP_APPLICATION
        )
        return is_ranked and not given_up and ending.why.status.state is S.STOPPED
    if ending.why.wanted is not None and ending.why.wanted.wanted == "auto":
        return False  # it may have been held when it failed
    failed_s = steering.failed_s.get(ending.name)
    if failed_s is None or now_s - failed_s < SOON_S or not _has_heard_it_fail(ending.why):
        return False
    strategies = {
        r.running_failure_strategy for n, r in site.ranks.items() if n.startswith(f"{group}:")
    }
    is_own = ending.why.rule.running_failure_strategy is RunningFailureStrategy.RESTART_PROCESS
    return is_own and not strategies & _WHOLE and not ending.why.rule.wait_exit
