"""Helpers for clusters with a rules file.

The default is `managed_rules.xml`, with four applications and twenty programs on three hosts.
"""

from __future__ import annotations

import os
import signal
from collections.abc import Collection, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from supvisors.domain.model import ProcessState
from tests.support.live.cluster import EVERY_S, QUICK, LiveCluster, cluster
from tests.support.live.harness import LiveHost, wait_for

RULES: Final = Path(__file__).with_name("managed_rules.xml")

#: A command that runs until it is stopped.
RUN_FOREVER: Final = "sleep 1000"
APPLICATIONS: Final[Mapping[str, Sequence[str]]] = {
    "storage": ("database", "loader", "cache", "backup"),
    "ingest": ("receiver", "decoder_0", "decoder_1", "decoder_2", "validator", "replay"),
    "shop": ("pricing", "basket", "web_0", "web_1", "web_2", "web_admin", "mailer"),
    "watch": ("collector", "alarm", "console"),
}
#: Unmanaged, and on every host.
PLAIN: Final = "ntp"
#: The command of the init job, which exits after a moment.
LOADER: Final = "sh -c 'sleep 0.3'"

#: A process event that a client received: namespec, address and state name.
Change = tuple[str, str, str]


def programs(
    applications: Mapping[str, Sequence[str]] = APPLICATIONS,
    commands: Mapping[str, str] | None = None,
    lines: Mapping[str, str] | None = None,
) -> str:
    """Return the sections of programs without `autostart`, and of the unmanaged `PLAIN`.

    Args:
        applications: the programs of each application.
        commands: the command of each program that does not use the default.
        lines: further lines for some programs, which override the defaults.
    """
    own = {"loader": LOADER, **(commands or {})}
    more = {"loader": "autorestart = false", **(lines or {})}
    written = [f"[program:{PLAIN}]", f"command = {RUN_FOREVER}", "startsecs = 0"]
    for application, names in applications.items():
        written += [f"[group:{application}]", f"programs = {', '.join(names)}"]
        for name in names:
            options = {"autostart": "false", "startsecs": "0", "startretries": "0"}
            for line in filter(None, more.get(name, "").splitlines()):
                option, _, value = line.partition(" = ")
                options[option] = value
            written += [f"[program:{name}]", f"command = {own.get(name, RUN_FOREVER)}"]
            written += [f"{option} = {value}" for option, value in options.items()]
    return "\n".join(written)


@contextmanager
def managed(
    directory: Path,
    rules: str | None = None,
    options: str = QUICK,
    written: str | None = None,
    **more: Any,
) -> Iterator[LiveCluster]:
    """Create a cluster whose hosts share one rules file, without starting it.

    Args:
        rules: the text of the rules file, by default that of `RULES`.
        options: further lines of `[supvisors]`.
        written: the program sections, by default `programs()`.
    """
    file = directory / "rules.xml"
    file.write_text(RULES.read_text() if rules is None else rules)
    lines = f"{options}\nrules_file = {file}\nstate_dir = %(here)s/state"
    with cluster(directory, options=lines, programs=written or programs(), **more) as made:
        yield made


def everywhere(hosts: LiveCluster, *names: str) -> list[LiveHost]:
    """Return the named hosts, or all hosts."""
    return [hosts.by_name[name] for name in names or hosts.names]


def stop_all(hosts: LiveCluster) -> None:
    """Stop all supervisords in parallel with SIGTERM."""
    with ThreadPoolExecutor(len(hosts.names)) as pool:
        list(pool.map(LiveHost.stop, everywhere(hosts)))


# --- processes -----------------------------------------------------------------------------


def copies(hosts: LiveCluster, namespec: str, *names: str) -> list[str]:
    """Return on which of these hosts, or of all, supervisord runs a process."""
    return [
        name
        for name in names or hosts.names
        if hosts.by_name[name].info(namespec)["statename"] == "RUNNING"
    ]


def wait_copies(hosts: LiveCluster, namespec: str, expected: Sequence[str], *names: str) -> None:
    """Wait until a process runs on exactly the expected hosts, and all agents show that.

    The clients have then received the change too, so it is not mistaken for a later event.

    Args:
        names: the hosts to check, by default all.
    """

    group, _, process = namespec.partition(":")

    def shown() -> list[dict[str, Any]]:
        rpcs = [host.rpc().supvisors for host in everywhere(hosts, *names)]
        bodies = [rpc.get_process_info(namespec)[0] for rpc in rpcs]
        for name in names or hosts.names:
            received = hosts.received[name]
            bodies += received.bodies("process", application_name=group, process_name=process)[-1:]
        return bodies

    def matches(body: dict[str, Any]) -> bool:
        is_up = not expected or body["statename"] == "RUNNING"
        return bool(is_up and body["addresses"] == [*expected])

    wait_for(
        lambda: copies(hosts, namespec, *names) == [*expected] and all(map(matches, shown())),
        lambda: (
            f"{namespec} on {expected}: {copies(hosts, namespec, *names)}, {shown()}"
            f"\n{hosts.logs()}"
        ),
        every_s=EVERY_S,
    )


def pid_of(hosts: LiveCluster, namespec: str, name: str) -> int:
    """Return the process id of a process on a host, 0 when it does not run there."""
    pid: int = hosts.by_name[name].info(namespec)["pid"]
    return pid


def crash(hosts: LiveCluster, namespec: str, name: str) -> None:
    """Kill a process on a host with SIGKILL."""
    os.kill(hosts.by_name[name].wait_state(namespec, "RUNNING")["pid"], signal.SIGKILL)


# --- received events -----------------------------------------------------------------------


def received_bodies(
    hosts: LiveCluster, observer: str, header: str, since: float = 0.0
) -> list[tuple[float, dict[str, Any]]]:
    """Return the arrival time and body of a client's messages with this header, in order.

    Args:
        since: a monotonic time, in seconds. Earlier messages are ignored.
    """
    received = hosts.received[observer]
    # Copy the times first, because the receiving thread appends to them first.
    pairs = zip(list(received.times), list(received.messages), strict=False)
    return [(at, body) for at, (name, body) in pairs if name == header and at >= since]


def changes(hosts: LiveCluster, observer: str, since: float = 0.0) -> list[Change]:
    """Return the process events that a host's client received, in order."""
    return [
        (f"{body['group']}:{body['name']}", body["address"], ProcessState(body["state"]).name)
        for _, body in received_bodies(hosts, observer, "event", since)
    ]


def application_states(
    hosts: LiveCluster, observer: str, application: str, since: float = 0.0
) -> list[str]:
    """Return the states of an application that a client received, without repetitions."""
    states: list[str] = []
    for _, body in received_bodies(hosts, observer, "application", since):
        if body["application_name"] == application and states[-1:] != [body["statename"]]:
            states.append(body["statename"])
    return states


def wait_changes(
    hosts: LiveCluster, observer: str, since: float, expected: Collection[Change]
) -> list[Change]:
    """Wait until a client has received the expected process events, and return all events."""
    wait_for(
        lambda: {*expected} <= {*changes(hosts, observer, since)},
        lambda: f"{expected}: {changes(hosts, observer, since)}\n{hosts.logs()}",
    )
    return changes(hosts, observer, since)


def wait_stages(
    hosts: LiveCluster,
    observer: str,
    since: float,
    stages: Sequence[Sequence[str]],
    begin: str,
    ends: Sequence[str],
) -> list[Change]:
    """Wait until a client has received the end of every stage, and check their order.

    Args:
        stages, begin, ends: as in `check_stages`.

    Returns:
        all process events that the client received.
    """
    names = {name for stage in stages for name in stage}

    def ended() -> set[str]:
        return {name for name, _, state in changes(hosts, observer, since) if state in ends}

    wait_for(lambda: names <= ended(), lambda: f"{names - ended()}\n{hosts.logs()}")
    received = changes(hosts, observer, since)
    check_stages(received, stages, begin, ends)
    return received


def check_stages(
    received: Sequence[Change], stages: Sequence[Sequence[str]], begin: str, ends: Sequence[str]
) -> None:
    """Assert that all processes of each stage finished before any of the next stage began.

    Args:
        stages: the namespecs of each stage.
        begin: the state with which a process begins its stage.
        ends: the states with which it finishes. The last such event is used.
    """
    positions = [
        (
            [i for i, (name, _, state) in enumerate(received) if name in stage and state == begin],
            [i for i, (name, _, state) in enumerate(received) if name in stage and state in ends],
        )
        for stage in stages
    ]
    for stage, (begins, finishes) in zip(stages, positions, strict=True):
        assert {received[i][0] for i in begins} == set(stage), (
            f"{stage} did not all begin: {received}"
        )
        assert {received[i][0] for i in finishes} == set(stage), (
            f"{stage} did not all end: {received}"
        )
    for (stage, (_, finishes)), (later, (begins, _)) in zip(
        zip(stages, positions, strict=True),
        list(zip(stages, positions, strict=True))[1:],
        strict=False,
    ):
        assert max(finishes) < min(begins), f"{later} began before {stage} had ended: {received}"
