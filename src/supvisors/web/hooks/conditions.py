"""Derives the conditions that deserve an alert from a cluster summary, and describes them."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Any, Final, NamedTuple

from supvisors.api.control_socket import ClusterSummary
from supvisors.api.results import WarningBody
from supvisors.domain.model import AlarmStatus
from supvisors.domain.name_lists import first_names
from supvisors.domain.notice import (
    APPLICATION_PAUSED,
    HTTP_NOT_ANSWERING,
    NO_STANDBY,
    PROBLEM_OF_PHASE,
    PROGRAMS_SUSPENDED,
    REPORTED_BY,
    Notice,
    by_id,
    without_hint,
)
from supvisors.domain.patterns import OWN_GROUPS
from supvisors.wire.sync.cluster import Cluster

#: An alarm names at most this many hosts to which its application moves.
NAMES_MAX: Final = 3
#: A host's warning names at most this many applications. Pagers limit the length of a text.
AFFECTED_MAX: Final = 20
NO_MASTER_ALERT: Final = "warnings:no_master"
#: The warnings that all hosts derive alike, in addition to those about applications.
_SHARED_CODES: Final = frozenset(
    {
        *PROBLEM_OF_PHASE,
        "table_incomplete",
        "update_failed",
        "update_overdue",
        "label_unknown",
        "requirement_unknown",
        "self_fence_outdated",
        "still_running",
    }
)
_HTTP_SERVER: Final = "supvisors_http:supvisors_http"
_HOST_EVENTS: Final = {
    "host_silent": "{} stopped responding",
    "host_shut_down": "{} was shut down",
    "host_fenced": "{} was fenced",
    "agent_down": "the agent on {} is down",
    "supervisord_died": "the supervisord on {} died",
    "supervisord_not_responding": "the supervisord on {} does not respond",
}


class About(NamedTuple):
    """What an alarm or a warning concerns. All fields are empty for the whole cluster.

    Attributes:
        process: a namespec.
        addresses: the host that a warning is about, or the hosts of its process.
    """

    applications: tuple[str, ...] = ()
    process: str = ""
    addresses: tuple[str, ...] = ()

    @property
    def is_host(self) -> bool:
        """Whether it is a host itself."""
        return bool(self.addresses) and not self.applications


class Condition(NamedTuple):
    """The present state of an alarm or a warning, as this host sees it.

    Attributes:
        application: the application whose pause suspends it, or ''.
        is_shared: every host sees it. A clock skew, for example, depends on the observer.
        failed_process: for an alarm that a failing process has caused, the subject of that process.
        is_recovering: the alarm lasts only because its application is not Healthy yet. A host
            that has missed the failure, for example during its own restart, has no such alarm.
        code: that of the warning, or of the main problem behind the alarm.
        caused_by: the unavailable hosts that explain it, and '' if it has any other cause.
    """

    state: str
    text: str
    application: str = ""
    is_shared: bool = True
    failed_process: str = ""
    is_recovering: bool = False
    code: str = ""
    about: About = About()
    caused_by: frozenset[str] = frozenset()


def application_of(warning: WarningBody) -> str:
    """Return the application that a warning or its process belongs to, or ''."""
    kind, _, name = warning["subject"].partition(":")
    return name.partition(":")[0] if kind in ("application", "process") else ""


def paused_applications(summary: ClusterSummary) -> set[str]:
    """Return the names of the applications that an operator has paused."""
    pauses = (each for each in summary.warning_details if each["code"] == APPLICATION_PAUSED)
    return set(map(application_of, pauses))


def sees_cluster(summary: ClusterSummary) -> bool:
    """Return whether this host has a working master, so that its view is that of the cluster."""
    return summary.agent and bool(summary.master) and summary.quorum


def cannot_deliver(host: str, summary: ClusterSummary, cluster: Cluster) -> bool:
    """Return whether a host's HTTP server is known to be down, or one of its hooks to fail."""
    server = cluster.processes.get(_HTTP_SERVER)
    if server is not None and host not in server.addresses:
        return True

    own = (each for each in summary.warning_details if each["subject"] == f"host:{host}")
    return any(each["code"] in ("hook_failing", HTTP_NOT_ANSWERING) for each in own)


def period_with_all_servers(cluster: Cluster) -> tuple[int, int]:
    """Return from when to when the HTTP servers of all hosts have run, in Unix ms, or (0, 0)."""
    server = cluster.processes.get(_HTTP_SERVER)
    hosts = cluster.addresses.values()
    if server is None or len(server.addresses) < len(hosts):
        return 0, 0
    return 1000 * server.last_event_time_s, min((each.local_time_ms for each in hosts), default=0)


def alert_id(warning: WarningBody) -> str:
    """Return the ID of a warning's alert, which is the same for all phases of its problem."""
    if problem := PROBLEM_OF_PHASE.get(warning["code"]):
        return f"warnings:{problem}:{warning['subject']}".removesuffix(":")
    return f"warnings:{warning['id']}"


def host_alert_id(host: str) -> str:
    """Return the ID of the alert about a host that is down, or whose agent or supervisord is."""
    return alert_id(WarningBody(id="", code="host_silent", subject=f"host:{host}"))


def warning_conditions(summary: ClusterSummary) -> dict[str, Condition]:
    """Return the warnings by the IDs of their alerts."""
    problems = {each["id"]: each for each in summary.problems}
    found: dict[str, Condition] = {}
    for warning, text in zip(summary.warning_details, summary.warnings, strict=False):
        # Without a master nothing starts. That is one problem, and not one for each process.
        if warning["code"] == "process_down" and not summary.master:
            continue

        application = application_of(warning)
        is_shared = (
            bool(application) or warning["code"] in _SHARED_CODES or REPORTED_BY in warning["id"]
        )
        problem = problems.get(warning.get("problem", ""))
        about = _about(warning, problem, summary)
        condition = Condition("RAISED", text, application, is_shared)
        condition = condition._replace(code=warning["code"], about=about)

        if about.is_host and PROBLEM_OF_PHASE.get(warning["code"]) == "unavailable":
            affected = _affected_text(about.addresses[0], summary)
            title = without_hint(text)
            condition = condition._replace(text=title + affected + text.removeprefix(title))
        elif about.process and problem is not None:
            host = _host_behind(problem, summary)
            condition = condition._replace(caused_by=frozenset({host}))
        elif warning["code"] == NO_STANDBY:
            condition = condition._replace(caused_by=_unavailable_standbys(application, summary))
        found.setdefault(alert_id(warning), condition)
    return found


def _unavailable_standbys(application: str, summary: ClusterSummary) -> frozenset[str]:
    """Return the standbys of an application that are down, and have an alert of their own."""
    others = summary.standbys.get(application, {}).get("others", ())
    alerts = set(map(alert_id, summary.warning_details))
    down = (each["address"] for each in others if each["reason"] == "down")
    return frozenset(host for host in down if host_alert_id(host) in alerts)


def _about(
    warning: WarningBody, problem: Mapping[str, Any] | None, summary: ClusterSummary
) -> About:
    kind, _, name = warning["subject"].partition(":")
    if kind == "host":
        return About(addresses=(name,))
    if kind == "application":
        return About((name,))
    if kind == "process":
        copies = problem["processes"] if problem is not None else ()
        hosts = {each["address"] for each in copies if each["namespec"] == name} - {""}
        return About((application_of(warning),), name, tuple(sorted(hosts)))

    # A deployment can concern several applications, so its warning has no subject.
    for deployment in summary.deployments:
        if warning["id"] in by_id([Notice(warning["code"], "", item=str(deployment["number"]))]):
            return About(tuple(deployment["groups"]))
    return About()


def _host_behind(problem: Mapping[str, Any], summary: ClusterSummary) -> str:
    """Return the unavailable host that has caused a problem, or ''."""
    cause = next((e for e in summary.problems if e["id"] == problem.get("caused_by")), problem)
    kind, _, name = cause["subject"].partition(":")
    return name if kind == "host" else ""


def is_managed_and_down(application: str, summary: ClusterSummary) -> bool:
    """Return whether the cluster should keep an application serving, and it does not."""
    return application in summary.managed and summary.application_health.get(application) == "Down"


def _affected_text(host: str, summary: ClusterSummary) -> str:
    """Return a sentence that names the applications which a host's warning stands for, or ''."""
    caused = (each for each in summary.problems if _host_behind(each, summary) == host)
    names = {name for problem in caused for name in problem["applications"]}
    down = []
    degraded = []
    for name in sorted(names - OWN_GROUPS.keys()):
        if summary.application_health.get(name) != "Down":
            degraded.append(name)
        elif not is_managed_and_down(name, summary):
            down.append(name)

    text = ""
    for label, listed in (("Down", down), ("Degraded", degraded)):
        if listed:
            text += f". {label} as a result: {first_names(listed, AFFECTED_MAX)}"
    return text


def unrecovered(summary: ClusterSummary, alerts: Collection[str]) -> Iterator[str]:
    """Yield the alerts that must not end yet, even if they have no alarm or warning now."""
    # The agent that has just started, or has just got a master, has yet to raise the alarm.
    for name, level in summary.application_health.items():
        if level != "Healthy":
            yield f"alarm:{name}"

    # A disk stays full while its host cannot report it.
    reported = [key for key in alerts if REPORTED_BY in key]
    for warning in summary.warning_details:
        if PROBLEM_OF_PHASE.get(warning["code"]) == "unavailable":
            host = warning["subject"].partition(":")[2]
            yield from (key for key in reported if f"{REPORTED_BY}{host}:" in key)

    # A process has no warning while it is being restarted or moved.
    for problem in summary.problems:
        for process in problem["processes"]:
            if not process["has_moved"]:
                subject = f"process:{process['namespec']}"
                yield alert_id(WarningBody(id="", code="process_down", subject=subject))


def problems_of(application: str, summary: ClusterSummary) -> list[dict[str, Any]]:
    """Return the problems that still affect an application. The first explains its failure."""
    return [each for each in summary.problems if application in each["applications"]]


def alarm_condition(alarm: AlarmStatus, summary: ClusterSummary) -> Condition:
    """Return the condition of a failed application, with a text that names the main cause."""
    name = alarm.application_name
    problems = problems_of(name, summary)

    causes = [_describe(name, each, summary) for each in problems[:1]]
    subject = problems[0]["subject"] if problems else ""
    failed_process = subject if subject.startswith("process:") else ""

    hosts = [_host_behind(each, summary) for each in problems]
    if failed_process and hosts[0]:
        causes.insert(0, _HOST_EVENTS["host_shut_down"].format(hosts[0]))
        failed_process = ""

    if not summary.master:
        causes.append(f"reported by {summary.address}, which has no master and may be cut off")

    text = f"{name} is {alarm.state.name.lower()}"
    if causes:
        text += f": {'; '.join(causes)}"

    return Condition(
        alarm.state.name,
        text,
        name,
        failed_process=failed_process,
        is_recovering=summary.application_health.get(name) in ("Progressing", "Healthy"),
        code=problems[0]["code"] if problems else "",
        about=About((name,)),
        caused_by=frozenset(hosts),
    )


def _processes_of(application: str, problem: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return the processes of an application that still suffer from a problem."""
    prefix = f"{application}:"
    own = (each for each in problem["processes"] if each["namespec"].startswith(prefix))
    return [each for each in own if not each["has_moved"]]


def _describe(application: str, problem: Mapping[str, Any], summary: ClusterSummary) -> str:
    """Return what has happened, and for a lost host what becomes of the application."""
    kind, _, host = problem["subject"].partition(":")
    if kind != "host":
        text = f"{problem['title']}. {problem['reason'].removesuffix('.')}"

        # The application is about to move, and whoever is woken may want it to go now or to stay.
        is_waiting = any(each["command"] == "move_process" for each in problem["actions"])
        return f"{text}. Hint: {problem['hint']}" if is_waiting else text

    # The host itself works, and is usually the one that sends this alert.
    if problem["code"] == PROGRAMS_SUSPENDED:
        return str(problem["reason"].removesuffix("."))

    event = _HOST_EVENTS.get(problem["code"], "{} is unavailable").format(host)
    processes = _processes_of(application, problem)
    if not summary.master or not processes:
        return event

    if targets := sorted({each["address"] for each in processes if each["is_moving"]} - {host}):
        return f"{event}; moving to {' and '.join(targets[:NAMES_MAX])}"

    # The master chooses the new host only when the old copy must have stopped.
    if any(each["is_moving"] for each in processes):
        ready = summary.standbys.get(application, {}).get("ready", ())
        where = " or ".join(ready) if 0 < len(ready) <= NAMES_MAX else "another host"
        return f"{event}; moving to {where}"
    return f"{event}; {processes[0]['namespec']}: {processes[0]['reason']}"
