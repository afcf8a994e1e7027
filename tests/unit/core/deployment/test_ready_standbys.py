"""Tests the treatment of unfit hosts, and the list of each application's ready standbys."""

from __future__ import annotations

import pytest

from supvisors.core.explain.dry_run import try_loss
from supvisors.domain.runs import Defect
from tests.support.core.commands import command_for, preview
from tests.support.core.shop import Shop

IN_ORDER = "<starting_strategy>CONFIG</starting_strategy>"


def examine(shop: Shop, host: str, defect: Defect, prepared: Defect = Defect.NONE) -> None:
    """Let a host report the result of an examination of `shop:web`."""
    tap = shop.taps[host]
    tap.runs.programs.set_fitness({"shop:web": defect}, {"shop:web": prepared})
    record = tap.changed_reports()
    assert record is not None
    shop.deliver(host, record)
    shop.run_for(1)


def standbys(shop: Shop) -> dict[str, str]:
    """Return "ready" or the reason for each host, except alpha, which has no programs."""
    (status,) = (each for each in shop.core.view().standbys if each.application == "shop")
    assert shop.core.brief_view().standbys == shop.core.view().standbys
    assert (status.ready_count, status.other_count) == (len(status.ready), len(status.others))
    reasons = {each.address: each.reason.value for each in status.others if each.address != "alpha"}
    return dict.fromkeys(status.ready, "ready") | reasons


def warnings(shop: Shop) -> list[tuple[str, str]]:
    return [(each.code, each.title) for each in shop.core.view().notices]


def miss_update(shop: Shop, host: str) -> None:
    others = [name for name in shop.taps if name not in ("beta", host)]
    shop.core._orchestrator.standbys.record_deployment(1, {"beta": [("shop", "1", "2")]}, others)
    shop.run_for(1)


@pytest.mark.parametrize("failover", ["together", "spread"])
def test_unfit_host_is_reported_and_is_the_last_choice(failover: str) -> None:
    shop = Shop("web", IN_ORDER, failover=failover).started()
    examine(shop, "gamma", Defect.DIRECTORY)
    title = "gamma cannot start shop:web, because its directory is missing or cannot be entered"
    assert warnings(shop) == [("host_unfit", title)]
    assert standbys(shop) == {"gamma": "unfit", "delta": "ready"}

    shop.lose("beta")
    shop.run_for(3)
    assert shop.path("web") == ["beta", "delta"]


def test_outdated_host_is_preferred_to_an_unfit_one() -> None:
    shop = Shop("web").started()
    examine(shop, "gamma", Defect.EXECUTABLE)
    miss_update(shop, "delta")
    assert standbys(shop) == {"gamma": "unfit", "delta": "outdated"}
    shop.lose("beta")
    shop.run_for(3)
    assert shop.path("web") == ["beta", "delta"]


def test_unfit_host_takes_over_if_no_other_is_left() -> None:
    shop = Shop("web", only={"web": ("beta", "gamma")}).started()
    examine(shop, "gamma", Defect.DIRECTORY)
    (risk,) = try_loss(shop.core.view(), shop.core.snapshot, "beta").risks
    assert risk.startswith("shop:web would probably fail to start on gamma")
    shop.lose("beta")
    shop.run_for(3)
    assert shop.path("web") == ["beta", "gamma"]


def test_repair_ends_the_warning() -> None:
    shop = Shop("web").started()
    examine(shop, "gamma", Defect.USER)
    examine(shop, "gamma", Defect.NONE)
    assert not warnings(shop)


def test_file_that_an_init_job_creates_makes_no_host_unfit_even_after_a_reboot() -> None:
    shop = Shop("web").started()
    examine(shop, "gamma", Defect.DIRECTORY)
    examine(shop, "beta", Defect.NONE, prepared=Defect.DIRECTORY)
    assert not warnings(shop)

    shop.lose("beta")
    shop.come_back("beta")
    shop.run_for(3)
    examine(shop, "delta", Defect.DIRECTORY)
    assert not warnings(shop)

    examine(shop, "delta", Defect.USER)
    assert standbys(shop)["delta"] == "unfit"


def test_preview_of_a_drain_has_a_risk_only_if_no_ready_host_is_left() -> None:
    shop = Shop("web redis").started()
    miss_update(shop, "gamma")

    def risks() -> tuple[str, ...]:
        return preview(shop.core, command_for("drain", ("beta",))).risks

    assert risks() == ()
    shop.ask_master("drain", "delta")
    assert risks() == ("shop would start on gamma, which is outdated",)


def test_standbys_follow_drains_and_losses() -> None:
    shop = Shop("web redis").started()
    assert standbys(shop) == {"gamma": "ready", "delta": "ready"}
    shop.ask_master("drain", "gamma")
    assert standbys(shop) == {"gamma": "drained", "delta": "ready"}
    shop.ask_master("undrain", "gamma")

    # Three of the four hosts are needed to elect a master.
    shop.lose("delta")
    assert standbys(shop) == {"gamma": "no_quorum", "delta": "down"}


def test_hosts_that_are_excluded_or_lack_a_required_program_are_no_standbys() -> None:
    rules = (
        "<addresses>alpha, beta, gamma</addresses>"
        '<program name="redis"><required>true</required></program>'
    )
    shop = Shop("web redis", rules, only={"redis": ("beta", "delta")}).started()
    (status,) = shop.core.view().standbys
    assert [f"{each.address} {each.text}" for each in status.others] == [
        "gamma lacks shop:redis",
        "alpha lacks the programs",
        "delta is excluded by the rules",
    ]


def test_host_is_no_standby_while_another_application_fills_it() -> None:
    heavy = '<program name="{}"><expected_loading>60</expected_loading></program>'
    batch = f'<application name="batch">{heavy.format("job")}</application>'
    shop = Shop("web batch:job", heavy.format("web"), others=batch, only={"job": ("gamma",)})
    assert standbys(shop.started())["gamma"] == "ready"
    shop.ask_master("start_process", "batch:job")
    shop.run_for(1)
    assert standbys(shop)["gamma"] == "full"


def test_stopped_application_has_no_standbys() -> None:
    shop = Shop("web").started()
    shop.ask_master("stop_application", "shop")
    shop.run_for(1)
    assert shop.core.view().standbys == ()
