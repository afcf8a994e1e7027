"""The events of the drill. Each one hits the host that runs the service, and then ends its fault.

If the service can work on another host, the fault lasts until the client gets responses again.
"""

from __future__ import annotations

import os
import signal
import stat
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from functools import partial

import psutil

from supvisors.domain.rules import MOVE_AFTER_S
from supvisors.domain.runs import STABLE_S
from tests.release.drill.cluster import RECOVERY_S, DrillCluster, wait_until
from tests.release.drill.observer import UNIT_CGROUP, copies_on
from tests.support.debian.hosts import Host
from tests.support.live.cluster import pause

PAUSE_S = 10.0
REDIS_OUTAGE_S = 90.0
#: The `move_after` of the event `full-disk`.
SHORT_WAIT_S = 15
#: How long the last host runs alone, so that it can react to the shutdown of the others.
ALONE_S = 10.0
#: How long the fault of a side program lasts. It exceeds three crashes, and Supervisor's retries.
SIDE_FAULT_S = 12.0
#: How long maintenance leaves the cluster without a master. It is several times a permit.
MAINTENANCE_S = 20.0


@dataclass(frozen=True)
class Event:
    """A fault, and a preparation that is not measured and leaves the service running.

    Attributes:
        faulty: the programs that the fault hits, or none if it hits a whole host.
        warning_s: how long its host is reported as an unfit standby after the repair.
        is_harmless: the event fails if any other program is restarted.
        loses_no_request: the event fails if the client gets any error.
        must_alert: the fault always lasts long enough for an alarm or a warning.
        is_paused: the event fails if it causes any alert.
        has_one_cause: the event fails if it alerts about more than the host and the shop.
        move_after_s: the shop's option during the event, or None for the default.
    """

    apply: Callable[[DrillCluster, Host], None]
    prepare: Callable[[DrillCluster], None] = lambda _: None
    faulty: tuple[str, ...] = ()
    warning_s: float = 0
    is_harmless: bool = False
    loses_no_request: bool = False
    must_alert: bool = True
    is_paused: bool = False
    has_one_cause: bool = False
    move_after_s: int | None = None

    def harm(self, restarts: list[str], failed_requests: int) -> Iterator[str]:
        """Yield a description of each effect that this event must not have."""
        if restarts and self.is_harmless:
            yield f"restarted without a fault: {', '.join(restarts)}"
        if failed_requests and self.loses_no_request:
            yield f"{failed_requests} requests failed"


def set_kill_mode(cluster: DrillCluster, *, mode: str) -> None:
    host = cluster.service_host()
    host.write("/run/systemd/system/supervisor.service.d/kill.conf", f"[Service]\nKillMode={mode}")
    host.run("systemctl daemon-reload")
    assert host.run("systemctl show --value --property KillMode supervisor") == mode


def set_role(cluster: DrillCluster, *, is_master: bool) -> None:
    """Cause elections until the host of the service is the master, or is a follower."""
    for _ in range(5):
        master = cluster.hosts[cluster.master()]
        if (master is cluster.service_host()) == is_master:
            return
        _replace_master(cluster, master)
    raise AssertionError("the host of the service did not get the required role")


def prepare_power_cut(cluster: DrillCluster, *, is_master: bool) -> None:
    """Give the service's host its role, and make the shop the only managed application there.

    The auditor is a managed application too, so its outage would rightly open its own incident.
    """
    set_role(cluster, is_master=is_master)

    host = cluster.service_host()
    if "RUNNING" in host.run("supervisorctl status auditor || true"):
        standby = next(name for name in cluster.hosts if name != host.name)
        host.run(f"supvisors move auditor {standby} --yes")


def _replace_master(cluster: DrillCluster, master: Host) -> None:
    master.run("supervisorctl stop supvisors")
    wait_until(lambda: cluster.master(without=master) not in ("", master.name), "an election")
    master.run("supervisorctl start supvisors")
    cluster.wait_until_settled()


def _shut_down(host: Host, command: str = "poweroff") -> None:
    host.attempt(command)  # the shutdown may kill the command itself
    wait_until(lambda: not host.is_on, f"the shutdown of {host.name}")
    host.power_off()


def _boot(*hosts: Host) -> None:
    for host in hosts:
        host.power_on()
    for host in hosts:
        host.wait_until_booted()


@contextmanager
def _disconnected(host: Host) -> Iterator[None]:
    """Drop all packets between the host and the others, including the client."""
    host.net.partition([host.name], [name for name in host.net.names if name != host.name])
    yield
    host.net.heal()


@contextmanager
def _ending(host: Host, program: str) -> Iterator[int]:
    """Yield the PID of a program's main process, and then wait until that copy has exited."""
    (copy,) = (copy for copy in copies_on(host) if copy.program == program)
    yield copy.process_group
    wait_until(lambda: copy not in copies_on(host), f"the exit of {program}")


def poweroff(cluster: DrillCluster, host: Host) -> None:
    _shut_down(host)
    cluster.wait_for_service()
    _boot(host)


def reboot(_: DrillCluster, host: Host) -> None:
    _shut_down(host, "reboot")
    _boot(host)


def restart_supervisor(_: DrillCluster, host: Host) -> None:
    host.run("systemctl restart supervisor")


def power_cut(cluster: DrillCluster, host: Host) -> None:
    host.power_off()
    cluster.wait_for_service()
    _boot(host)


def pause_host(_: DrillCluster, host: Host) -> None:
    with _disconnected(host):  # the kernel of a paused machine does not respond either
        (host.cgroup / "cgroup.freeze").write_text("1")
        pause(PAUSE_S)
        (host.cgroup / "cgroup.freeze").write_text("0")


def partition(cluster: DrillCluster, host: Host) -> None:
    with _disconnected(host):
        cluster.wait_for_service()


def send_signal(_: DrillCluster, host: Host, *, program: str, number: signal.Signals) -> None:
    with _ending(host, program) as pid:
        os.kill(pid, number)


def freeze(host: Host, processes: Iterable[psutil.Process]) -> None:
    """Make processes hang until they are killed.

    SIGSTOP is too mild, because the kernel sends SIGHUP and SIGCONT to the stopped processes of a
    process group when their parent exits.
    """
    cgroup = host.cgroup / UNIT_CGROUP / "frozen"
    cgroup.mkdir(exist_ok=True)
    (cgroup / "cgroup.freeze").write_text("1")
    for process in processes:
        with suppress(ProcessLookupError):
            (cgroup / "cgroup.procs").write_text(str(process.pid))


def hang(_: DrillCluster, host: Host) -> None:
    """Freeze gunicorn and its worker. Both hold the port, so both must be killed."""
    with _ending(host, "gunicorn") as pid:
        main = psutil.Process(pid)
        freeze(host, [main, *main.children()])


def full_disk(cluster: DrillCluster, host: Host, *, wait_s: int) -> None:
    """Make the worker crash at its first order after each start, on this host only."""
    begin_s = time.monotonic()
    with _ending(host, "celery"):
        host.run("ln -sf /dev/full /var/spool/orders")

    def has_redis_stopped() -> bool:
        return all(copy.program != "redis" for copy in copies_on(host))

    wait_until(has_redis_stopped, f"the move from {host.name}", wait_s + RECOVERY_S)
    stayed_s = time.monotonic() - begin_s
    cluster.wait_for_service()
    host.run("rm /var/spool/orders")
    assert stayed_s >= wait_s, f"the service has moved after only {stayed_s:.0f} s"


def _wait_for_move(cluster: DrillCluster, host: Host) -> None:
    wait_until(lambda: not copies_on(host), f"the end of the service on {host.name}")
    cluster.wait_for_service()


def frozen_supervisord(cluster: DrillCluster, host: Host) -> None:
    """Suspend supervisord, and then kill a program that its `autorestart` would start again."""
    pid = host.run("supervisorctl pid")
    host.run(f"kill -STOP {pid}")
    send_signal(cluster, host, program="redis", number=signal.SIGKILL)
    _wait_for_move(cluster, host)
    host.run(f"kill -CONT {pid}")


def hung_log_disk(cluster: DrillCluster, host: Host) -> None:
    """Move the worker's log to a disk that hangs, which blocks supervisord. Then kill Redis."""
    log = "/var/log/supervisor/shop-worker.log"
    reopen_logs = f"kill -USR2 {host.run('supervisorctl pid')}"
    with ExitStack() as stack:
        image = stack.enter_context(tempfile.NamedTemporaryFile()).name
        subprocess.run(["mkfs.ext4", "-q", image, "16M"], check=True)
        device = subprocess.check_output(["losetup", "--find", "--show", image], text=True).strip()
        stack.callback(subprocess.run, ["losetup", "--detach", device], check=True)
        os.mknod(host.path("/dev/logs"), stat.S_IFBLK, os.stat(device).st_rdev)
        host.run(f"mount /dev/logs /mnt && rm /dev/logs && ln -sf /mnt/log {log} && {reopen_logs}")
        stack.callback(host.run, f"rm {log} && {reopen_logs} && umount --lazy /mnt")
        host.wait_for("test -s /mnt/log")
        host.run("fsfreeze --freeze /mnt")
        stack.callback(host.run, "fsfreeze --unfreeze /mnt")
        host.wait_for("! timeout 2 supervisorctl pid")
        send_signal(cluster, host, program="redis", number=signal.SIGKILL)
        _wait_for_move(cluster, host)


def redis_outage(cluster: DrillCluster, host: Host) -> None:
    """Kill Redis, and prevent its start on every host. The worker then fails too."""
    for each in cluster.hosts.values():
        each.run("mv /srv/shop/redis.conf /srv/shop/redis.away")
    send_signal(cluster, host, program="redis", number=signal.SIGKILL)
    pause(REDIS_OUTAGE_S)
    for each in cluster.hosts.values():
        each.run("mv /srv/shop/redis.away /srv/shop/redis.conf")


def kill_mailer_three_times(cluster: DrillCluster, host: Host) -> None:
    for _ in range(3):
        host.wait_for("supervisorctl status shop:mailer | grep RUNNING")
        send_signal(cluster, host, program="mailer", number=signal.SIGKILL)


def break_everywhere(cluster: DrillCluster, host: Host, *, program: str) -> None:
    with _ending(host, program):
        for each in cluster.hosts.values():
            each.run(f"touch /run/{program}.fault")
    pause(SIDE_FAULT_S)
    for each in cluster.hosts.values():
        each.run(f"rm /run/{program}.fault")


def run_one_shot(cluster: DrillCluster, host: Host) -> None:
    host.run("rm -f /run/warmup && supervisorctl start shop:warmup")
    cluster.wait_for_service()
    assert host.run("cat /run/warmup") == "done", "the one-shot program was repeated"


def restart_on_each_host(cluster: DrillCluster, _: Host) -> None:
    for each in cluster.hosts.values():
        each.run("supervisorctl restart shop:mailer")


def staged_shutdown(cluster: DrillCluster, first: Host) -> None:
    """Shut down all hosts in turn. The first two cannot know that the last one is off too."""
    _shut_down(first)
    cluster.wait_for_service()
    second = cluster.service_host()
    _shut_down(second)
    pause(ALONE_S)
    (last,) = (host for host in cluster.hosts.values() if host.is_on)
    _shut_down(last)
    _boot(first, second)
    first.wait_for(f"supvisors status | grep -e '--confirm-off {last.name}'")
    first.wait_for(f"supvisors resume --confirm-off {last.name}")
    cluster.wait_for_service()
    _boot(last)


def shutdown_of_all(cluster: DrillCluster, host: Host) -> None:
    """Shut down all hosts at once, as a UPS does. The standbys must then run the service."""
    with ThreadPoolExecutor() as pool:
        list(pool.map(_shut_down, cluster.hosts.values()))
    _boot(*(each for each in cluster.hosts.values() if each is not host))
    cluster.wait_for_service()
    _boot(host)


@contextmanager
def _paused(cluster: DrillCluster, host: Host) -> Iterator[None]:
    """Pause all applications during some work, after which the service must be on its host."""
    host.run("supvisors pause --reason drill")
    yield
    cluster.wait_until_settled()
    host.run("supvisors resume")
    cluster.wait_until_settled()
    assert cluster.service_host() is host, "the paused service has moved"


def standbys_off(cluster: DrillCluster, host: Host) -> None:
    standbys = [each for each in cluster.hosts.values() if each is not host]
    for each in standbys:
        host.run(f"supvisors drain {each.name}")

    with _paused(cluster, host):
        for each in standbys:
            _shut_down(each)
        pause(MAINTENANCE_S)
        _boot(*standbys)

    for each in standbys:
        host.run(f"supvisors undrain {each.name}")


def agents_stopped(cluster: DrillCluster, host: Host) -> None:
    with _paused(cluster, host):
        for each in cluster.hosts.values():
            each.run("supervisorctl stop supvisors")
        pause(MAINTENANCE_S)
        for each in cluster.hosts.values():
            each.run("supervisorctl start supvisors")


def switch_reboot(cluster: DrillCluster, host: Host) -> None:
    """Disconnect all hosts from each other, and from the client."""
    with _paused(cluster, host):
        host.net.partition(*([name] for name in host.net.names))
        pause(MAINTENANCE_S)
        host.net.heal()


def package_upgrade(cluster: DrillCluster, host: Host) -> None:
    with _paused(cluster, host):
        restart_supervisor(cluster, host)


def pause_and_resume(cluster: DrillCluster) -> None:
    set_role(cluster, is_master=False)
    cluster.wait_for_end_of_alerts()  # now, so that the power cut follows the pause directly
    cluster.service_host().run("supvisors pause && supvisors resume")


_maintenance = partial(Event, must_alert=False, is_paused=True)
_LASTING = ("bad-job", "broken-dashboard")

#: Debian's unit has KillMode=process, and systemd's default is control-group.
DEFAULT_EVENTS = {
    **{
        f"{name}-{mode}": Event(
            apply, partial(set_kill_mode, mode=mode), must_alert=apply is poweroff
        )
        for mode in ("control-group", "process")
        for name, apply in (
            ("poweroff", poweroff),
            ("reboot", reboot),
            ("restart", restart_supervisor),
        )
    },
    **{
        name: Event(power_cut, partial(prepare_power_cut, is_master=is_master), has_one_cause=True)
        for name, is_master in (("power-cut-follower", False), ("power-cut-master", True))
    },
    "pause": Event(pause_host),
    "frozen-supervisord": Event(frozen_supervisord, warning_s=STABLE_S),
    "hung-log-disk": Event(hung_log_disk, warning_s=STABLE_S),
    "partition": Event(partition),
    "crash": Event(
        partial(send_signal, program="celery", number=signal.SIGKILL),
        faulty=("celery",),
        must_alert=False,
    ),
    "sigterm": Event(
        partial(send_signal, program="gunicorn", number=signal.SIGTERM),
        faulty=("gunicorn",),
        must_alert=False,
    ),
    "hang": Event(hang, faulty=("gunicorn",)),
    "full-disk": Event(
        partial(full_disk, wait_s=SHORT_WAIT_S),
        faulty=("celery",),
        move_after_s=SHORT_WAIT_S,
    ),
    # A move would restart the other programs.
    "redis-outage": Event(redis_outage, faulty=("redis", "celery"), is_harmless=True),
    **{
        name: Event(apply, faulty=(program,), is_harmless=True, must_alert=name in _LASTING)
        for name, apply, program in (
            ("worker-killed", kill_mailer_three_times, "mailer"),
            ("bad-job", partial(break_everywhere, program="mailer"), "mailer"),
            ("broken-dashboard", partial(break_everywhere, program="dashboard"), "dashboard"),
            ("one-shot", run_one_shot, "warmup"),
            ("restart-script", restart_on_each_host, "mailer"),
        )
    },
    "paused-standbys-off": _maintenance(standbys_off, is_harmless=True, loses_no_request=True),
    "paused-agents-stopped": _maintenance(agents_stopped, is_harmless=True, loses_no_request=True),
    "paused-switch-reboot": _maintenance(switch_reboot, is_harmless=True),
    "paused-package-upgrade": _maintenance(package_upgrade),
    "power-cut-after-resume": Event(power_cut, pause_and_resume),
    "staged-shutdown": Event(staged_shutdown),
    "shutdown-of-all": Event(shutdown_of_all),
}

#: The further event takes six minutes, and runs only if it is named.
EVENTS = {
    **DEFAULT_EVENTS,
    "full-disk-long-wait": Event(
        partial(full_disk, wait_s=MOVE_AFTER_S), faulty=("celery",), move_after_s=MOVE_AFTER_S
    ),
}
