"""Real permit guards ask through a third host while their link is broken."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.live.cluster import EVERY_S, QUICK
from tests.support.live.harness import wait_for
from tests.support.live.netkeys import NAMES, make_keys
from tests.support.live.netns import net_cluster

pytestmark = [pytest.mark.slow, pytest.mark.needs("netns")]

PROGRAMS = """
[program:store]
command = sleep 600
failover = together
"""


def test_the_third_host_warns_for_as_long_as_the_other_two_need_it_as_a_relay(
    tmp_path: Path, tmp_path_factory: pytest.TempPathFactory
) -> None:
    keys = make_keys(tmp_path_factory.mktemp("keys"))
    alpha, beta, gamma = NAMES[:3]
    with net_cluster(tmp_path, keys, NAMES[:3], options=QUICK, programs=PROGRAMS) as hosts:
        hosts.start(*hosts.names)
        hosts.wait_operation()
        wait_for(lambda: all(each.permit_guard for each in hosts.by_name.values()), hosts.logs)

        def warnings() -> list[str]:
            return sorted(hosts.warnings_with(alpha, "permits_relayed"))

        hosts.net.cut = {(beta, gamma), (gamma, beta)}
        wait_for(lambda: len(warnings()) == 2, hosts.logs, every_s=EVERY_S)
        assert f"{beta} gets the acknowledgements of {gamma} only through" in warnings()[0]

        hosts.net.heal()
        wait_for(lambda: not warnings(), hosts.logs, every_s=EVERY_S)
