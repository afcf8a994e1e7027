"""Describes the problems of a status: the worst in one sentence, and one warning for each cause.

The agent groups the findings into `problems`, and lists each cause before its effects; see
`core/explain/health.py`. This module only puts them into sentences.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence, Set
from typing import TYPE_CHECKING, Final, NamedTuple

from supvisors.cli.remote.names import namespec_of
from supvisors.domain.name_lists import listed, with_verb

if TYPE_CHECKING:
    from supvisors.api.results import (
        AddressBody,
        ClusterProblemBody,
        IntentBody,
        PlanBody,
        StatusBody,
        SuspensionBody,
        WarningBody,
    )

#: The groups of the agent and of the HTTP server.
OWN_GROUPS: Final = frozenset({"supvisors", "supvisors_http"})
#: The units for showing an age: the minimum age in seconds, the seconds per unit, and the name.
_AGE_UNITS: Final = ((172_800, 86_400, "days"), (7200, 3600, "h"), (120, 60, "min"), (0, 1, "s"))
#: A warning is followed by at most this many lines with its effects.
EFFECTS_MAX: Final = 4
_MISSING_HOST: Final = frozenset({"host_silent", "host_shut_down"})
#: What has happened to a host, by the code of its problem.
_HOST_EVENTS: Final = {
    "host_silent": "{host} stopped responding{age}",
    "host_down": "{host} stopped responding{age}",
    "host_shut_down": "{host} was shut down{age}",
    "agent_down": "the agent on {host} is down",
    "supervisord_died": "the supervisord on {host} has died",
    "programs_abandoned": "the supervisord on {host} has died",
    "supervisord_not_responding": "the supervisord on {host} does not respond",
}
_CLUSTER_STATES: Final = {
    "INITIALIZATION": "The cluster is starting.",
    "RESTARTING": "The cluster is restarting.",
    "SHUTTING_DOWN": "The cluster is shutting down.",
    "SHUTDOWN": "The cluster is shutting down.",
}


class CauseWarning(NamedTuple):
    """The warning about a cause, and short lines in place of the warnings that it explains."""

    text: str
    effects: tuple[str, ...] = ()


# --- the first line ----------------------------------------------------------------------------


def headline(status: StatusBody, part: StatusBody) -> str:
    """Return a sentence about the worst problem, or else about what is going on.

    Args:
        part: the part of `status` that the operator has asked for.
    """
    # A copy whose replacement works leaves its application Healthy.
    failed = {*_applications_at(part, "Down"), *_applications_at(part, "Degraded")}
    suspended = [
        e for e in status.get("suspensions", []) if application_of(e["namespec"]) in failed
    ]
    if suspended:
        return f"{suspension_text(status, suspended)}, because {suspended[0]['why']}."

    if masterless := masterless_problem(status):
        waiting = set(map(application_of, awaiting_master(status)))
        down = [name for name in _applications_at(part, "Down") if name in waiting]
        return _without_master(status, masterless, down, _out_of_sight(status, part))

    for level in ("Down", "Degraded"):
        if text := _about_applications(status, part, level):
            return text

    if part["problems"]:
        return f"{cause_of(status, part['problems'][0])}."
    if status["problems"]:
        return "This selection has no problems, but 'supvisors status' shows others."
    return _without_problems(status)


def suspension_text(status: StatusBody, suspensions: Sequence[SuspensionBody]) -> str:
    """Return a clause such as "shop was suspended on alpha 12 s ago" for the first host."""
    host = suspensions[0]["address"]
    own = {each["namespec"]: each["since_ms"] for each in suspensions if each["address"] == host}

    # An application is named only if none of its processes still works.
    alive = (namespec_of(each) for each in status["processes"] if each["addresses"])
    working = {application_of(name) for name in alive if name not in own}
    names = {name if application_of(name) in working else application_of(name) for name in own}
    age = ago(min(own.values()), status["now_ms"])
    return f"{with_verb(sorted(names), 'was', 'were')} suspended on {host} {age}"


def masterless_problem(status: StatusBody) -> ClusterProblemBody | None:
    """Return the problem that the cluster has no master or no quorum, if it has that."""
    return next((each for each in status["problems"] if each["cause"] == "no_master"), None)


def problem_of(status: StatusBody, namespecs: Collection[str]) -> ClusterProblemBody | None:
    """Return the problem that explains the failure of these processes."""
    # An application with invalid options is listed as `group:*`.
    names = {*namespecs, *(f"{application_of(name)}:*" for name in namespecs)}
    for problem in status["problems"]:
        if any(e["namespec"] in names and not e["has_moved"] for e in problem["processes"]):
            return problem
    return None


def members_of(status: StatusBody, application: str) -> list[str]:
    """Return the namespecs of an application's processes."""
    own = (each for each in status["processes"] if each["application_name"] == application)
    return [f"{application}:{each['process_name']}" for each in own]


def _applications_at(status: StatusBody, level: str) -> list[str]:
    health = status["application_health"]
    return [name for name in health if health[name] == level and name not in OWN_GROUPS]


def _about_applications(status: StatusBody, part: StatusBody, level: str) -> str:
    """Return a sentence about the first problem of the applications at a level, or ''."""
    applications = _applications_at(part, level)
    if not applications:
        return ""

    for problem in status["problems"]:
        names = [name for name in applications if name in problem["applications"]]
        if not names:
            continue

        # The agent lists a failed job last, so a problem without any application may precede it.
        if level == "Degraded" and _is_job(problem) and not all(map(_is_job, part["problems"][:1])):
            return ""
        return f"{with_verb(names)} {level.lower()}: {cause_of(status, problem)}."
    return f"{with_verb(applications)} {level.lower()}."


def _is_job(problem: ClusterProblemBody) -> bool:
    return problem["code"].startswith("job_")


def _out_of_sight(status: StatusBody, part: StatusBody) -> list[str]:
    """Return the applications in a part of a status that were last seen only on missing hosts."""
    hosts = defaultdict(set)
    for each in status["processes"]:
        hosts[each["application_name"]].update(each["addresses"])
    missing = set(missing_hosts(status["addresses"]))
    degraded = _applications_at(part, "Degraded")
    return [name for name in degraded if is_last_known(hosts[name], missing)]


def _without_master(
    status: StatusBody, problem: ClusterProblemBody, down: list[str], unseen: list[str]
) -> str:
    cause = cause_of(status, problem)
    missing = missing_hosts(status["addresses"])
    if problem["code"] != "no_quorum" or not missing:
        return f"Nothing can start here, because {cause}."

    # From one side of a partition, an application seems down although the other side runs it.
    if not are_switched_off(status):
        effect = "This host can take nothing over"
        if down:
            effect = f"{with_verb(down)} not running here"
        elif unseen:
            effect = f"{listed(unseen)} may be down"
        return f"{effect}, because {cause}. Check {listed(missing)}, and the network."

    effect = f"{with_verb(down)} down" if down else "Nothing can fail over"
    if len(status["addresses"]) <= 3 and "cluster" not in status:
        return f"{effect}, because {cause}. Start {listed(missing, 'or')}."
    return f"{effect}, because {cause}. Start more of them."


def _without_problems(status: StatusBody) -> str:
    if text := _CLUSTER_STATES.get(status["supvisors"]["statename"]):
        return text

    for deployment in status.get("deployments", []):
        if not deployment["has_ended"]:
            return f"No problems, and update {deployment['number']} is in progress."

    if changing := _applications_at(status, "Progressing"):
        return f"No problems, and programs of {listed(changing)} are starting or stopping."

    # An application that an operator has stopped is Healthy, but its users may not agree.
    idle = {e["application_name"] for e in status["applications"] if e["statename"] == "STOPPED"}
    held = _held(status)
    stopped = [application_of(name) if application_of(name) in idle else name for name in held]
    if stopped:
        return f"No problems, but an operator has stopped {listed(stopped)}."
    return "No problems."


def _held(status: StatusBody) -> list[str]:
    """Return the processes that run nowhere, and that an operator has stopped or disabled."""
    running = {namespec_of(each) for each in status["processes"] if each["addresses"]}
    intents = (each for each in status["intents"] if each["wanted"] in ("stopped", "disabled"))
    return [each["name"] for each in intents if each["name"] not in running]


# --- one cause ---------------------------------------------------------------------------------


def cause_of(status: StatusBody, problem: ClusterProblemBody) -> str:
    """Return a clause for a problem, such as "an operator stopped shop:redis 21 s ago"."""
    kind, _, name = problem["subject"].partition(":")
    if problem["cause"] == "no_master":
        return _why_no_master(status, problem)
    if problem["code"] in _HOST_EVENTS:
        return "; ".join([_host_event(status, problem), *_moves(status, problem)])

    own = [each for each in problem["processes"] if each["namespec"] == name]
    if kind != "process" or not own:
        return problem["title"]

    for intent in status["intents"]:
        is_held = intent["wanted"] in ("stopped", "disabled") and not intent["address"]
        if is_held and intent["name"] == name:
            return f"an operator {intent['wanted']} {name} {age_of_stop(status, intent)}"

    # It has no warning, and its own reason would only name the program for which it waits.
    for plan in status["plans"]:
        if problem["code"] == "process_failed" and name in plan["waiting"]:
            return plan_cause(plan)

    # The warning has the errors, and `why` has the time of the next attempt.
    if problem["code"] == "keeps_failing":
        return f"{name} keeps failing"
    if problem["code"] in ("crash_loop", "conflict", "check_failed"):
        return problem["title"]
    return about(name.removesuffix(":*"), own[0]["reason"])


def plan_cause(plan: PlanBody) -> str:
    """Return why a plan starts or stops its processes, without what it is waiting for."""
    return plan["why"].removesuffix("".join(f"; {wait}" for wait in plan["waits"]))


def ago(timestamp_ms: int, now_ms: int) -> str:
    """Return the age of a POSIX time, such as "5 min ago"."""
    age_s = max(0, now_ms - timestamp_ms) / 1000
    unit_s, unit = next((unit_s, unit) for least_s, unit_s, unit in _AGE_UNITS if age_s >= least_s)
    return f"{age_s / unit_s:.0f} {unit} ago"


def application_of(namespec: str) -> str:
    """Return the part of a namespec before its colon. `status` does not import `domain.model`."""
    return namespec.partition(":")[0]


def age_of_stop(status: StatusBody, intent: IntentBody) -> str:
    """Return how long ago an operator has stopped a process, such as "21 s ago"."""
    # The date of a `supervisorctl stop` only orders it after the previous command.
    stopped_ms = intent["date_ms"]
    for each in status["processes"]:
        if namespec_of(each) == intent["name"]:
            stopped_ms = max(stopped_ms, 1000 * each["last_event_time"])
    return ago(stopped_ms, status["now_ms"])


def about(name: str, reason: str) -> str:
    """Return one of the agent's reasons, which refer to a process as "it", with its name."""
    if reason.startswith("it "):
        return f"{name} {reason.removeprefix('it ')}"
    return f"{name}: {reason}"


def are_switched_off(status: StatusBody) -> bool:
    """Return whether all missing hosts are known to be off, so that nothing runs on them."""
    return set(missing_hosts(status["addresses"])) <= set(status["absent"])


def missing_hosts(hosts: Iterable[AddressBody]) -> list[str]:
    """Return the hosts whose present state is unknown."""
    return [each["address_name"] for each in hosts if each["statename"] != "RUNNING"]


def is_last_known(hosts: Collection[str], missing: Set[str]) -> bool:
    """Return whether something that was running on `hosts` may be down, as none of them reports."""
    return bool(hosts) and missing >= set(hosts)


def _why_no_master(status: StatusBody, problem: ClusterProblemBody) -> str:
    if problem["code"] == "directors_unreachable" and "cluster" in status:
        return f"this host cannot reach {listed(status['cluster']['directors'], 'or')}"
    if problem["code"] == "table_incomplete":
        return "too few hosts could read their assignment table"
    if problem["code"] in ("machine_excluded", "host_removed"):
        return "this host is not part of the cluster"
    if problem["code"] != "no_quorum":
        return "this host reaches no working master"

    # In a star, most hosts can be running although the few that vote are not.
    total = len(status["addresses"])
    running = total - len(missing_hosts(status["addresses"]))
    if 2 * running > total:
        return "too few of the hosts that elect the master can be reached"

    if are_switched_off(status):
        return f"only {running} of {total} hosts {'is' if running == 1 else 'are'} running"
    return f"only {running} of {total} hosts can be reached"


def _host_event(status: StatusBody, problem: ClusterProblemBody) -> str:
    host = problem["subject"].partition(":")[2]
    seen_ms = next((e["local_time"] for e in status["addresses"] if e["address_name"] == host), 0)
    age = f" {ago(seen_ms, status['now_ms'])}" if seen_ms else ""

    if problem["code"] == "host_silent" and not seen_ms:
        return f"{host} does not respond"
    return _HOST_EVENTS[problem["code"]].format(host=host, age=age)


def _moves(status: StatusBody, problem: ClusterProblemBody) -> Iterator[str]:
    """Yield a clause about the failover of a lost host's processes, if there is one."""
    processes = problem["processes"]
    if any(each["is_moving"] for each in processes):
        yield "the failover is in progress"
        return

    moved = [each for each in processes if each["has_moved"]]
    if not moved or problem["more"]:
        return

    # An application is named only if none of it was left behind.
    health = status["application_health"]
    names = []
    for each in moved:
        application = application_of(each["namespec"])
        names.append(application if health.get(application) == "Healthy" else each["namespec"])
    yield f"{listed(names)} moved to {listed(each['address'] for each in moved)}"


# --- the warnings ------------------------------------------------------------------------------


def warning_lines(status: StatusBody) -> list[str]:
    """Return all warnings, with a single line for one that several hosts report."""
    return _merged(list(zip(status["warnings"], status["warning_details"], strict=True)))


def _merged(warnings: list[tuple[str, WarningBody]]) -> list[str]:
    groups: dict[tuple[str, str], dict[str, str]] = {}
    for text, details in warnings:
        kind, _, name = details["subject"].partition(":")
        host = name if kind == "host" else ""
        groups.setdefault((kind, text.removeprefix(f"at {host}: ")), {})[host] = text

    lines = []
    for (_, shared), texts in groups.items():
        if len(texts) > 1:
            lines.append(f"at {', '.join(sorted(texts))}: {shared}")
        else:
            lines += texts.values()
    return lines


def warnings_by_cause(status: StatusBody) -> list[CauseWarning]:
    """Return one warning for each cause, the worst first."""
    problems = {each["id"]: each for each in status["problems"] if each["cause"] != "other"}
    masterless = masterless_problem(status)

    # A master that has just lost its quorum has no warning that could stand for the others.
    has_warning = masterless is not None and masterless["code"] != masterless["cause"]
    folded = _explained_by_missing_master(status) if has_warning else []

    by_problem = defaultdict(list)
    others = []
    for text, details in zip(status["warnings"], status["warning_details"], strict=True):
        if details.get("problem") in problems:
            by_problem[details["problem"]].append((text, details))
        else:
            others.append((text, details))

    found: list[CauseWarning] = []
    for key, problem in problems.items():
        if problem in folded:
            continue

        # The cause itself has no warning while it is being repaired, as during a restart.
        own = [text for text, each in by_problem[key] if each["subject"] == problem["subject"]]
        if not own:
            found += (CauseWarning(text) for text, _ in by_problem[key])
            continue

        if problem is masterless:
            effects = list(_effects_of_missing_master(status))
        else:
            effects = [*own[1:], *_effects(problem)]
        found.append(CauseWarning(own[0], _limited(effects)))

    return [*found, *map(CauseWarning, _merged(others))]


def _explained_by_missing_master(status: StatusBody) -> list[ClusterProblemBody]:
    """Return the problems of the missing hosts, and of processes that only wait for a master."""
    problems = status["problems"]
    causes = {e["id"] for e in problems if e["cause"] == "no_master" or e["code"] in _MISSING_HOST}
    return [e for e in problems if e["code"] in _MISSING_HOST or e.get("caused_by") in causes]


def awaiting_master(status: StatusBody) -> list[str]:
    """In a cluster without a master, return the processes that this or a missing host affects."""
    problems = _explained_by_missing_master(status)
    return [
        e["namespec"] for problem in problems for e in problem["processes"] if not e["has_moved"]
    ]


def _effects_of_missing_master(status: StatusBody) -> Iterator[str]:
    if affected := awaiting_master(status):
        yield f"affected: {listed(affected)}"

    parts = status["problems"]
    yield from (_host_event(status, each) for each in parts if each["code"] in _MISSING_HOST)


def _effects(problem: ClusterProblemBody) -> Iterator[str]:
    """Yield a line for each distinct effect of a problem on processes other than its subject."""
    by_reason = defaultdict(list)
    for each in sorted(problem["processes"], key=lambda each: each["has_moved"]):
        if f"process:{each['namespec']}" == problem["subject"]:
            continue

        if each["has_moved"]:
            reason = f"moved to {each['address']}"
        elif each["is_moving"]:
            reason = "moving to another host"
        else:
            reason = each["reason"]
        by_reason[reason].append(each["namespec"])

    for reason, names in by_reason.items():
        yield f"{listed(names)}: {reason}"
    if problem["more"]:
        yield f"{problem['more']} more processes are affected"


def _limited(effects: list[str]) -> tuple[str, ...]:
    if len(effects) <= EFFECTS_MAX:
        return tuple(effects)
    return (*effects[: EFFECTS_MAX - 1], "'supvisors status --all' lists every warning")
