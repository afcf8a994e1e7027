"""Without a written `move_after`, a failing service does not take a working one to another host."""

from __future__ import annotations

import pytest

from supvisors.core.explain.health import group_problems
from supvisors.domain.model import ProcessState as S
from tests.support.core.shop import Shop
from tests.support.messages import assert_mentions

PAST_THE_WAIT_S = 340
REQUIRED = "<required>true</required>"
WEB_NEEDS_DB = f'<program name="web">{REQUIRED}<requires>:db</requires></program>'


def started(names: str = "db web", elements: str = WEB_NEEDS_DB) -> Shop:
    shop = Shop(names, elements, move_after=None).started()
    shop.run_for(1)
    assert shop.where("shop:web") == ("beta",)
    return shop


def test_failing_web_server_leaves_the_database_alone_until_an_operator_moves_both() -> None:
    shop = started()
    shop.breaks("web", "beta")
    shop.run_for(PAST_THE_WAIT_S)
    assert shop.path("db") == ["beta"]

    (problem,) = group_problems(shop.core.view())
    assert_mentions(problem.reason, "shop stays on beta", "would also stop shop:db")
    assert "'supvisors move shop gamma'" in problem.hint
    assert "move_process" in {each.command for each in problem.actions}

    attempts = len(shop.path("web"))
    shop.run_for(31)
    assert shop.path("web")[attempts:] == ["beta"]

    shop.ask_master("move", "shop:db", "shop:web", address="gamma")
    shop.run_for(3)
    assert shop.where("shop:db") == shop.where("shop:web") == ("gamma",)


@pytest.mark.slow
@pytest.mark.parametrize("interruption", ["crash", "stop"])
def test_short_interruption_of_the_database_does_not_release_the_move(interruption: str) -> None:
    shop = started(elements=f'<program name="web">{REQUIRED}</program>')
    shop.breaks("web", "beta")
    shop.run_for(PAST_THE_WAIT_S)

    if interruption == "crash":
        shop.breaks("db", "beta")
        shop.run_for(40)
        del shop.answers["shop:db at beta"]
    else:
        shop.ask_master("stop_process", "shop:db")
        shop.run_for(40)
        shop.ask_master("start_process", "shop:db")
    shop.run_for(35)
    assert shop.where("shop:db") == ("beta",)
    assert set(shop.path("db")) == {"beta"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("names", "elements", "failing"),
    [
        pytest.param("web ip", "", ["web"], id="only an address"),
        pytest.param("db web ip", WEB_NEEDS_DB, ["ip"], id="the address itself"),
        pytest.param("db web", WEB_NEEDS_DB, ["db", "web"], id="all fail"),
        pytest.param(
            "db web proxy",
            WEB_NEEDS_DB + '<program name="proxy"><requires>:web</requires></program>',
            ["db"],
            id="the others require it",
        ),
    ],
)
def test_service_that_can_move_without_harm_does_so_after_five_minutes(
    names: str, elements: str, failing: list[str]
) -> None:
    shop = started(names, elements)
    for name in failing:
        shop.breaks(name, "beta")
    shop.run_for(290)
    assert set(shop.path("web")) == {"beta"}

    shop.run_for(50)
    assert all(shop.where(f"shop:{name}") == ("gamma",) for name in names.split())


def test_new_host_on_which_the_web_server_never_comes_up_is_left_at_once() -> None:
    shop = started()
    shop.breaks("web", "gamma")
    shop.lose("beta")
    shop.run_for(5)
    assert shop.where("shop:db") == shop.where("shop:web") == ("delta",)


@pytest.mark.slow
def test_bad_code_tries_the_standbys_of_a_lost_host_only_once() -> None:
    shop = started()
    shop.breaks("web")
    shop.lose("beta")
    shop.run_for(700)
    assert shop.path("db") == ["beta", "gamma", "delta"]

    # The database has had ten minutes to gather new data.
    shop.come_back("beta")
    shop.run_for(60)
    assert shop.path("db") == ["beta", "gamma", "delta"]


@pytest.mark.slow
def test_service_that_has_never_worked_does_not_move_a_database_that_has_long_been_there() -> None:
    shop = Shop("db web", WEB_NEEDS_DB, move_after=None)
    shop.answers["shop:web"] = (S.STARTING,)
    shop.started().run_for(610)

    shop.breaks("web")
    shop.report_states("shop:web", "beta", S.BACKOFF, S.FATAL)
    shop.run_for(10)
    assert shop.path("db") == ["beta"]
