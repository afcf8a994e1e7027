"""The short output of `supvisors why`: the state, its cause, the next step and the failover."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from supvisors.api.results import ClusterProblemBody, ProcessBody, ProcessReasonBody, SlotBody
from supvisors.cli.remote.names import namespec_of
from supvisors.cli.show import causes
from supvisors.cli.show.causes import ago
from supvisors.cli.show.health import others_text, ready_text
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import AgentClient
from supvisors.domain.name_lists import listed, with_verb

#: The output explains at most this many processes, warnings, jobs and failing hosts each.
LINES_MAX: Final = 2
#: A prediction that takes longer, as in a very large cluster, gives way to the list of standbys.
PREDICTION_TIMEOUT_S: Final = 3.0

#: The states of a process, with those first that explain the states of other processes.
_STATE_ORDER: Final = (
    "failed",
    "unschedulable",
    "starting",
    "relocating",
    "stopping",
    "stopped_by_operator",
    "disabled",
    "stopped",
    "absent",
    "startable",
    "waiting_for_dependency",
    "blocked_by_failure",
    "outdated",
    "ready",
)
_IN_PROGRESS: Final = frozenset(
    {"starting", "relocating", "stopping", "startable", "waiting_for_dependency"}
)
_HELD: Final = frozenset({"stopped_by_operator", "disabled", "stopped"})

#: A label, such as "Cause", and its text.
Line = tuple[str, str]


class Explanation:
    """Explains some or all processes of one application.

    Raises:
        CommandError: the agent does not respond.
    """

    def __init__(self, agent: AgentClient, processes: Sequence[ProcessBody]) -> None:
        self._agent = agent
        self._status = agent.get_status()
        self._application = processes[0]["application_name"]
        self._processes = {namespec_of(each): each for each in processes}
        self._hosts = sorted({host for each in processes for host in each["addresses"]})
        self._jobs = [each for each in self._status["jobs"] if each["namespec"] in self._processes]
        self._health = self._status["application_health"].get(self._application)
        self._problem = causes.problem_of(self._status, self._processes)
        self._suspensions = [
            each
            for each in self._status.get("suspensions", [])
            if each["namespec"] in self._processes
            if self._processes[each["namespec"]]["addresses"] == [each["address"]]
        ]

        members = causes.members_of(self._status, self._application)
        self._is_application = len(processes) > 1 and set(members) <= self._processes.keys()
        self._name = self._application if self._is_application else listed(self._processes)

    def state(self) -> str:
        """Return the first line of the output, such as "shop is running on alpha."."""
        is_cut_off = not self._status["master"] and not causes.are_switched_off(self._status)
        return (
            f"{self._state()}, as far as this host can see." if is_cut_off else f"{self._state()}."
        )

    def _state(self) -> str:
        if self._suspensions:
            return causes.suspension_text(self._status, self._suspensions)

        where = f" on {listed(self._hosts)}" if self._hosts else ""
        if self._is_application and self._health == "Down":
            return f"{self._name} is down"
        if causes.is_last_known(self._hosts, set(causes.missing_hosts(self._status["addresses"]))):
            return f"{self._name}, last seen{where}, may be down"

        if not self._is_application:
            states = listed((each["statename"] for each in self._processes.values()), "or")
            return f"{with_verb(self._processes)} {states}{where}"

        if self._health == "Degraded":
            return f"{self._name} is degraded{where}"
        if self._health == "Progressing":
            return f"{self._name} has programs that are starting or stopping{where}"
        return f"{self._name} is running{where}" if where else f"{self._name} is not running"

    def lines(self) -> Iterator[Line]:
        """Yield the rest of the output."""
        if self._suspensions:
            yield from self._about_suspension()
            return

        masterless = causes.masterless_problem(self._status)
        if masterless is None:
            yield from self._own_lines()
            for text in self._failover():
                yield "Failover", text
            return

        cause = f"nothing can start here, because {causes.cause_of(self._status, masterless)}"
        if masterless["code"] == "table_incomplete":  # it has a master, but needs an operator
            yield "Warning" if self._hosts else "Cause", cause
        elif self._processes.keys().isdisjoint(causes.awaiting_master(self._status)):
            yield from self._own_lines()
            yield "Warning", cause
        else:
            yield from self._self_fencing()
            yield "Cause", cause
            yield "Next", "starts and failovers resume by themselves when the cluster has a master"

        if masterless["hint"]:
            yield "To do", masterless["hint"]

    def _own_lines(self) -> Iterator[Line]:
        yield from self._cause_and_outlook()
        if self._problem is None:
            for job in self._jobs[:LINES_MAX]:
                yield "Job", causes.about(job["namespec"], job["why"])
        for text in self._other_warnings()[:LINES_MAX]:
            yield "Warning", text

    # --- the cause, and what happens next ------------------------------------------------------

    def _about_suspension(self) -> Iterator[Line]:
        first = self._suspensions[0]
        yield "Cause", f"{first['why']}, so another host may start a replacement"
        yield "Next", "it continues when the contact returns, or is killed if it has been replaced"
        for problem in self._status["problems"]:
            if problem["cause"] == "suspended" and problem["subject"] == f"host:{first['address']}":
                yield "To do", problem["hint"]

    def _self_fencing(self) -> Iterator[Line]:
        facts = self._agent.get_process_facts(f"{self._application}:*")
        own = [each for each in facts if namespec_of(each) in self._processes]
        latest = max(own, key=lambda each: each["event_time_ms"], default=None)
        if latest is not None and latest["cause_code"] == "self_fence" and not self._hosts:
            age = ago(latest["event_time_ms"], self._status["now_ms"])
            host = latest["address"]
            yield "Cause", f"it stopped itself on {host} {age}, so that it cannot run twice"

    def _cause_and_outlook(self) -> Iterator[Line]:
        problem = self._problem
        unsettled = self._unsettled()

        # Nothing is wrong, although something may be starting or was stopped on purpose.
        if problem is None:
            if unsettled:
                yield from self._about_process(unsettled[0], unsettled[1:])
            else:
                yield from self._last_change()
            return

        # The states of the processes do not show the problem, for example between two crashes.
        affected = {each["namespec"] for each in problem["processes"]}
        is_related = any(each["namespec"] in affected for each in unsettled)
        if problem["cause"] == "crash_loop" or not is_related:
            yield from self._about_problem(problem)
            return

        # A process that is itself the cause has a more precise text than the problem.
        root = problem["subject"].removeprefix("process:")
        first, *others = sorted(
            unsettled, key=lambda each: (each["namespec"] != root, each["namespec"] not in affected)
        )
        if first["namespec"] != root or first["state"] == "waiting_for_dependency":
            yield "Cause", causes.cause_of(self._status, problem)
        yield from self._about_process(first, others)

        # The application recovers elsewhere, but only an operator can repair its host.
        if problem["cause"] == "supervisord_died":
            yield "To do", problem["hint"]

    def _about_problem(self, problem: ClusterProblemBody) -> Iterator[Line]:
        yield "Cause", causes.cause_of(self._status, problem)
        if problem["cause"] in ("crash_loop", "unhealthy"):
            yield "Cause", problem["processes"][0]["reason"]
        if problem["cause"] == "crash_loop":
            yield "Next", "it is started again after each crash"

        if problem["hint"]:
            yield "To do", problem["hint"]
        elif problem["subject"] == f"process:{self._application}:*":
            yield "To do", "see 'supvisors status' for the option, its file and its line"

    def _unsettled(self) -> list[ProcessReasonBody]:
        """Return the processes that do not simply run, the likely cause of the others first."""
        jobs = {each["namespec"] for each in self._jobs}
        found = []
        for each in self._agent.why_application(self._application):
            if each["namespec"] not in self._processes or each["state"] not in _STATE_ORDER:
                continue

            # With another reason, it keeps running although it should have restarted or moved.
            if each["state"] == "ready" and each["reason"] in ("", "completed"):
                continue

            # An idle job or a spare worker is nothing to explain beside a service that runs.
            is_spare = each["reason"] in ("not_requested", "surplus")
            if is_spare and (self._hosts or self._problem or each["namespec"] in jobs):
                continue
            found.append(each)
        return sorted(found, key=lambda each: _STATE_ORDER.index(each["state"]))

    def _about_process(
        self, first: ProcessReasonBody, others: Sequence[ProcessReasonBody]
    ) -> Iterator[Line]:
        name = first["namespec"]
        why = self._agent.why(name)
        slot = next((each for each in why["slots"] if each["state"] == first["state"]), None)

        is_stop = first["state"] in _HELD and not first["reason"] and why["wanted"] == "stopped"
        if is_stop:
            held = [name, *(each["namespec"] for each in others if each["state"] in _HELD)]
            is_whole = self._is_application and not self._hosts and len(held) > len(others)
            yield from self._about_stop(name, [self._application] if is_whole else held)
            return

        is_shared = bool(others) and all(each["why"] == first["why"] for each in others)
        is_whole = is_shared and self._is_application and not self._hosts
        yield "Cause", causes.about(self._application if is_whole else name, first["why"])
        if others and not is_whole:
            yield "Affected", listed(each["namespec"] for each in others)
        if slot is not None:
            yield from _outlook(slot)

    def _about_stop(self, namespec: str, stopped: Sequence[str]) -> Iterator[Line]:
        intents = [each for each in self._status["intents"] if each["name"] == namespec]
        for intent in intents[:1]:
            age = causes.age_of_stop(self._status, intent)
            yield "Cause", f"{intent['why']}, {age}"

        yield "Next", f"{with_verb(stopped, 'stays', 'stay')} stopped, also after a failover"
        target = stopped[0] if len(stopped) == 1 else self._application
        yield "To do", f"if that is not intended, run 'supvisors start {target}'"

    def _last_change(self) -> Iterator[Line]:
        """Yield the cause of the latest start, or of the latest change if nothing is running."""
        services = self._processes.keys() - {each["namespec"] for each in self._jobs}
        if not services:
            return

        facts = self._agent.get_process_facts(f"{self._application}:*")
        changed = [each for each in facts if namespec_of(each) in services and each["cause"]]
        running = [
            e for e in changed if e["address"] in self._processes[namespec_of(e)]["addresses"]
        ]
        latest = max(running or changed, key=lambda each: each["event_time_ms"], default=None)
        if latest is None:
            yield "Cause", "nothing has started it"
            yield "To do", f"if it should run, run 'supvisors start {min(services)}'"
            return

        # After the restart of one worker, its cause is not that of the whole application.
        is_shared = all(each["cause"] == latest["cause"] for each in running or changed)
        subject = "" if is_shared else f"{namespec_of(latest)}: "
        age = ago(latest["event_time_ms"], self._status["now_ms"])
        yield "Cause", f"{subject}{latest['cause']}, {age}"
        if self._status["master"]:
            yield "Next", "no start or stop is pending"

    def _other_warnings(self) -> list[str]:
        """Return the warnings about these processes that their worst problem does not include."""
        status = self._status
        subjects = {f"process:{name}" for name in self._processes}
        subjects.add(f"application:{self._application}")

        found = []
        for text, details in zip(status["warnings"], status["warning_details"], strict=True):
            is_shown = self._problem is not None and details.get("problem") == self._problem["id"]
            if details["subject"] in subjects and not is_shown:
                found.append(text)

        for update in status.get("deployments", []):
            is_current = update["has_warning"] or not update["has_ended"]
            is_listed = any(update["summary"] in text for text in found)
            if is_current and self._application in update["groups"] and not is_listed:
                found.append(update["summary"])
        return found

    # --- the failover --------------------------------------------------------------------------

    def _failover(self) -> list[str]:
        """Return what would happen if a host of these processes failed now."""
        # During an outage, the next failure is not the question.
        if not self._hosts or (self._problem is not None and self._health == "Down"):
            return []
        if len(self._hosts) > LINES_MAX:
            return [f"it runs on {len(self._hosts)} hosts; see 'supvisors what-if loss HOST'"]

        try:
            return [self._after_loss_of(host) for host in self._hosts]
        except CommandError:  # for example, there is no master, or the host is already silent
            standbys = self._status.get("standbys", {}).get(self._application)
            return [] if standbys is None else [f"ready standbys: {ready_text(standbys)}"]

    def _after_loss_of(self, host: str) -> str:
        plan = self._agent.with_timeout(PREDICTION_TIMEOUT_S).plan_loss(host)
        starts = [
            e for e in plan["steps"] if e["verb"] == "start" and e["namespec"] in self._processes
        ]
        jobs = {each["namespec"] for each in self._jobs}
        down = [name for name in plan["down"] if name in self._processes and name not in jobs]
        is_only_host = self._is_application and self._hosts == [host]

        effects = []
        if starts:
            moved = [self._name] if is_only_host and not down else [e["namespec"] for e in starts]
            targets = listed(each["address"] for each in starts)
            effects.append(f"{with_verb(moved, 'moves', 'move')} to {targets}")
        if down:
            lost = [self._name] if is_only_host and not starts else down
            effects.append(f"{with_verb(lost, 'stays', 'stay')} down")
        text = f"if {host} fails, {', and '.join(effects) or 'nothing is started in its place'}"

        standbys = self._status.get("standbys", {}).get(self._application)
        if standbys is not None and not standbys["ready_count"] and standbys["others"]:
            text += f". No standby is ready: {others_text(standbys)}"
        return text


def _outlook(slot: SlotBody) -> Iterator[Line]:
    """Yield what Supvisors does next about a process, and what an operator can do."""
    if slot["reason"] in ("back_off", "retrying"):
        yield "Next", "Supvisors keeps trying to start it"
    elif slot["state"] in ("blocked_by_failure", "unschedulable"):
        yield "Next", "it starts by itself as soon as it can"
    elif slot["reason"] == "fencing":
        yield "Next", "it starts by itself once the old copy is known not to work"
    elif slot["state"] in _IN_PROGRESS:
        yield "Next", "Supvisors continues by itself"

    if slot["hint"]:
        yield "To do", slot["hint"]
