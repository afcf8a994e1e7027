"""Tests what an init job learns about the host on which its application last worked."""

from __future__ import annotations

from supvisors.domain.model import ProcessState as S
from tests.support.core.shop import Shop

RULES = (
    "<starting_strategy>CONFIG</starting_strategy>"
    '<program name="fetch"><wait_exit>true</wait_exit></program>'
    '<program name="redis"><requires>:fetch</requires></program>'
    '<program name="web"><requires>:redis</requires><required>true</required></program>'
)


def started(move_after: int | str = 0) -> Shop:
    shop = Shop("ip fetch redis web", RULES, move_after=move_after)
    shop.answers["shop:fetch"] = (S.STARTING, S.RUNNING, S.EXITED)
    shop.run_for(3)
    return shop


def job_starts(shop: Shop) -> list[str]:
    """Return the host of each start of the job, with its previous host and the reason."""
    starts = (e for e in shop.done if (e.action, e.namespec) == ("start", "shop:fetch"))
    return [
        f"{e.address} {e.run.previous_host} {e.run.move_reason}".strip() for e in starts if e.run
    ]


def test_job_learns_of_a_drain_but_not_of_a_restart() -> None:
    shop = started()
    for command in (("drain", "beta"), ("restart_application", "shop")):
        shop.ask_master(*command)
        shop.run_for(5)
    assert job_starts(shop) == ["beta", "gamma beta move", "gamma"]


def test_job_learns_of_a_loss() -> None:
    shop = started()
    shop.lose("beta")
    shop.run_for(5)
    assert job_starts(shop) == ["beta", "gamma beta loss"]


def test_host_on_which_a_drain_has_failed_is_never_the_previous_one() -> None:
    shop = started()
    shop.breaks("web", "gamma", "delta")
    shop.ask_master("drain", "beta")
    shop.run_for(30)
    assert shop.where("shop:web") == ("beta",)
    assert job_starts(shop) == ["beta", "gamma beta move", "delta beta move", "beta"]


def test_data_is_where_the_database_has_worked_although_its_client_has_not() -> None:
    shop = started(move_after="never")
    shop.breaks("web", "gamma")
    shop.lose("beta")
    shop.run_for(5)
    shop.come_back("beta")
    shop.ask_master("drain", "gamma")
    shop.run_for(10)
    assert job_starts(shop) == ["beta", "gamma beta loss", "beta gamma move"]
