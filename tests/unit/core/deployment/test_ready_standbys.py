"""Tests the treatment of unfit hosts, and the list of each application's ready standbys."""

from __future__ import annotations

import pytest

from supvisors.agent.handlers.queries import cluster_summary
from supvisors.core.explain.dry_run import try_loss
from supvisors.domain.runs import Defect, Doubt, DoubtKind
from supvisors.supervision.runs.programs import ProgramFitness
from supvisors.web.hooks.conditions import warning_conditions
from tests.support.core.commands import command_for, preview
from tests.support.core.shop import Shop

IN_ORDER = "<starting_strategy>CONFIG</starting_strategy>"


def examine(
    shop: Shop, host: str, defect: Defect, prepared: Defect = Defect.NONE, *doubts: Doubt
) -> None:
    """Let a host report the result of an examination of `shop:web`."""
    tap = shop.taps[host]
    tap.runs.programs.set_fitness({"shop:web": ProgramFitness(defect, prepared, "", doubts)})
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


@pytest.mark.parametrize(
    ("doubt", "problem"),
    [
        (Doubt(DoubtKind.DISK_FULL, "/srv"), "the disk of /srv is full"),
        (Doubt(DoubtKind.NO_INTERFACE, "eth0"), "there is no interface eth0"),
        (Doubt(DoubtKind.NO_NETWORK, "192.0.2.5"), "no interface is in the subnet of 192.0.2.5"),
    ],
)
def test_doubt_makes_a_host_the_last_choice_but_prevents_no_move(
    doubt: Doubt, problem: str
) -> None:
    shop = Shop("web", IN_ORDER).started()
    examine(shop, "gamma", Defect.NONE, Defect.NONE, doubt)
    assert warnings(shop) == [("host_unfit", f"gamma cannot start shop:web, because {problem}")]

    for host in ("beta", "delta"):
        shop.ask_master("drain", host)
        shop.run_for(3)
    assert shop.path("web") == ["beta", "delta", "gamma"]


@pytest.mark.parametrize(("was_free", "successor"), [(True, "delta"), (False, "gamma")])
def test_taken_port_counts_only_if_it_was_free_where_the_program_works(
    was_free: bool, successor: str
) -> None:
    shop = Shop("web", IN_ORDER).started()
    if was_free:
        shop.taps["beta"].runs.note_free_port("shop:web")
        examine(shop, "beta", Defect.NONE)
    examine(shop, "gamma", Defect.NONE, Defect.NONE, Doubt(DoubtKind.PORT_TAKEN, "8000"))
    assert standbys(shop)["gamma"] == ("unfit" if was_free else "ready")

    shop.lose("beta")
    shop.run_for(3)
    assert shop.path("web") == ["beta", successor]


def test_missing_path_counts_only_if_an_update_has_added_it() -> None:
    shop = Shop("web", IN_ORDER).started()
    examine(shop, "gamma", Defect.NONE, Defect.NONE, Doubt(DoubtKind.MISSING_PATH, "/srv/2"))
    examine(shop, "delta", Defect.NONE, Defect.NONE, Doubt(DoubtKind.MISSING_PATH, "/run/web.pid"))
    assert not warnings(shop)

    shop.core._orchestrator.standbys.note_release_paths([("shop", "/srv/2")])
    shop.run_for(2)
    assert standbys(shop) == {"gamma": "unfit", "delta": "ready"}
    shop.lose("beta")
    shop.run_for(3)
    assert shop.path("web") == ["beta", "delta"]


def test_standby_on_which_the_application_has_just_failed_raises_a_warning() -> None:
    shop = Shop("web", IN_ORDER).started()
    shop.breaks("web", "gamma")
    shop.ask_master("drain", "beta")
    shop.run_for(10)
    assert shop.path("web") == ["beta", "gamma", "delta"]
    assert ("host_unfit", "gamma has just failed to run shop") in warnings(shop)

    shop.run_for(610)
    assert "host_unfit" not in dict(warnings(shop))


def test_loss_of_the_last_standby_raises_a_warning() -> None:
    shop = Shop("web").started()
    shop.ask_master("drain", "gamma")
    assert "no_standby" not in dict(warnings(shop))

    shop.lose("delta")
    title = "shop has no standby left, because delta is down and gamma is drained"
    assert ("no_standby", title) in warnings(shop)

    # The incident about delta covers it.
    alerts = warning_conditions(cluster_summary(shop.core.view(), shop.core.rules, ""))
    (alert,) = (each for each in alerts.values() if each.code == "no_standby")
    assert alert.caused_by == {"delta"}


def test_drain_of_the_last_standby_raises_no_warning() -> None:
    shop = Shop("web", "<addresses>beta, gamma</addresses>").started()
    shop.ask_master("drain", "gamma")
    assert "no_standby" not in dict(warnings(shop))


def test_application_that_never_had_a_standby_raises_no_warning() -> None:
    shop = Shop("web", "<addresses>beta</addresses>").started()
    shop.lose("delta")
    assert "no_standby" not in dict(warnings(shop))
