"""A thousand hosts over three NATS servers, and a star of 300 members, checked against goals.

    make thousand                               all, about fifteen minutes
    make thousand ARGS="rest events"            some parts in NATS mode
    make thousand ARGS=security                 the cost of credentials and TLS
    make thousand ARGS=star                     the star alone
    make thousand ARGS="--hosts 200 launches"   `--help` has the other options

`bench/README.md` explains the method and lists the known misses. The exit status is 1 if a goal is
missed or a part cannot be completed.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, nullcontext, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from statistics import fmean

sys.path.insert(0, str(Path(__file__).parents[1]))

from bench.goals import Goal, Scorecard
from bench.hosts import cpu_s, wait_until
from bench.mesh import busy_loops
from bench.table import row
from tests.live.harness import wait_for
from tests.live.large_cluster import DIRECTORS, Event, LargeCluster, Shape, launched
from tests.live.members import PROCESSES

#: The steps run in this order on one cluster. The last two each remove a host.
STEPS = ("rest", "events", "server", "servers", "member", "master")
PARTS = ("launches", *STEPS, "rules", "security", "star")
#: A failed host is marked as SILENT within this time: the inactivity timeout plus one tick.
DETECTION_S = 6
#: After a NATS outage, failure detection waits one more inactivity timeout, and another one if
#: several hosts stop sending at once.
NATS_DETECTION_S = 16
OUTAGE_S = 8
TIMEOUT_S = 60
RULES_TIMEOUT_S = 300
LAUNCH_GOAL_S = 30


class Table:
    """Prints each result as soon as it is known, and records missed goals on the scorecard."""

    def __init__(self, score: Scorecard) -> None:
        self._score = score
        self._title = ""

    def begin(self, title: str, columns: tuple[str, str, str] = ("measured", "goal", "")) -> None:
        """Print the header of a new table."""
        self._title = title
        print()
        row(title, *columns)
        row("---", "---", "---", "---")

    def add(self, what: str, *values: float, most: float | None = None) -> None:
        """Print some figures; none of them may be above `most`."""
        shown = ", ".join(f"{round(value, 1):,g}" for value in values)
        if most is None:
            row(what, shown, "", "")
        else:
            is_met = self._score.check(Goal(f"{self._title}: {what}", most), *values)
            row(what, shown, most, "met" if is_met else "missed")

    def fail(self, what: str, reason: str) -> None:
        """Print and record a part that could not be completed."""
        self._score.fail(f"{self._title}: {what}", reason)
        row(what, reason, "", "missed")


class Trial:
    """The measurement steps for one running cluster."""

    def __init__(self, cluster: LargeCluster, table: Table, options: argparse.Namespace) -> None:
        self._cluster = cluster
        self._table = table
        self._options = options

    def launch(self, what: str) -> None:
        cluster = self._cluster
        cluster.wait_all(cluster.is_up, TIMEOUT_S)
        self._table.add(
            f"{what} → all RUNNING, s", time.monotonic() - cluster.launched_s, most=LAUNCH_GOAL_S
        )
        wait_until(DETECTION_S)
        by_members = sum(
            silent_count for _, silent_count in cluster.command_members("count").values()
        )
        self._table.add(
            "SILENT at directors, at members", cluster.silent_count(), by_members, most=0
        )

    def rules(self) -> None:
        cluster = self._cluster
        table = self._table
        cluster.wait_starts(PROCESSES, RULES_TIMEOUT_S)
        table.add(
            "launch → all processes started by rules, s", time.monotonic() - cluster.launched_s
        )
        cluster.wait_all(cluster.is_up, TIMEOUT_S)
        wrong = sum(
            events != 2 * PROCESSES for events, _ in cluster.command_members("count").values()
        )
        table.add("members where not each process was started once", wrong, most=0)
        began_s = time.monotonic()
        cluster.directors[cluster.master()].rpc().supvisors.restart_application("", "app0", False)
        cluster.wait_starts(PROCESSES + PROCESSES // 5, RULES_TIMEOUT_S)
        table.add("restart of an application of a fifth of them, s", time.monotonic() - began_s)
        table.add("SILENT meanwhile", cluster.silent_count(), most=0)
        table.add("leases given up", cluster.logged("master lease released"), most=0)
        self.rest()

    def rest(self) -> None:
        with self._expect_no_silent_host("at rest"), self._costs("at rest"):
            wait_until(self._options.rest)

    def events(self) -> None:
        cluster = self._cluster
        table = self._table
        rate = self._options.rate
        seconds = self._options.seconds / (3 if cluster.shape.is_star else 1)
        with self._expect_no_silent_host("under events"), self._costs("under events"):
            began_s = time.monotonic()
            sent = cluster.produce_events(rate, seconds)
            took_s = time.monotonic() - began_s
        table.add("events sent, and in how many s", sum(map(len, sent.values())), took_s)
        with suppress(AssertionError):  # the rows below report the failure
            cluster.wait_all(lambda view: not _wrong(sent, view.events), 10)
        wrong = [_wrong(sent, view.events) for view in cluster.views.values()]
        table.add("members whose events are not all at a director, once", *wrong, most=0)
        if cluster.nats_servers is not None:
            with suppress(AssertionError):
                wait_for(lambda: not _wrong(sent, cluster.stored()), timeout_s=10, every_s=1)
            table.add("the same in the stream", _wrong(sent, cluster.stored()), most=0)

    def server(self) -> None:
        servers = self._cluster.nats_servers
        assert servers is not None
        with self._expect_no_silent_host("one server killed"):
            servers.kill(0)
            wait_until(NATS_DETECTION_S)
        servers.start(0)

    def servers(self) -> None:
        cluster = self._cluster
        assert cluster.nats_servers is not None
        with self._expect_no_silent_host(f"all servers killed for {OUTAGE_S} s"):
            killed_s = time.monotonic()
            cluster.nats_servers.kill()
            wait_until(OUTAGE_S)
            cluster.nats_servers.start()
            began_s = time.monotonic()
            cluster.wait_all(lambda view: view.operates_since(killed_s), TIMEOUT_S)
            self._table.add("their start → OPERATION, s", time.monotonic() - began_s, most=15)
            wait_until(max(0, began_s + NATS_DETECTION_S - time.monotonic()))

    def member(self) -> None:
        cluster = self._cluster
        began_s = time.monotonic()
        name = cluster.members[len(cluster.members) // 2]
        cluster.command_members("die", name)
        cluster.wait_all(lambda view: view.addresses[name] == "SILENT", TIMEOUT_S)
        times = [dict(view.silent)[name] - began_s for view in cluster.views.values()]
        self._table.add("a member dies → SILENT at each director, s", *times, most=7)

    def master(self) -> None:
        cluster = self._cluster
        master = self._cluster.master()
        began_s = time.monotonic()
        cluster.kill_director(master)
        cluster.wait_all(lambda view: view.operates_since(began_s), TIMEOUT_S)
        times = [view.states[-1][1] - began_s for view in cluster.views.values()]
        self._table.add("the master's host is killed → OPERATION, s", *times, most=13)
        wait_until(DETECTION_S)
        silent = [n for p in cluster.views.values() for n, at_s in p.silent if at_s > began_s]
        self._table.add("others SILENT after that", len(set(silent) - {master}), most=0)

    @contextmanager
    def _expect_no_silent_host(self, when: str) -> Iterator[None]:
        before = self._cluster.silent_count()
        yield
        self._table.add(f"{when}: SILENT", self._cluster.silent_count() - before, most=0)

    @contextmanager
    def _costs(self, when: str) -> Iterator[None]:
        cluster = self._cluster
        master = self._cluster.master()
        names = sorted(cluster.directors, key=lambda name: name != master)
        agents = [cluster.directors[name].agent_pid() for name in names]
        servers = (
            [each.pid for each in cluster.nats_servers.processes.values()]
            if cluster.nats_servers
            else []
        )
        before = {pid: cpu_s(pid) for pid in (*agents, *servers)}
        began_s = time.monotonic()
        yield
        seconds = time.monotonic() - began_s
        shares = {pid: (cpu_s(pid) - used_s) / seconds * 100 for pid, used_s in before.items()}
        for who, pids, mb in (("master and directors", agents, 100), ("servers", servers, 150)):
            if pids:
                used = map(shares.__getitem__, pids)
                self._table.add(f"{when}: {who}, % of a core", *used, most=8)
                self._table.add(f"{when}: {who}, MB", *map(_resident_mb, pids), most=mb)


def _security_costs(cluster: LargeCluster, options: argparse.Namespace) -> dict[str, float]:
    """Measure the launch, idle cost and events of a cluster that was just started."""
    cluster.wait_all(cluster.is_up, TIMEOUT_S)
    figures = {"launch → all RUNNING, s": time.monotonic() - cluster.launched_s}
    assert cluster.nats_servers is not None
    groups = {
        "a director": [director.agent_pid() for director in cluster.directors.values()],
        "a server": [server.pid for server in cluster.nats_servers.processes.values()],
    }
    member_runners = [runner.pid for runner in cluster.member_runners]

    def used_s() -> dict[str, float]:
        means = {who: fmean(map(cpu_s, pids)) for who, pids in groups.items()}
        return {
            **means,
            "100 members": sum(map(cpu_s, member_runners)) * 100 / len(cluster.members),
        }

    @contextmanager
    def measured(when: str) -> Iterator[None]:
        before = used_s()
        began_s = time.monotonic()
        yield
        seconds = time.monotonic() - began_s
        for who, total_s in used_s().items():
            figures[f"{when}: {who}, % of a core"] = (total_s - before[who]) / seconds * 100
        for who, pids in groups.items():
            figures[f"{when}: {who}, MB"] = fmean(map(_resident_mb, pids))

    figures.update({f"launch: {who}, CPU s": total_s for who, total_s in used_s().items()})
    wait_until(DETECTION_S)  # the work of the launch continues for a few seconds
    with measured("at rest"):
        wait_until(options.rest)
    with measured("under events"):  # until all arrive, so that a backlog does not look cheap
        sent = cluster.produce_events(options.rate, options.seconds / 3)
        cluster.wait_all(lambda view: not _wrong(sent, view.events), TIMEOUT_S)
    wait_for(lambda: not _wrong(sent, cluster.stored()), cluster.summary, TIMEOUT_S, every_s=1)
    figures["hosts that became SILENT"] = cluster.silent_count()
    assert not cluster.errors(), cluster.summary()
    return figures


def _compare_security(
    directory: Path, shape: Shape, table: Table, options: argparse.Namespace
) -> None:
    """Print the same measurements without and with credentials and TLS."""
    table.begin(f"{shape.size:,} hosts", ("plain", "with credentials and TLS", "change"))
    columns = []
    for name, is_secured in (("plain", False), ("secured", True)):
        with launched(directory / name, replace(shape, is_secured=is_secured)) as cluster:
            try:
                columns.append(_security_costs(cluster, options))
            except AssertionError as error:
                table.fail(name, " ".join(str(error).split())[:1000])
                return
    plain, secured = columns
    for what, before in plain.items():
        change = f"{secured[what] / before - 1:+.0%}" if before else ""
        row(what, f"{before:,.1f}", f"{secured[what]:,.1f}", change)


def _wrong(sent: Mapping[str, list[Event]], found: Mapping[str, list[Event]]) -> int:
    return sum(found.get(name, []) != events for name, events in sent.items())


def _resident_mb(pid: int) -> float:
    text = Path(f"/proc/{pid}/status").read_text()
    return int(text.partition("VmRSS:")[2].split()[0]) * 1024 / 1e6


def _options(argv: list[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description="Check a large cluster against its goals.")
    add: Callable[..., object] = parser.add_argument
    add("parts", nargs="*", help=", ".join(PARTS))
    add("--hosts", type=int, default=1000, help="in NATS mode, including the directors")
    add("--star-members", type=int, default=300)
    add("--launches", type=int, default=10, help="every second one is beside two busy loops")
    add("--rest", type=float, default=20, help="seconds at rest")
    add("--rate", type=float, default=200, help="events in a second")
    add("--seconds", type=float, default=60, help="of events; star and security take a third")
    add("--processes", type=int, default=4, help="among which the members are shared out")
    add("--listed", action="store_true", help="the directors have all members in address_list")
    add("--walled", action="store_true", help="members' liveness probes refuse connections")
    add("--plain", action="store_true", help="use NATS without credentials and TLS")
    add("--keep", type=Path, help="a new directory for all logs, which stays")
    options = parser.parse_args(argv)
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"there is no part {unknown.pop()}: choose among {', '.join(PARTS)}")
    return options


def _run_steps(
    directory: Path,
    table: Table,
    options: argparse.Namespace,
    name: str,
    shape: Shape,
    steps: list[str],
) -> None:
    with launched(directory / name.replace(" ", "-"), shape) as cluster:
        trial = Trial(cluster, table, options)
        try:
            if not shape.is_managed:
                trial.launch(name)
            for step in steps:
                getattr(trial, step)()
            assert not cluster.errors(), cluster.summary()
        except AssertionError as error:
            table.fail(name, " ".join(str(error).split())[:1000])


def _run(directory: Path, table: Table, options: argparse.Namespace) -> None:
    run_cluster = partial(_run_steps, directory, table, options)
    parts = options.parts or PARTS
    rest = (options.listed, options.walled, options.processes)
    nats = Shape(options.hosts, False, *rest, is_secured=not options.plain)
    steps = [step for step in STEPS if step in parts]
    if steps or "launches" in parts:
        table.begin(
            f"{nats.size:,} hosts over three servers{' with credentials and TLS' * nats.is_secured}"
        )
    for number in range(1, options.launches + 1) if "launches" in parts else ():
        is_busy = number % 2 == 0
        with busy_loops(own_sessions=True) if is_busy else nullcontext():
            run_cluster(f"launch {number}{' beside two busy loops' * is_busy}", nats, [])
    if steps:
        run_cluster("launch", nats, steps)
    if "rules" in parts:
        table.begin(f"{nats.size:,} hosts whose processes the rules start")
        run_cluster("rules", replace(nats, is_managed=True), ["rules"])
    if "security" in parts:
        _compare_security(directory, nats, table, options)
    if "star" in parts:
        table.begin(f"a star of {options.star_members:,} members with keys")
        star = Shape(options.star_members + len(DIRECTORS), True, *rest)
        run_cluster("launch of the star", star, [step for step in STEPS if "server" not in step])


def main(argv: list[str] | None = None) -> int:
    """Run the selected parts, print their tables and return the exit status."""
    options = _options(argv)
    score = Scorecard()
    with ExitStack() as stack:
        made = options.keep or stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-"))
        Path(made).mkdir(exist_ok=True)
        _run(Path(made).resolve(), Table(score), options)
    return score.finish()


if __name__ == "__main__":
    sys.exit(main())
