"""Tests which hosts a deployment leaves outdated, and how the master treats them."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

import pytest

from supvisors.agent.dump import Dump, write_dump
from supvisors.core.explain.health import assess_health
from supvisors.core.protocol.records import ReleaseMark, Rotation
from supvisors.domain.model import HealthLevel
from supvisors.domain.model import ProcessState as S
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import ProgramKind, StartMode
from tests.support.core.executing import ExecutingCluster
from tests.support.core.managed import ManagedCluster, ranks
from tests.support.core.shop import HOSTS, Shop
from tests.support.rules.harness import book

STORE = '<application name="store"><failover>together</failover></application>'


class Releases(Shop):
    """A shop that runs the release `v1` on beta, with the standbys gamma and delta."""

    def __init__(self, failover: str = "together", *, is_templated: bool = False) -> None:
        self._is_templated = is_templated
        self._number = 0
        in_order = "<starting_strategy>CONFIG</starting_strategy>"
        super().__init__("web ip store:web store:ip", in_order, failover=failover, others=STORE)
        self.started()
        for host in HOSTS:
            self.load(host, "v1")
        assert self.where("shop:web") == ("beta",)

    def meet(self) -> None:
        for tap in self.taps.values():  # `store` has rules, but no host has it yet
            tap.known = {key: info for key, info in tap.known.items() if key[0] == "shop"}
        super().meet()

    def load(self, host: str, release: str, group: str = "shop") -> tuple[str, str, str]:
        """Load a release on a host, or remove the group for ''; return the change."""
        known = {i.name: i for i in self.taps[host].known.values() if i.group == group}
        old = known["web"].digest if known else ""
        if not release:
            self.remove_group(host, group)
            return group, old, ""

        new = self._digest(host, release)
        web = known.get("web", ProcessInfo(group, "web", S.STOPPED))
        ip = known.get("ip", ProcessInfo(group, "ip", S.STOPPED, kind=ProgramKind.FLOATING_ADDRESS))
        infos = [replace(web, digest=new), replace(ip, digest=new, floating_ip="192.0.2.50")]
        self.deliver(host, self.taps[host].add(group, infos))
        return group, old, new

    def deploy(self, release: str, *hosts: str, examined: Collection[str] = ()) -> None:
        self.succeed({host: [self.load(host, release)] for host in hosts}, examined)

    def fail(self, release: str, *hosts: str) -> None:
        """Revert a deployment to these hosts, which has missed the others."""
        self._number += 1
        changes = [(h, "shop", self._digest(h, "v1"), self._digest(h, release)) for h in hosts]
        missed = [host for host in HOSTS if host not in hosts]
        self.core._orchestrator.standbys.record_reversal(self._number, changes, [], missed)
        self.run_for(2)

    def load_while_off(self, host: str, release: str) -> None:
        """Let a lost host boot with the files of a release."""
        known = self.taps[host].known
        known |= {k: replace(each, digest=self._digest(host, release)) for k, each in known.items()}
        self.come_back(host)
        self.run_for(2)

    def _digest(self, host: str, release: str) -> str:
        return f"digest-{release}-{host if self._is_templated else 'all'}"

    def rename(self, *hosts: str) -> None:
        self.succeed({h: [self.load(h, ""), self.load(h, "v1", "store")] for h in hosts})

    def succeed(
        self, changes: Mapping[str, Sequence[tuple[str, str, str]]], examined: Collection[str] = ()
    ) -> None:
        self._number += 1
        self.run_for(8)
        self.core._orchestrator.standbys.record_deployment(self._number, changes, examined)
        self.run_for(2)

    def outdated(self) -> tuple[str, ...]:
        return self.core._orchestrator.slots.marks.outdated_hosts("shop")

    def warnings(self, code: str = "host_outdated") -> list[str]:
        return [each.title for each in self.core.view().notices if each.code == code]


TEMPLATES = pytest.mark.parametrize("is_templated", [False, True])


@pytest.mark.parametrize("failover", ["together", "spread"])
def test_host_that_was_off_is_reported_and_is_the_last_choice(failover: str) -> None:
    shop = Releases(failover)
    shop.lose("gamma")
    shop.deploy("v2", "beta", "delta")
    shop.come_back("gamma")
    assert shop.warnings() == ["gamma is outdated, having missed update 1 of shop"]

    shop.lose("beta")
    shop.run_for(3)
    assert shop.where("shop:web") == ("delta",)


def test_outdated_host_takes_over_if_no_other_is_left() -> None:
    shop = Releases()
    shop.deploy("v2", "beta")
    assert shop.warnings() == ["delta and gamma are outdated, having missed update 1 of shop"]
    shop.lose("beta")
    shop.run_for(3)
    assert shop.where("shop:web") == ("gamma",)


def test_application_restarts_in_its_outdated_home() -> None:
    shop = Releases()
    shop.deploy("v2", "delta")
    shop.ask_master("restart_application", "shop")
    shop.run_for(3)
    assert shop.path("web")[-2:] == ["beta", "beta"]


@TEMPLATES
def test_catch_up_does_not_outdate_the_other_hosts(is_templated: bool) -> None:
    shop = Releases(is_templated=is_templated)
    shop.deploy("v2", "beta")
    shop.deploy("v2", "gamma")
    assert shop.outdated() == ("delta",)
    shop.deploy("v2", "delta", examined=("beta", "gamma"))
    assert not shop.warnings()
    assert not [each for each in shop.core.table if isinstance(each, ReleaseMark)]


def test_later_release_on_the_outdated_hosts_outdates_the_former_canary() -> None:
    shop = Releases()
    shop.deploy("v2", "delta")
    shop.deploy("v3", "beta", "gamma")
    assert shop.outdated() == ("delta",)


@TEMPLATES
def test_canary_that_is_taken_back_leaves_no_warning(is_templated: bool) -> None:
    shop = Releases(is_templated=is_templated)
    shop.deploy("v2", "beta")
    shop.deploy("v1", "beta", examined=("gamma",))
    assert shop.outdated() == ()


def test_examined_host_is_outdated_only_with_the_old_digest_of_an_updated_host() -> None:
    shop = Releases()
    shop.load("delta", "its own")
    shop.deploy("v2", "beta", examined=("gamma", "delta"))
    assert shop.outdated() == ("gamma",)


def test_host_with_the_new_digest_or_without_the_group_is_not_outdated() -> None:
    shop = Releases()
    shop.load("gamma", "v2")
    shop.load("delta", "")
    shop.deploy("v2", "beta")
    assert not [each for each in shop.core.table if isinstance(each, ReleaseMark)]


def test_adding_a_standby_does_not_outdate_the_other_hosts() -> None:
    shop = Releases(is_templated=True)
    shop.load("delta", "")
    shop.deploy("v1", "delta")
    assert shop.outdated() == ()


def test_host_is_outdated_again_when_its_catch_up_is_reverted() -> None:
    shop = Releases()
    shop.deploy("v2", "beta", "delta")
    shop.load("gamma", "v2")
    shop.run_for(3)
    assert shop.outdated() == ()
    shop.load("gamma", "v1")
    assert shop.outdated() == ("gamma",)


@pytest.mark.parametrize(("release", "expected"), [("v1", ("gamma",)), ("v2", ()), ("", ())])
def test_host_with_an_unknown_definition_is_checked_when_it_returns(
    release: str, expected: tuple[str, ...]
) -> None:
    shop = Releases()
    tap = shop.taps["gamma"]
    known = dict(tap.known)
    shop.deliver("gamma", tap.remove("shop"))
    shop.lose("gamma")
    shop.deploy("v2", "beta", "delta")

    if release:
        tap.known = {k: replace(i, digest=f"digest-{release}-all") for k, i in known.items()}
    shop.come_back("gamma")
    assert shop.outdated() == expected
    shop.load("gamma", "v3")
    assert shop.outdated() == ()


def test_accepted_host_is_outdated_only_after_another_update() -> None:
    shop = Releases(is_templated=True)
    shop.deploy("v2", "beta")
    for host in ("gamma", "delta"):
        shop.ask_master("accept", host, argument="shop", wait=False)
    assert not shop.warnings()
    response = shop.response(shop.ask_master("accept", "gamma", wait=False))
    assert response is not None
    assert response.text == "gamma is not outdated: there is nothing to accept"

    shop.deploy("v2", "gamma")
    assert shop.outdated() == ()
    shop.deploy("v3", "beta", "gamma")
    assert shop.outdated() == ("delta",)


def test_marks_are_replicated_and_are_deleted_with_their_host() -> None:
    cluster = ExecutingCluster("alpha", "beta", "gamma")
    master, follower = (cluster.nodes[name].core for name in ("alpha", "beta"))
    master._orchestrator.standbys.record_deployment(1, {"alpha": [("shop", "1", "2")]}, ["beta"])
    cluster.seconds(2)
    assert [each.code for each in follower.view().notices] == ["host_outdated"]

    cluster.request("alpha", "remove_address", "gamma")
    cluster.seconds(3)
    assert not [each for each in follower.table if isinstance(each, ReleaseMark)]


def test_host_that_loads_a_reverted_release_is_reported_until_the_next_update() -> None:
    shop = Releases()
    shop.core._orchestrator.standbys.record_failed_release(7, "gamma", {"shop": "digest-bad-all"})
    shop.run_for(1)
    assert not shop.warnings()
    shop.load("gamma", "bad")
    assert shop.warnings() == ["gamma has loaded the release of shop that update 7 reverted"]
    shop.deploy("bad", "beta", "delta", examined=("gamma",))
    assert not shop.warnings()


REVERTED_ON_GAMMA = ["gamma has loaded the release of shop that update 1 reverted"]


@TEMPLATES
def test_host_that_was_off_during_a_failed_update_is_reported_and_avoided(
    is_templated: bool,
) -> None:
    shop = Releases(is_templated=is_templated)
    shop.lose("gamma")
    shop.fail("bad", "beta", "delta")
    assert not shop.warnings()

    shop.load_while_off("gamma", "bad")
    assert shop.warnings() == REVERTED_ON_GAMMA
    shop.lose("beta")
    shop.run_for(3)
    assert shop.where("shop:web") == ("delta",)


@TEMPLATES
def test_host_that_returns_with_the_previous_release_is_not_reported(is_templated: bool) -> None:
    shop = Releases(is_templated=is_templated)
    shop.lose("gamma")
    shop.fail("bad", "beta", "delta")
    shop.come_back("gamma")
    shop.run_for(2)
    assert not shop.warnings()


def test_host_that_was_left_out_of_a_failed_update_is_reported_once_it_loads_it() -> None:
    shop = Releases()
    shop.fail("bad", "beta")
    assert not shop.warnings()
    shop.load("gamma", "bad")
    assert shop.warnings() == REVERTED_ON_GAMMA


@pytest.mark.parametrize(("repair", "warnings"), [("bad", []), ("v3", REVERTED_ON_GAMMA)])
def test_failed_release_of_a_host_that_was_off_counts_until_that_release_succeeds(
    repair: str, warnings: list[str]
) -> None:
    shop = Releases()
    shop.lose("gamma")
    shop.fail("bad", "beta", "delta")
    shop.deploy(repair, "beta", "delta")
    shop.load_while_off("gamma", "bad")
    assert shop.warnings() == warnings


def test_failed_release_on_a_standby_switches_no_program_on() -> None:
    shop = Releases("spread")
    demo = ProcessInfo("shop", "demo", S.STOPPED, start_mode=StartMode.BY_COMMAND)
    for host in HOSTS:
        infos = [*shop.taps[host].known.values(), replace(demo, digest="digest-v1-all")]
        shop.deliver(host, shop.taps[host].add("shop", infos))
    shop.fail("bad", "beta", "delta")

    switched_on = replace(demo, start_mode=StartMode.AUTOMATIC)
    known = [each for each in shop.taps["gamma"].known.values() if each.name != "demo"]
    infos = [*known, switched_on, replace(switched_on, name="added")]
    infos = [replace(each, digest="digest-bad-all") for each in infos]
    shop.deliver("gamma", shop.taps["gamma"].add("shop", infos))
    shop.run_for(5)
    assert shop.where("shop:demo") == shop.where("shop:added") == ()


@pytest.mark.slow
def test_many_outdated_hosts_have_one_small_record_each_and_one_short_warning() -> None:
    peers = [f"host{number:03}" for number in range(200)]
    cluster = ManagedCluster(ranks(web=1), peers=peers, directors=("alpha",))
    changes = {host: [("shop", f"old-{host}", f"new-{host}")] for host in peers[:100]}
    cluster.core._orchestrator.standbys.record_deployment(1, changes, ["alpha"])
    cluster.run_for(1)

    marks = [each for each in cluster.core.table if isinstance(each, ReleaseMark)]
    assert len(marks) == 100
    assert max(len(each.replaced + each.released) for each in marks) <= 6
    (warning,) = (each for each in cluster.core.view().notices if each.code == "host_outdated")
    assert "host104 and 95 more are outdated" in warning.title


def test_views_and_dumps_show_no_digest() -> None:
    shop = Releases()
    shop.deploy("v2", "beta")
    cluster, applications = shop.core.snapshot()
    assert "digest-" not in write_dump(Dump(cluster, tuple(applications))) + repr(shop.core.view())


# --- removed and renamed groups ------------------------------------------------------------


def test_returning_host_does_not_start_a_renamed_group() -> None:
    shop = Releases()
    shop.lose("gamma")
    shop.rename("beta", "delta")
    shop.come_back("gamma")
    assert shop.run_for(20) == []
    assert (shop.where("shop:web"), shop.where("store:ip")) == ((), ("beta",))
    assert assess_health(shop.core.view()).cluster is HealthLevel.HEALTHY
    assert [each.title for each in shop.core.view().notices] == [
        "gamma is outdated and will not start shop, which update 1 removed from the other hosts"
    ]


def test_renamed_group_that_has_moved_to_an_omitted_host_is_stopped() -> None:
    shop = Releases()
    changes = {h: [shop.load(h, ""), shop.load(h, "v1", "store")] for h in ("beta", "delta")}
    shop.run_for(20)
    assert shop.where("shop:web") == ("gamma",)
    assert len(shop.where("shop:ip") + shop.where("store:ip")) == 1

    shop.succeed(changes)
    assert shop.where("shop:web") == shop.where("shop:ip") == ()
    assert shop.where("store:ip") == shop.where("store:web") != ()


def test_accepted_host_starts_a_removed_group() -> None:
    shop = Releases()
    shop.lose("gamma")
    shop.deploy("", "beta", "delta")
    shop.come_back("gamma")
    assert shop.run_for(10) == []
    shop.ask_master("accept", "gamma", wait=False)
    shop.run_for(10)
    assert shop.where("shop:web") == ("gamma",)


@pytest.mark.parametrize("standbys", [("gamma",), ("gamma", "delta")])
def test_removing_a_group_from_standbys_leaves_it_running_on_its_host(
    standbys: tuple[str, ...],
) -> None:
    shop = Releases()
    shop.deploy("", *standbys, examined=set(HOSTS).difference(standbys))
    assert not shop.warnings()
    shop.report_states("shop:web", "beta", S.EXITED, expected=False)
    shop.run_for(5)
    assert shop.where("shop:web") == ("beta",)


def test_second_group_gets_a_floating_address_only_when_the_first_releases_it() -> None:
    shop = Releases()
    shop.load("gamma", "v1", "store")
    shop.run_for(10)
    assert (shop.where("store:web"), shop.where("store:ip")) == (("gamma",), ())
    assert shop.warnings("floating_address_taken") == [
        "store runs without its floating address, because shop holds the same address"
    ]

    shop.ask_master("stop_application", "shop")
    shop.run_for(5)
    assert shop.where("store:ip") == ("gamma",)
    assert not shop.core.view().notices


def test_renamed_group_gets_the_floating_address_after_the_old_one_has_lost_its_rules() -> None:
    shop = Releases()
    shop.apply_rules(book(f"<root>{STORE}</root>"))
    shop.load("gamma", "v1", "store")
    shop.run_for(10)
    assert shop.where("store:ip") == ()

    shop.report_states("shop:ip", "beta", S.STOPPING, S.STOPPED)
    shop.run_for(5)
    assert shop.where("store:ip") == ("gamma",)


@pytest.mark.parametrize("directors", [(), ("alpha",)])
def test_host_stops_and_no_longer_autostarts_a_removed_group_without_rules(
    directors: tuple[str, ...],
) -> None:
    cluster = ExecutingCluster(
        "alpha", "beta", "gamma", rules=ranks(web=1), directors=directors, is_star=bool(directors)
    )
    tap = cluster.nodes["gamma"].tap
    cluster.handle_input("gamma", tap.add("old", [ProcessInfo("old", "x", S.STOPPED, digest="1")]))
    cluster.seconds(1)
    changes = {host: [("old", "1", "")] for host in ("alpha", "beta")}
    cluster.nodes["alpha"].core._orchestrator.standbys.record_deployment(1, changes, ())
    cluster.seconds(3)
    assert tap.runs.autostart("old:x") is not None

    # After a boot, `autostart` precedes the agent.
    cluster.handle_input("gamma", tap.change("old", "x", S.RUNNING))
    cluster.seconds(3)
    assert "stop old:x at gamma" in cluster.commands()


def test_outdated_host_takes_over_without_a_required_program_of_the_new_release() -> None:
    shop = Releases()
    old = [each for each in shop.taps["gamma"].known.values() if each.name == "web"]
    shop.remove_group("gamma", "shop")
    shop.deliver("gamma", shop.taps["gamma"].add("shop", old))
    shop.deploy("v2", "beta", "delta")
    shop.ask_master("drain", "delta")

    shop.lose("beta")
    shop.run_for(3)

    assert shop.where("shop:web") == ("gamma",)


class WithEnvironment(Releases):
    """Each host has an environment file, whose version follows the release after a dot."""

    def _digest(self, host: str, release: str) -> str:
        options, _, files = release.partition(".")
        return f"{options}.{files or 'first'}-{host}"

    def rotate(self, stale: tuple[str, ...], reached: Collection[str]) -> None:
        self.core._orchestrator.standbys.record_rotations(1, [Rotation("shop", stale)], reached)
        self.run_for(2)


def test_host_that_has_missed_an_environment_file_is_outdated_until_it_loads_another() -> None:
    shop = WithEnvironment()
    shop.load("beta", "v1.second")
    shop.rotate(("gamma",), reached=("beta", "gamma"))
    assert shop.outdated() == ("delta", "gamma")

    shop.load("delta", "v1.second")
    shop.load("gamma", "v2")
    shop.succeed({host: [("shop", "v1", "v2")] for host in HOSTS})
    assert shop.outdated() == ("gamma",)

    # The next update returns beta to the values that gamma still has.
    shop.rotate((), reached=HOSTS)
    assert shop.outdated() == ()


def test_environment_files_do_not_hide_that_a_host_has_the_old_options() -> None:
    shop = WithEnvironment()
    shop.load("beta", "v2")
    shop.load("delta", "v2")
    shop.succeed({"beta": [("shop", "v1", "v2")]}, examined=("gamma", "delta"))
    shop.load("gamma", "v1.second")
    shop.run_for(2)
    assert shop.outdated() == ("gamma",)
