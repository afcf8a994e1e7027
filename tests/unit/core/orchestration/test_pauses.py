"""Nothing that belongs to a paused application starts elsewhere when its host is lost."""

from __future__ import annotations

import math
from dataclasses import replace

from supvisors.domain.runs import Instruction, Instructions
from tests.support.core.shop import Shop

RULES = """
<self_fence>10</self_fence><starting_strategy>CONFIG</starting_strategy>
<program name="report"><schedule>0 0 29 2 *</schedule></program>
"""
STORE = '<application name="store"><failover>together</failover></application>'


class LostDuringPause(Shop):
    """A paused shop whose host beta is lost. Another application wants its floating address."""

    def __init__(self) -> None:
        super().__init__("web ip report store:ip", RULES, others=STORE)
        self.instruct_beta(is_paused=False)
        self.run_for(5)
        assert (self.where("shop:ip"), self.where("store:ip")) == (("beta",), ())

        self.ask_master("pause", "shop")
        self.instruct_beta(is_paused=True)
        self.run_for(5)
        self.lose("beta")

    def meet(self) -> None:
        for tap in self.taps.values():
            tap.runs.permit.renewed_s = math.inf
            for key in {("shop", "ip"), ("store", "ip")} & tap.known.keys():
                tap.known[key] = replace(tap.known[key], floating_ip="192.0.2.50")
        super().meet()

    def _instruct(self, instructions: Instructions) -> None:
        """Do nothing, because the master's host has none of the programs."""

    def instruct_beta(self, *, is_paused: bool) -> None:
        names = ("shop:web", "shop:ip")
        programs = (Instruction(name, self_fence_s=10, is_paused=is_paused) for name in names)
        self.taps["beta"].runs.instruct(Instructions(programs=tuple(programs)))


def test_other_application_does_not_get_its_floating_address() -> None:
    assert LostDuringPause().run_for(30) == []


def test_its_job_does_not_run_on_a_standby_before_the_host_is_confirmed_to_be_off() -> None:
    shop = LostDuringPause()
    shop.ask_master("resume", "shop")
    shop.run_for(30)
    shop.ask_master("start_process", "shop:report")
    shop.run_for(5)
    assert shop.path("report") == []


def test_the_view_has_the_ip_of_a_floating_address_that_runs_nowhere() -> None:
    view = LostDuringPause().core.brief_view()
    assert view.floating_addresses == {"shop:ip": "192.0.2.50", "store:ip": "192.0.2.50"}
