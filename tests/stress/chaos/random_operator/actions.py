"""The operator's actions. Each widens the expectations first, and narrows them if it succeeds."""

from __future__ import annotations

import random
import time
from collections.abc import Callable, Collection, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Final

from tests.stress.chaos.faults import Kind, PlannedFault, host_faults
from tests.stress.chaos.random_operator.cluster import FAULT_KINDS, HOSTS, ShopCluster
from tests.stress.chaos.random_operator.expectations import (
    BrokenPromiseError,
    Expectations,
    Promise,
)
from tests.stress.chaos.random_operator.observer import Copy
from tests.stress.chaos.random_operator.releases import POOL_SIZE, Quality, edited
from tests.support.live.cluster import pause

#: The healthy time is short, but longer than a crashing release works.
UPDATE: Final = "supvisors cluster update --yes --healthy-time 3"
#: A signal has ended a process within this time.
SIGNAL_S: Final = 15.0
#: If a command wrongly moves the shop, Redis has stopped within this time.
REACTION_S: Final = 10.0
#: Without a pause, a host that is disconnected for this time would stop the shop.
NETWORK_WORK_S: Final = 20.0


@dataclass
class Operator:
    """Performs one action, whose details come from `rng`.

    Attributes:
        concurrent: the action that a colleague performs, or the fault that happens, meanwhile.

    Raises:
        BrokenPromiseError: the exit status of a command contradicts the process tables.
    """

    cluster: ShopCluster
    expected: Expectations
    rng: random.Random
    concurrent: Action | None = None

    # --- editing and loading the file ------------------------------------------------------

    def edit(self) -> None:
        base = self.expected.correct
        release = edited(base, len(self.expected.releases), self.rng)
        self.expected.add_release(release, time.time())
        if release.quality is Quality.GOOD:
            self.expected.correct = release

        self.cluster.comment(f"release {release.number} is {release.quality}:")
        for title in base.sections | release.sections:
            old, new = (each.sections.get(title, {}) for each in (base, release))
            for option in old | new:
                if old.get(option) != new.get(option):
                    self.cluster.comment(f"  [{title}] {option} = {new.get(option, '(removed)')}")

        for host in self.rng.sample(HOSTS, self.rng.choice([1, 2, 3, 3, 3, 3])):
            self.cluster.install(host, release)
            self.expected.files[host] = release

    def cluster_update(self) -> None:
        expected = self.expected
        before = set(expected.loaded)
        files = set(expected.files.values())
        was_serving = expected.must_serve()
        self._expect_update()

        status = self.cluster.run(self._any_host(), UPDATE).status
        if self.concurrent:
            return

        # In a cluster that was working, a failed update has been reverted.
        if status != 0 and expected.is_calm:
            expected.loaded = before

        # Some hosts have kept the previous file. They must not serve it without a warning.
        if len(files) > 1:
            is_one_behind = len(before) == 1 and files == {*before, expected.correct}
            if status == 0 and is_one_behind:
                expected.superseded = before
            return

        # Without a running web server, nothing shows that a release is broken.
        (release,) = files
        if expected.is_calm and was_serving and release not in before:
            is_good = release.quality is Quality.GOOD
            self._require(is_good == (status == 0), f"a {release.quality} release gave {status}")

        if status == 0:
            expected.has_deployed(release, time.time())
            self._require_files_in_use(HOSTS)

    def interrupted_update(self) -> None:
        self._expect_update()
        name = self.rng.choice(["INT", "HUP", "KILL"])
        after_s = self.rng.uniform(1, 7)
        self.cluster.run(self._any_host(), f"timeout --signal {name} {after_s:.1f} {UPDATE}")

    def supervisorctl_update(self) -> None:
        hosts = self._some_hosts()
        self._expect_load(hosts)
        if self._run_on(hosts, "supervisorctl update"):
            self._require_files_in_use(hosts if self.expected.is_calm else ())
        else:
            # See "An interrupted `supervisorctl update`" in docs/guarantees.md.
            self.expected.may_stop(self.expected.named("all"))

    def supervisorctl_reload(self) -> None:
        hosts = self._some_hosts()
        self._expect_load(hosts)
        self._run_on(hosts, "supervisorctl reload")
        pause(3)  # the command returns before the reload begins

    def reboot(self) -> None:
        host = self._any_host()
        self._expect_load([host])
        with self.cluster.switched_off(host, is_orderly=True):
            pause(self.rng.uniform(0, 5))

    def _require_files_in_use(self, hosts: Sequence[str]) -> None:
        for copy in self.cluster.observer.copies():
            if copy.host in hosts:
                defined = {
                    (p.namespec, p.version) for p in self.expected.files[copy.host].programs()
                }
                self._require((copy.namespec, copy.version) in defined, f"{copy} was not updated")

    def _expect_update(self) -> None:
        """`cluster update` restarts Redis only if its section or the name of its group changes."""
        expected = self.expected
        expected.loaded |= set(expected.files.values())
        definitions = {(each.shop, str(each.sections["program:redis"])) for each in expected.loaded}
        expected.may_redis_restart |= len(definitions) > 1

    def _expect_load(self, hosts: Sequence[str]) -> None:
        self.expected.loaded |= {self.expected.files[host] for host in hosts}
        self._expect_host_outage(hosts)

    def _expect_host_outage(self, hosts: Sequence[str]) -> None:
        """Redis may restart if its host is affected, or if two hosts may be, and so the quorum."""
        is_single = self.expected.is_calm and self.concurrent not in HOST_ACTIONS
        if not is_single or self._redis_hosts().intersection(hosts):
            self.expected.may_redis_restart = True

    # --- starts and stops ------------------------------------------------------------------

    def stop(self) -> None:
        name = self._any_name()
        programs = self._expect_stop(name)
        if self._supvisors(f"stop {name}") and self.concurrent not in COMMANDS:
            self.expected.has_stopped(programs, time.time())
            self._require(not self._copies(programs), f"{name} still runs")

    def start(self) -> None:
        self._start("start", self._any_name())

    def restart(self) -> None:
        name = self._any_name()
        programs = self.expected.named(name)
        old = self._copies(programs)
        self._expect_interruption(programs)
        if self._start("restart", name):
            self._require(old.isdisjoint(self._copies(programs)), f"{name} was not restarted")

    def start_everything(self) -> None:
        for name in self.expected.correct.shop, self.expected.correct.pool:
            self._start("start", name)

    def _start(self, subcommand: str, name: str) -> bool:
        programs = self.expected.named(name)
        self.expected.may_start(programs)
        if not self._supvisors(f"{subcommand} {name}") or self.concurrent in COMMANDS:
            return False

        self.expected.has_started(programs)
        running = {copy.namespec for copy in self._copies(programs)}
        missing = (programs & self.expected.must_run()) - running
        self._require(not (missing and self.expected.is_calm), f"{sorted(missing)} did not start")
        return True

    def run_job(self) -> None:
        release = self.expected.correct
        job = f"{release.shop}:{release.name_like('program:report')}"
        began_s = time.time()
        self.expected.may_start([job])
        self.expected.requests_s[job].append(began_s)

        if self._supvisors(f"start {job}"):
            runs_s = [at_s for namespec, at_s in self.cluster.job_runs() if namespec == job]
            self._require(max(runs_s, default=0) > began_s, f"{job} has not run")

    def supervisorctl_stop(self) -> None:
        name = self._any_name(suffix=":*")
        hosts = self._some_hosts()
        programs = self._expect_stop(name)
        running = {copy.namespec for copy in self._copies(programs) if copy.host in hosts}

        # Otherwise the program may be moving, or the host may die before it reports the stop.
        is_certain = self.expected.is_calm and not self.concurrent
        if self._run_on(hosts, f"supervisorctl stop {name}") and is_certain:
            self.expected.has_stopped(running, time.time())
            self._require(not self._copies(running), f"{name} still runs")

    def supervisorctl_start(self) -> None:
        name = self._any_name(suffix=":*")
        self._start_with_script(self._some_hosts(), name, f"supervisorctl start {name}")

    def supervisorctl_restart(self) -> None:
        name = self._any_name(suffix=":*") if self.rng.random() < 0.85 else "all"
        scripts = [
            f"supervisorctl restart {name}",
            f"supervisorctl stop {name}; sleep 2; supervisorctl start {name}",
        ]
        script = self.rng.choice(scripts)
        hosts = self._some_hosts()
        programs = self._expect_stop(name)
        old = {copy for copy in self._copies(programs) if copy.host in hosts}
        if self._start_with_script(hosts, name, script) and self.expected.is_calm:
            self._require(old.isdisjoint(self._copies(programs)), f"{name} was not restarted")

    def _start_with_script(self, hosts: Sequence[str], name: str, script: str) -> bool:
        programs = self.expected.named(name)
        self.expected.may_start(programs)
        has_succeeded = self._run_on(hosts, script)
        if has_succeeded and not self.concurrent:
            self.expected.has_started(programs)

        # Under plain Supervisor, the start of a working group succeeds on every host that has it.
        is_group = name == "all" or name.endswith(":*")
        if is_group and self.expected.is_calm and self.expected.loaded == {self.expected.correct}:
            self._require(has_succeeded, f"'{script}' has failed")
        return has_succeeded

    def signal(self) -> None:
        name = self._any_name(suffix=":*")
        number = self.rng.choice(["HUP", "TERM"])
        hosts = self._some_hosts()
        programs = self.expected.named(name)
        if number == "TERM":  # Redis ignores HUP
            self._expect_interruption(programs)

        # The signal ends all other programs. gunicorn only reloads its workers on HUP.
        survivors = (":floating_address", *((":redis", ":web") if number == "HUP" else ()))
        old = {copy for copy in self._copies(programs) if not copy.namespec.endswith(survivors)}

        if self.rng.random() < 0.5:
            has_succeeded = self._run_on(hosts, f"supervisorctl signal {number} {name}")
            old = {copy for copy in old if copy.host in hosts}
        else:
            has_succeeded = self._supvisors(f"signal {number} {name}")

        if has_succeeded:
            until_s = time.monotonic() + SIGNAL_S
            while old & self._copies(programs) and time.monotonic() < until_s:
                pause(0.2)
            self._require(old.isdisjoint(self._copies(programs)), f"{name} has got no signal")

    def _expect_stop(self, name: str) -> set[str]:
        programs = self.expected.named(name)
        self.expected.may_stop(programs)
        self._expect_interruption(programs)
        return programs

    def _expect_interruption(self, programs: Collection[str]) -> None:
        self.expected.may_redis_restart |= any(each.endswith(":redis") for each in programs)

    # --- maintenance -----------------------------------------------------------------------

    def drain(self) -> None:
        """Drain one host, after ending the maintenance of the others."""
        host = self._any_host()
        self._expect_host_outage([host])
        self.expected.may_redis_restart |= self.concurrent is not None
        for other in HOSTS:
            if other != host:
                self._undrain(other)

        self.expected.drained.add(host)
        if self._supvisors(f"drain {host}"):
            for copy in self._copies(self.expected.named("all")):
                self._require(copy.host != host, f"{copy} has stayed")

    def undrain(self) -> None:
        """End all maintenance, and show that it has ended by moving the shop to such a host."""
        drained = sorted(self.expected.drained)
        redis = self._copies([f"{self.expected.correct.shop}:redis"])
        for host in HOSTS:
            self._undrain(host)

        if not drained or self.concurrent or not self.expected.is_shop_intact():
            return

        # The move will excuse a restart of Redis, so check first that `undrain` has caused none.
        pause(REACTION_S)
        if ended := redis - self.cluster.observer.copies():
            raise BrokenPromiseError(Promise.NO_HARM, f"{min(ended)} has ended")
        self._move_to(self.rng.choice(drained))

    def _undrain(self, host: str) -> None:
        has_succeeded = self._supvisors(f"undrain {host}")

        # In a calm cluster, the command may fail only because the host is not drained.
        is_calm = self.expected.is_calm and not self.concurrent
        if is_calm or (has_succeeded and self.concurrent is not Operator.drain):
            self.expected.drained.discard(host)

    def move(self) -> None:
        self._move_to(self._any_host())

    def _move_to(self, host: str) -> None:
        shop = self.expected.correct.shop
        self.expected.may_redis_restart |= self._redis_hosts() != {host}
        if self._supvisors(f"move {shop} {host}"):
            for copy in self._copies(self.expected.named(shop)):
                self._require(copy.host == host, f"{copy} has not moved")
        elif self.expected.is_shop_intact():
            self._require(host in self.expected.drained, f"{host} does not accept {shop}")

    def scale(self) -> None:
        pool = self.expected.correct.pool
        size = self.rng.randint(0, POOL_SIZE)
        self.expected.pool_sizes[pool].add(size)
        if self._supvisors(f"scale {pool}:{pool} {size}") and self.concurrent is not Operator.scale:
            self.expected.pool_sizes[pool] = {size}
            surplus = self._copies([f"{pool}:{pool}_{n}" for n in range(size, POOL_SIZE)])
            self._require(not surplus, f"more than {size} processes of {pool} run")

    def pause(self) -> None:
        """Begin a pause, and disconnect the shop's host, which must not restart Redis.

        The next inspection ends the pause, by following the hint of its warning.
        """
        name = self.rng.choice(["", self.expected.correct.shop])
        if not self._supvisors(f"pause {name}"):
            return

        check = self.cluster.query(self._any_host(), "supvisors status --check")
        is_shown = check.status != 0 and "supvisors resume" in check.output
        self._require(is_shown, "nothing warns about the pause")

        if self.expected.is_shop_intact() and not self.concurrent:
            for host in self._redis_hosts():
                self.cluster.inject(
                    PlannedFault(at_s=0, duration_s=NETWORK_WORK_S, kind=Kind.UNPLUGGED, host=host)
                )

    def backup(self) -> None:
        self._succeed_if_calm("cluster backup /srv/shared/backup.json")

    def restore(self) -> None:
        """Restore the last backup, which must change nothing, because the cluster is newer."""
        self._succeed_if_calm("cluster restore --yes /srv/shared/backup.json")

    def fault(self) -> None:
        fault, *_ = host_faults(self.rng.getrandbits(32), 0, HOSTS, FAULT_KINDS)
        if fault.kind in (Kind.POWER_CUT, Kind.SUPERVISORD_KILLED):
            self._expect_load([fault.host])
        elif fault.kind is Kind.ALL_AGENTS_RESTARTED:
            self._expect_host_outage(HOSTS)
        else:
            self._expect_host_outage([fault.host, fault.peer])
        self.cluster.inject(fault)

    # --- helpers ---------------------------------------------------------------------------

    def _any_host(self) -> str:
        return self.rng.choice(HOSTS)

    def _some_hosts(self) -> Sequence[str]:
        return self.rng.sample(HOSTS, self.rng.choice([1, len(HOSTS)]))

    def _any_name(self, suffix: str = "") -> str:
        """Return a service, or an application followed by `suffix`."""
        release = self.expected.correct
        services = ("redis", "web", "web", release.name_like("program:worker"))
        names = [f"{release.shop}:{each}" for each in services]
        names += [f"{release.pool}:{release.pool}_0", release.pool + suffix]
        return self.rng.choice([*names, release.shop + suffix, release.shop + suffix])

    def _supvisors(self, arguments: str) -> bool:
        return self.cluster.run(self._any_host(), f"supvisors {arguments}").status == 0

    def _succeed_if_calm(self, arguments: str) -> None:
        has_succeeded = self._supvisors(arguments)
        self._require(has_succeeded or not self.expected.is_calm, f"'{arguments}' has failed")

    def _run_on(self, hosts: Sequence[str], command: str) -> bool:
        """Run a command on some hosts, at once or in turn, and return whether all succeeded."""
        at_a_time = self.rng.choice([1, len(hosts)])
        if at_a_time > 1:
            self.cluster.comment("on all hosts at once:")
        with ThreadPoolExecutor(at_a_time) as pool:
            results = list(pool.map(lambda host: self.cluster.run(host, command), hosts))
        return all(result.status == 0 for result in results)

    def _copies(self, programs: Collection[str]) -> set[Copy]:
        """Return the running services among some programs. A job may outlast a restart or move."""
        copies = (each for each in self.cluster.observer.copies() if each.namespec in programs)
        return {each for each in copies if not self.expected.schedules(each.namespec)}

    def _redis_hosts(self) -> set[str]:
        return {c.host for c in self.cluster.observer.copies() if c.namespec.endswith(":redis")}

    def _require(self, is_true: bool, otherwise: str) -> None:
        """Check the direct effect of a command, unless another action may have undone it."""
        if not is_true and not self.concurrent:
            raise BrokenPromiseError(Promise.EXIT_STATUS, otherwise)


Action = Callable[[Operator], None]

#: The actions of each kind, with their weights.
LOADS: Final[dict[Action, int]] = {
    Operator.cluster_update: 10,
    Operator.interrupted_update: 3,
    Operator.supervisorctl_update: 4,
    Operator.supervisorctl_reload: 2,
    Operator.reboot: 2,
}
COMMANDS: Final[dict[Action, int]] = {
    Operator.stop: 3,
    Operator.start: 2,
    Operator.restart: 3,
    Operator.start_everything: 3,
    Operator.run_job: 3,
    Operator.supervisorctl_stop: 3,
    Operator.supervisorctl_start: 2,
    Operator.supervisorctl_restart: 4,
}
OTHERS: Final[dict[Action, int]] = {
    Operator.signal: 4,
    Operator.drain: 3,
    Operator.undrain: 2,
    Operator.move: 3,
    Operator.scale: 2,
    Operator.pause: 3,
    Operator.backup: 1,
    Operator.restore: 2,
    Operator.fault: 7,
}
#: The actions that can take a host or its agent away.
HOST_ACTIONS: Final = (Operator.fault, Operator.reboot, Operator.supervisorctl_reload)
