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

#: In the order in which they are done to one site: the last ones leave it smaller.
STEPS = ("rest", "events", "server", "servers", "member", "master")
PARTS = ("launches", *STEPS, "rules", "security", "star")
#: A verdict that is on its way has come after this time: the inactivity limit and a tick.
VERDICT_S = 6
#: A hub gives one limit after its return, and one more to hosts that fall silent together.
HUB_VERDICT_S = 16
OUTAGE_S = 8
PATIENCE_S = 60
RULES_PATIENCE_S = 300
LAUNCH_GOAL_S = 30


class Table:
    """The rows, each printed as soon as it is known."""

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

    def __init__(self, site: LargeCluster, table: Table, options: argparse.Namespace) -> None:
        self._site = site
        self._table = table
        self._options = options

    def launch(self, what: str) -> None:
        site = self._site
        site.wait_all(site.is_up, PATIENCE_S)
        self._table.add(
            f"{what} → all RUNNING, s", time.monotonic() - site.launched_s, most=LAUNCH_GOAL_S
        )
        wait_until(VERDICT_S)
        by_members = sum(verdicts for _, verdicts in site.order("count").values())
        self._table.add("SILENT at directors, at members", site.verdicts(), by_members, most=0)

    def rules(self) -> None:
        site = self._site
        table = self._table
        site.wait_starts(PROCESSES, RULES_PATIENCE_S)
        table.add("launch → all processes started by rules, s", time.monotonic() - site.launched_s)
        site.wait_all(site.is_up, PATIENCE_S)
        wrong = sum(events != 2 * PROCESSES for events, _ in site.order("count").values())
        table.add("members where not each process was started once", wrong, most=0)
        began_s = time.monotonic()
        site.directors[site.master()].rpc().supvisors.restart_application("", "app0", False)
        site.wait_starts(PROCESSES + PROCESSES // 5, RULES_PATIENCE_S)
        table.add("restart of an application of a fifth of them, s", time.monotonic() - began_s)
        table.add("SILENT meanwhile", site.verdicts(), most=0)
        table.add("leases given up", site.logged("master lease released"), most=0)
        self.rest()

    def rest(self) -> None:
        with self._nobody_judged("at rest"), self._costs("at rest"):
            wait_until(self._options.rest)

    def events(self) -> None:
        site = self._site
        table = self._table
        rate = self._options.rate
        seconds = self._options.seconds / (3 if site.shape.is_star else 1)
        with self._nobody_judged("under events"), self._costs("under events"):
            began_s = time.monotonic()
            told = site.tell(rate, seconds)
            took_s = time.monotonic() - began_s
        table.add("events told, and in how many s", sum(map(len, told.values())), took_s)
        with suppress(AssertionError):  # the rows say what is wrong
            site.wait_all(lambda picture: not _wrong(told, picture.events), 10)
        wrong = [_wrong(told, picture.events) for picture in site.pictures.values()]
        table.add("members whose events are not all at a director, once", *wrong, most=0)
        if site.nats_servers is not None:
            with suppress(AssertionError):
                wait_for(lambda: not _wrong(told, site.stored()), timeout_s=10, every_s=1)
            table.add("the same in the stream", _wrong(told, site.stored()), most=0)

    def server(self) -> None:
        hub = self._site.nats_servers
        assert hub is not None
        with self._nobody_judged("one server killed"):
            hub.kill(0)
            wait_until(HUB_VERDICT_S)
        hub.start(0)

    def servers(self) -> None:
        site = self._site
        assert site.nats_servers is not None
        with self._nobody_judged(f"all servers killed for {OUTAGE_S} s"):
            killed_s = time.monotonic()
            site.nats_servers.kill()
            wait_until(OUTAGE_S)
            site.nats_servers.start()
            began_s = time.monotonic()
            site.wait_all(lambda picture: picture.operates_since(killed_s), PATIENCE_S)
            self._table.add("their start → OPERATION, s", time.monotonic() - began_s, most=15)
            wait_until(max(0, began_s + HUB_VERDICT_S - time.monotonic()))

    def member(self) -> None:
        site = self._site
        began_s = time.monotonic()
        name = site.members[len(site.members) // 2]
        site.order("die", name)
        site.wait_all(lambda picture: picture.addresses[name] == "SILENT", PATIENCE_S)
        times = [dict(picture.silent)[name] - began_s for picture in site.pictures.values()]
        self._table.add("a member dies → SILENT at each director, s", *times, most=7)

    def master(self) -> None:
        site = self._site
        master = self._site.master()
        began_s = time.monotonic()
        site.kill_director(master)
        site.wait_all(lambda picture: picture.operates_since(began_s), PATIENCE_S)
        times = [picture.states[-1][1] - began_s for picture in site.pictures.values()]
        self._table.add("the master's host is killed → OPERATION, s", *times, most=13)
        wait_until(VERDICT_S)
        judged = [n for p in site.pictures.values() for n, at_s in p.silent if at_s > began_s]
        self._table.add("others SILENT after that", len(set(judged) - {master}), most=0)

    @contextmanager
    def _nobody_judged(self, when: str) -> Iterator[None]:
        before = self._site.verdicts()
        yield
        self._table.add(f"{when}: SILENT", self._site.verdicts() - before, most=0)

    @contextmanager
    def _costs(self, when: str) -> Iterator[None]:
        site = self._site
        master = self._site.master()
        names = sorted(site.directors, key=lambda name: name != master)
        agents = [site.directors[name].agent_pid() for name in names]
        servers = (
            [each.pid for each in site.nats_servers.processes.values()] if site.nats_servers else []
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


def _security_costs(site: LargeCluster, options: argparse.Namespace) -> dict[str, float]:
    """Measure the launch, idle cost and events of a cluster that was just started."""
    site.wait_all(site.is_up, PATIENCE_S)
    figures = {"launch → all RUNNING, s": time.monotonic() - site.launched_s}
    assert site.nats_servers is not None
    groups = {
        "a director": [director.agent_pid() for director in site.directors.values()],
        "a server": [server.pid for server in site.nats_servers.processes.values()],
    }
    crowds = [crowd.pid for crowd in site.crowds]

    def used_s() -> dict[str, float]:
        means = {who: fmean(map(cpu_s, pids)) for who, pids in groups.items()}
        return {**means, "100 members": sum(map(cpu_s, crowds)) * 100 / len(site.members)}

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
    wait_until(VERDICT_S)  # the work of the launch continues for a few seconds
    with measured("at rest"):
        wait_until(options.rest)
    with measured("under events"):  # until all arrive, so that a backlog does not look cheap
        told = site.tell(options.rate, options.seconds / 3)
        site.wait_all(lambda picture: not _wrong(told, picture.events), PATIENCE_S)
    wait_for(lambda: not _wrong(told, site.stored()), site.summary, PATIENCE_S, every_s=1)
    figures["hosts that became SILENT"] = site.verdicts()
    assert not site.errors(), site.summary()
    return figures


def _compare_security(
    directory: Path, shape: Shape, table: Table, options: argparse.Namespace
) -> None:
    """Print the same measurements without and with credentials and TLS."""
    table.begin(f"{shape.size:,} hosts", ("plain", "with credentials and TLS", "change"))
    columns = []
    for name, is_secured in (("plain", False), ("secured", True)):
        with launched(directory / name, replace(shape, is_secured=is_secured)) as site:
            try:
                columns.append(_security_costs(site, options))
            except AssertionError as error:
                table.fail(name, " ".join(str(error).split())[:1000])
                return
    plain, secured = columns
    for what, before in plain.items():
        change = f"{secured[what] / before - 1:+.0%}" if before else ""
        row(what, f"{before:,.1f}", f"{secured[what]:,.1f}", change)


def _wrong(told: Mapping[str, list[Event]], found: Mapping[str, list[Event]]) -> int:
    return sum(found.get(name, []) != events for name, events in told.items())


def _resident_mb(pid: int) -> float:
    text = Path(f"/proc/{pid}/status").read_text()
    return int(text.partition("VmRSS:")[2].split()[0]) * 1024 / 1e6


def _options(argv: list[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description="Hold a large site to its goals.")
    add: Callable[..., object] = parser.add_argument
    add("parts", nargs="*", help=", ".join(PARTS))
    add("--hosts", type=int, default=1000, help="on the hub, the directors included")
    add("--star-members", type=int, default=300)
    add("--launches", type=int, default=10, help="every second one is beside two busy loops")
    add("--rest", type=float, default=20, help="seconds at rest")
    add("--rate", type=float, default=200, help="events in a second")
    add("--seconds", type=float, default=60, help="of events; star and security take a third")
    add("--processes", type=int, default=4, help="among which the members are shared out")
    add("--listed", action="store_true", help="the directors have all members in address_list")
    add("--walled", action="store_true", help="each member names a witness, whose port refuses")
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
    with launched(directory / name.replace(" ", "-"), shape) as site:
        trial = Trial(site, table, options)
        try:
            if not shape.is_managed:
                trial.launch(name)
            for step in steps:
                getattr(trial, step)()
            assert not site.errors(), site.summary()
        except AssertionError as error:
            table.fail(name, " ".join(str(error).split())[:1000])


def _run(directory: Path, table: Table, options: argparse.Namespace) -> None:
    on_site = partial(_run_steps, directory, table, options)
    parts = options.parts or PARTS
    rest = (options.listed, options.walled, options.processes)
    hub = Shape(options.hosts, False, *rest, is_secured=not options.plain)
    steps = [step for step in STEPS if step in parts]
    if steps or "launches" in parts:
        table.begin(
            f"{hub.size:,} hosts over three servers{' with credentials and TLS' * hub.is_secured}"
        )
    for number in range(1, options.launches + 1) if "launches" in parts else ():
        is_busy = number % 2 == 0
        with busy_loops(own_sessions=True) if is_busy else nullcontext():
            on_site(f"launch {number}{' beside two busy loops' * is_busy}", hub, [])
    if steps:
        on_site("launch", hub, steps)
    if "rules" in parts:
        table.begin(f"{hub.size:,} hosts whose processes the rules start")
        on_site("rules", replace(hub, is_managed=True), ["rules"])
    if "security" in parts:
        _compare_security(directory, hub, table, options)
    if "star" in parts:
        table.begin(f"a star of {options.star_members:,} members with keys")
        star = Shape(options.star_members + len(DIRECTORS), True, *rest)
        on_site("launch of the star", star, [step for step in STEPS if "server" not in step])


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
