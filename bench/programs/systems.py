"""The actions that are timed on plain Supervisor, and on a cluster of three hosts."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, nullcontext
from functools import partial
from pathlib import Path
from typing import Final

from bench.programs.meter import Measurement, Meter, run
from bench.programs.shapes import ADDRESS, Shape
from supvisors.api.roles import Role
from supvisors.storage.tokens import TokenStore, new_token
from tests.support.live.cluster import LiveCluster, pause
from tests.support.live.harness import BASE, LiveHost, ReceivedEvents
from tests.support.ports import free_port
from tests.support.ui.browser import VIEWS, Tab, chromium, profile
from tests.support.web.harness import Caller

Rows = Iterator[tuple[str, Measurement]]

BOOT: Final = "First boot"
START: Final = "`start --all`"
STOP: Final = "`stop --all`"
DRAIN: Final = "`drain`"
POWER_CUT: Final = "Power cut of the busiest host"

#: Long enough for the last workers to pass `startsecs`, and for the agents to become idle.
SETTLE_S: Final = 4

_COMMANDS: Final = (
    "status",
    "status --json",
    "status --check",
    "why app0",
    "history",
    "stats",
    "tail {worker}",
    "what-if loss alpha",
    "what-if drain alpha",
    "what-if stop --all",
    "check",
    "cluster check",
    "cluster backup backup.json",
    "cluster update --dry-run",
    "signal CONT {worker}",
    "restart app0",
    "stop app0",
    "start app0",
    "move app0 gamma",
    "disable {worker}",
    "enable {worker}",
    "pause",
    "resume",
)
_SUPERVISORCTL: Final = ("status", "tail {worker}", "restart {worker}", "stop all", "start all")
_PATHS: Final = ("status", "processes", "applications", "summary", "cluster/incidents", "/metrics")


def _as_in_production(host: LiveHost) -> None:
    text = host.conf.read_text().replace("loglevel = debug", "loglevel = info\nminfds = 8192")
    host.conf.write_text(text)


def plain(directory: Path, shape: Shape) -> Rows:
    """Yield the measurements of one supervisord without the plugin."""
    directory.mkdir()
    host = LiveHost(directory)
    host.write(shape.text(), "", re.sub(r"\[rpcinterface:supvisors\]\n.*\n", "", BASE))
    _as_in_production(host)
    meter = Meter([host], has_agents=False)

    def boot() -> None:
        host.launch()
        meter.wait_for_workers(shape.workers)

    try:
        yield BOOT, meter.measure(boot, is_boot=True)
        pause(SETTLE_S)
        yield STOP, meter.measure(partial(run, host, "supervisorctl", "stop all"))
        yield START, meter.measure(partial(run, host, "supervisorctl", "start all"))
        yield from _supervisorctl(meter, host, shape)
    finally:
        host.clean()


def _supervisorctl(meter: Meter, host: LiveHost, shape: Shape) -> Rows:
    for line in _SUPERVISORCTL:
        action = partial(run, host, "supervisorctl", line.format(worker=shape.worker))
        yield f"`supervisorctl {line.format(worker='NAME')}`", meter.measure(action)


class _Cluster(LiveCluster):
    """Three hosts with default options, of which alpha has an HTTP server."""

    http_port = 0

    def _listen(self, name: str) -> AbstractContextManager[ReceivedEvents]:
        return nullcontext(ReceivedEvents())  # three clients would compete for the cores

    def deploy(self, programs: str) -> None:
        self.programs = programs
        self.http_port = self.http_port or free_port()
        for name, host in self.by_name.items():
            http = f"http_port = {self.http_port}" if name == "alpha" else ""
            self.write(name, self.names, f"state_dir = %(here)s/state\n{http}")
            host.environment[ADDRESS] = self.places[name].partition(":")[0]
            _as_in_production(host)


def supvisors(directory: Path, shape: Shape, *, has_all_commands: bool) -> Rows:
    """Yield the measurements of a cluster."""
    directory.mkdir()
    with ExitStack() as stack:
        cluster = _Cluster(directory, stack)
        stack.callback(cluster.clean)
        cluster.separate_nodes()
        cluster.deploy(shape.text())
        meter = Meter(list(cluster.by_name.values()), has_agents=True)

        def boot() -> None:
            for host in meter.hosts:
                host.launch()
            meter.wait_for_workers(shape.workers)

        def command(line: str) -> Callable[[], object]:
            return partial(run, meter.hosts[0], "supvisors", line)

        yield BOOT, meter.measure(boot, is_boot=True)
        pause(SETTLE_S)
        yield STOP, meter.measure(command("stop --all --yes"))
        yield START, meter.measure(command("start --all"))
        meter.wait_for_workers(shape.workers)

        if has_all_commands:
            yield from _other_commands(meter, cluster, shape)

        pause(SETTLE_S)
        yield DRAIN, meter.measure(command("drain alpha --yes"))
        meter.wait_for_workers(shape.workers, meter.hosts[1:])
        yield "`undrain`", meter.measure(command("undrain alpha"))
        pause(SETTLE_S)

        lost = _busiest(meter)
        meter.hosts.remove(lost)
        cluster.kill_host(lost.directory.name)
        yield POWER_CUT, meter.measure(partial(meter.wait_for_workers, shape.workers))


def _other_commands(meter: Meter, cluster: _Cluster, shape: Shape) -> Rows:
    yield from _supervisorctl(meter, _busiest(meter), shape)
    yield from _over_http(meter, cluster)

    command = partial(run, meter.hosts[0], "supvisors")
    for line in _COMMANDS:
        measured = meter.measure(partial(command, line.format(worker=shape.worker)))
        yield f"`{line.format(worker='NAME')}`", measured

    cluster.deploy(shape.text(release=1))
    update = partial(command, "cluster update --yes --healthy-time 0")
    yield "`cluster update` of one application", meter.measure(update)


def _busiest(meter: Meter) -> LiveHost:
    return max(meter.hosts, key=lambda host: len(host.children()))


def _over_http(meter: Meter, cluster: _Cluster) -> Rows:
    token, record = new_token("bench", Role.ADMIN, 0)
    TokenStore(str(cluster.directory / "alpha" / "state")).add(record)
    caller = Caller(cluster.http_port, token)

    def request(send: Callable[[str], object], path: str) -> None:
        response = send(path)
        assert getattr(response, "status", 0) == 200, f"the request for {path} has failed"

    for path in _PATHS:
        yield f"`GET {path}`", meter.measure(partial(request, caller.get, path))
    restart = "applications/app0/restart"
    yield f"`POST {restart}`", meter.measure(partial(request, caller.post, restart))

    with chromium() as browser, profile(browser) as context:
        tabs: list[Tab] = []

        def show(view: str) -> None:
            if not tabs:
                tabs.append(Tab(context, caller, view))
            tabs[0].go(view)
            tabs[0].wait_answered()

        for view in VIEWS:
            yield f"Web UI: {view}", meter.measure(partial(show, view))
