"""The table of pairs: its conditions and its commands. `exceptions.py` has the exceptions.

The *host* is the one on which the web server works, and the *standbys* are the other two.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from supvisors.domain.runs import Defect
from tests.simulation.pairs.cluster import Cluster
from tests.simulation.pairs.files import JOB, RELEASED, SHOP, WEB, WORKERS, Release
from tests.simulation.pairs.hosts import HOSTS, key_of
from tests.simulation.pairs.operators import Operator

FAILOVERS: Final = "together", "spread"
#: A host shuts down this long after the command has begun, and stays off for `DOWNTIME_S`.
REBOOT_AFTER_S: Final = 1.0
DOWNTIME_S: Final = 8.0
_DAY_S: Final = 86_400
#: The time of day at which the job is due.
_DUE_S: Final = 2 * 3600 + 30 * 60


@dataclass
class Stage:
    """A running cluster, and the facts that a condition passes on to a command.

    Attributes:
        drained: the host that the condition has drained, or ''.
        workers: how many workers the shop is scaled to.
    """

    cluster: Cluster
    operator: Operator
    is_together: bool
    drained: str = ""
    workers: int = len(WORKERS)

    @property
    def host(self) -> str:
        return self.cluster.host_of(WEB)

    @property
    def standbys(self) -> list[str]:
        """The other hosts, with a drained one last."""
        others = (name for name in HOSTS if name != self.host)
        return sorted(others, key=lambda name: name == self.drained)

    @property
    def release(self) -> Release:
        return self.cluster.hosts[self.host].release

    def programs_on(self, host: str) -> tuple[str, ...]:
        return tuple(self.cluster.hosts[host].working())


def with_addresses(release: Release, hosts: list[str], *, is_together: bool) -> Release:
    """Return a release whose web server may run only on some hosts."""
    header = "group:shop" if is_together else "program:web"
    return release.with_option(header, "addresses", ", ".join(hosts))


# --- conditions ----------------------------------------------------------------------------


@dataclass(frozen=True)
class Condition:
    """The state of the cluster in which a command is given.

    Attributes:
        prepare: brings that state about, once all programs work.
        meanwhile: is called when the command begins.
        option: a further option in the files, as its header, name and value.
        is_tied: the web server may run only on alpha.
        worker_stop_s: see `Cluster`.
    """

    prepare: Callable[[Stage], object] = lambda _stage: None
    meanwhile: Callable[[Stage], object] = lambda _stage: None
    option: tuple[str, str, str] | None = None
    is_tied: bool = False
    worker_stop_s: float = 0.0


def _drain_host(stage: Stage) -> None:
    stage.drained = stage.host
    stage.operator.drain(stage.host)


def _drain_in_vain(stage: Stage) -> None:
    """Drain the host, although the web server fits nowhere else."""
    host = stage.drained = stage.host
    stage.operator.run("drain", host, False)
    stage.cluster.pass_time(6.0)
    assert stage.host == host


def _overbook_host(stage: Stage) -> None:
    """Raise the loading of the running web server, so that it no longer fits beside the blog."""
    if stage.host != stage.cluster.host_of("blog:blog"):
        stage.operator.move("blog:*", stage.host)
    stage.operator.update(_heavier(stage, stage.release))


def _scale_down(stage: Stage) -> None:
    stage.workers = 1
    stage.operator.run("scale", "shop:worker", 1, True)


def _break(stage: Stage, namespec: str, symptom: str, hosts: list[str]) -> None:
    """Make a program fail when it next starts on one of some hosts."""
    for name in hosts:
        stage.cluster.hosts[name].symptoms.setdefault(key_of(namespec), []).append(symptom)


def _break_elsewhere(namespec: str, symptom: str, stage: Stage) -> None:
    """Make a program fail on all hosts but its own, as it does if they lack a Python module."""
    own = stage.cluster.host_of(namespec)
    _break(stage, namespec, symptom, [name for name in HOSTS if name != own])


def _break_worker_elsewhere(stage: Stage) -> None:
    worker = next(each for each in WORKERS if each in stage.programs_on(stage.host))
    _break_elsewhere(worker, "cannot start", stage)


def _fail_worker(stage: Stage) -> None:
    host = stage.cluster.hosts[stage.cluster.host_of(WORKERS[0])]
    _break(stage, WORKERS[0], "cannot start", list(HOSTS))
    host.configured.crash(key_of(WORKERS[0]))
    stage.cluster.pass_time(8.0)


def _run_job(stage: Stage) -> None:
    """Advance the wall clocks to the time at which the job is due."""
    cluster = stage.cluster
    ahead_s = (_DUE_S - 3 - cluster.console_host.wall_ns // 10**9) % _DAY_S
    for host in cluster.hosts.values():
        host.skew_s += ahead_s
    assert cluster.wait(lambda: JOB in cluster.working(), 30.0)


def _outdate_standbys(stage: Stage) -> None:
    stage.operator.update(stage.release.next(), without=stage.standbys)


def _make_standbys_unfit(stage: Stage) -> None:
    _break(stage, WEB, "cannot start", stage.standbys)
    for name in stage.standbys:
        stage.cluster.hosts[name].defects[WEB] = Defect.EXECUTABLE
        stage.cluster.hosts[name].configured.examine()


def _reboot(stage: Stage, host: str) -> None:
    assert host != stage.cluster.console_host.address

    def reboot() -> None:
        stage.cluster.note(f"{host} reboots")
        stage.cluster.hosts[host].reboot(DOWNTIME_S)

    stage.cluster.scheduler.schedule(REBOOT_AFTER_S, reboot)
    stage.cluster.busy_until_s = stage.cluster.now_s + REBOOT_AFTER_S + DOWNTIME_S + 3.0


_web_cannot_start: Final = partial(_break_elsewhere, WEB, "cannot start")

CONDITIONS: Final = {
    "healthy": Condition(),
    "host-nearly-full": Condition(option=("program:web", "expected_loading", "60")),
    "host-overbooked": Condition(_overbook_host),
    "drained": Condition(_drain_host),
    "stayed-on-drained": Condition(_drain_in_vain, is_tied=True),
    "paused": Condition(lambda stage: stage.operator.run("pause", "shop", "")),
    "worker-disabled": Condition(lambda stage: stage.operator.run("disable", WORKERS[1])),
    "scaled-down": Condition(_scale_down),
    "worker-failing": Condition(_fail_worker),
    "job-running": Condition(_run_job),
    "worker-stops-slowly": Condition(
        option=("program:worker", "stopwaitsecs", "120"), worker_stop_s=15.0
    ),
    "standbys-outdated": Condition(_outdate_standbys),
    "standbys-unfit": Condition(_make_standbys_unfit),
    "standbys-break-web": Condition(_web_cannot_start),
    "standbys-break-web-never-move": Condition(
        _web_cannot_start, option=("group:shop", "move_after", "never")
    ),
    "standbys-break-worker": Condition(_break_worker_elsewhere),
    "standbys-never-ready": Condition(partial(_break_elsewhere, WEB, "never ready")),
    "standby-reboots": Condition(meanwhile=lambda stage: _reboot(stage, stage.standbys[0])),
    "host-reboots": Condition(meanwhile=lambda stage: _reboot(stage, stage.host)),
}


# --- commands ------------------------------------------------------------------------------


@dataclass(frozen=True)
class Command:
    """What the operator does.

    Attributes:
        run: raises `CommandRejectedError` if the command line would exit with an error.
        concerns: the programs that may get another process.
        stops: the programs that are told to stop.
    """

    run: Callable[[], object]
    concerns: tuple[str, ...] = ()
    stops: tuple[str, ...] = ()


_Edit = Callable[[Stage, Release], Release]


def _same_placement(_stage: Stage, release: Release) -> Release:
    return release


def _on_each_host(_stage: Stage, release: Release) -> Release:
    return release.with_option("program:web", "instances", "each")


def _on_standbys(stage: Stage, release: Release) -> Release:
    return with_addresses(release, stage.standbys, is_together=stage.is_together)


def _heavier(_stage: Stage, release: Release) -> Release:
    """Return a release whose web server does not fit on one host with the blog."""
    return release.with_option("program:web", "expected_loading", "80")


def _good_update(edit: _Edit, stage: Stage) -> Command:
    release = edit(stage, stage.release.next())

    # If the web server must leave its host, the store has to follow it.
    may_move = stage.is_together and edit in (_on_standbys, _heavier)
    return Command(partial(stage.operator.update, release), SHOP if may_move else RELEASED)


def _bad_update(edit: _Edit, stage: Stage) -> Command:
    release = replace(edit(stage, stage.release.next()), defect="crashes soon")
    return Command(partial(stage.operator.update, release), RELEASED)


def _incomplete_update(stage: Stage) -> Command:
    release = replace(stage.release.next(), defect="cannot start", lacks_web=True)
    return Command(partial(stage.operator.update, release), RELEASED)


def _drain(stage: Stage) -> Command:
    return Command(partial(stage.operator.drain, stage.host), stage.programs_on(stage.host))


def _undrain(stage: Stage) -> Command:
    return Command(partial(stage.operator.run, "undrain", stage.drained or stage.host))


def _move(stage: Stage) -> Command:
    if stage.is_together:
        return Command(partial(stage.operator.move, "shop:*", stage.standbys[0]), SHOP)
    return Command(partial(stage.operator.move, WEB, stage.standbys[0]), (WEB,))


def _restart(stage: Stage) -> Command:
    arguments = "shop", "", "", "", 0, True, 0
    return Command(partial(stage.operator.run, "restart_programs", *arguments), SHOP)


def _stop_and_start(stage: Stage) -> Command:
    def run() -> None:
        stage.operator.run("stop_programs", "shop", "", True)
        stage.operator.run("start_programs", "shop", "", "", "", False, True)

    # The start undoes the stop, except that it does not repeat the job.
    return Command(run, SHOP, stops=(JOB,))


def _scale(stage: Stage) -> Command:
    count = 1 if stage.workers == len(WORKERS) else len(WORKERS)
    run = partial(stage.operator.run, "scale", "shop:worker", count, True)
    return Command(run, WORKERS[1:], stops=WORKERS[count:])


def _resume(stage: Stage) -> Command:
    return Command(partial(stage.operator.run, "resume", "shop", ""))


COMMANDS: Final[dict[str, Callable[[Stage], Command]]] = {
    "good-update": partial(_good_update, _same_placement),
    "good-update-instances": partial(_good_update, _on_each_host),
    "good-update-addresses": partial(_good_update, _on_standbys),
    "good-update-loading": partial(_good_update, _heavier),
    "bad-update": partial(_bad_update, _same_placement),
    "bad-update-instances": partial(_bad_update, _on_each_host),
    "bad-update-addresses": partial(_bad_update, _on_standbys),
    "bad-update-loading": partial(_bad_update, _heavier),
    "incomplete-update": _incomplete_update,
    "drain": _drain,
    "undrain": _undrain,
    "move": _move,
    "restart": _restart,
    "stop-and-start": _stop_and_start,
    "scale": _scale,
    "resume": _resume,
}

#: The commands that are variants of another one, which the test gives only in `WITH_VARIANTS` to
#: save time. Each condition keeps one placement option; `together` rejects `instances = each`.
_VARIANTS: Final = {
    "together": ("-instances", "-loading", "incomplete-update"),
    "spread": ("-addresses", "-loading", "incomplete-update"),
}
WITH_VARIANTS: Final = "healthy", "stayed-on-drained", "standbys-break-web"


def is_tested(failover: str, condition: str, command: str) -> bool:
    """Return whether the test runs a cell. The command line can also run the others."""
    return condition in WITH_VARIANTS or not command.endswith(_VARIANTS[failover])
