"""Under `failover`, `autorestart = false` means what it means in Supervisor."""

from __future__ import annotations

import pytest

from supvisors.domain.model import HealthLevel
from supvisors.domain.model import ProcessState as S
from tests.support.core.shop import Shop
from tests.support.messages import assert_mentions

SCRIPT = "shop:script"
#: A script that fails after its `startsecs`, and one that fails so quickly that it never starts.
FAILURES = pytest.mark.parametrize("is_quick", [False, True])
both = pytest.mark.parametrize("failover", ["together", "spread"])


def new_shop(failover: str = "together", script: str = "", names: str = "web script") -> Shop:
    elements = f'<starting_strategy>CONFIG</starting_strategy><program name="script">{script}'
    return Shop(names, f"{elements}</program>", failover=failover)


def exits(shop: Shop, *, is_expected: bool) -> None:
    (host,) = shop.where(SCRIPT)
    shop.report_states(SCRIPT, host, S.EXITED, expected=is_expected)


@both
@FAILURES
def test_failure_is_reported_and_neither_repeated_nor_moved(failover: str, is_quick: bool) -> None:
    shop = new_shop(failover, "<required>true</required>")
    if is_quick:
        shop.breaks("script")
    shop.started()
    if not is_quick:
        exits(shop, is_expected=False)
    shop.run_for(60)

    assert shop.path("script") == shop.path("web") == ["beta"]
    assert shop.health is not HealthLevel.HEALTHY
    assert_mentions(str(shop.core.view().warnings), SCRIPT)
    assert is_quick or "autorestart = false" in shop.why(SCRIPT).slots[0].text

    shop.answers.clear()
    shop.ask_master("start_process", SCRIPT)
    shop.run_for(2)
    assert shop.where(SCRIPT) == ("beta",)


@pytest.mark.parametrize(
    "element",
    [
        '<liveness tcp="80"/>',
        "<running_failure_strategy>RESTART_PROCESS</running_failure_strategy>",
        "<restart_limit>3</restart_limit>",
        "<wait_exit>true</wait_exit>",
    ],
)
def test_check_or_explicit_strategy_asks_for_restarts(element: str) -> None:
    shop = new_shop(script=element).started()
    exits(shop, is_expected=False)
    shop.run_for(3)
    assert shop.path("script") == ["beta", "beta"]


@both
@pytest.mark.parametrize("event", ["loss", "drain"])
def test_running_process_is_replaced_on_a_standby_that_can_run_it(
    failover: str, event: str
) -> None:
    shop = new_shop(failover).started()
    shop.run_for(1)
    shop.breaks("script", "gamma")
    if event == "loss":
        shop.lose("beta")
    else:
        shop.set_intent("drained", "beta")
    shop.run_for(10)
    assert shop.path("script") == ["beta", "gamma", "delta"]


@FAILURES
@pytest.mark.parametrize("event", ["loss", "drain"])
def test_script_that_fails_at_its_second_run_does_not_send_the_application_on(
    event: str, is_quick: bool
) -> None:
    shop = new_shop().started()
    exits(shop, is_expected=True)
    shop.run_for(1)
    if is_quick:
        shop.breaks("script")
    if event == "loss":
        shop.lose("beta")
    else:
        shop.set_intent("drained", "beta")
    shop.run_for(3)
    if not is_quick:
        exits(shop, is_expected=False)
    shop.run_for(30)
    assert shop.path("script") == shop.path("web") == ["beta", "gamma"]


def test_drain_succeeds_although_a_repeated_script_fails() -> None:
    shop = new_shop().started()
    exits(shop, is_expected=True)
    shop.breaks("script")
    request = shop.ask_master("drain", "beta")
    shop.run_for(5)

    response = shop.response(request)
    assert response is not None
    assert (response.fault, shop.path("script")) == ("", ["beta", "gamma"])


@both
@pytest.mark.parametrize("is_expected", [True, False])
def test_ended_program_starts_again_with_its_supervisord_and_not_before(
    failover: str, is_expected: bool
) -> None:
    shop = new_shop(failover, names="script").started()
    exits(shop, is_expected=is_expected)
    shop.run_for(1)
    shop.lose("beta")
    shop.run_for(10)
    assert shop.path("script") == ["beta"]

    shop.come_back("beta")
    shop.run_for(3)
    assert shop.path("script") == ["beta", "beta"]

    exits(shop, is_expected=is_expected)
    shop.run_for(10)
    assert shop.path("script") == ["beta", "beta"]
