"""Clients receive the cause and the previous host of each change, and the history has crashes."""

from __future__ import annotations

import asyncio
from datetime import timedelta
from pathlib import Path

from supvisors.client import Event, connect
from tests.support.live.harness import TIMEOUT_S, wait_for
from tests.support.live.managed import crash, managed, pid_of, programs, wait_copies

WEB = "shop:web"
RULES = """<root><application name="shop"><start_sequence>1</start_sequence>
<program name="web"><start_sequence>1</start_sequence><addresses>gamma,beta,alpha</addresses>
<running_failure_strategy>RESTART_PROCESS</running_failure_strategy></program>
</application></root>"""


async def replay(port: int, count: int) -> list[tuple[str, str, str, str]]:
    """Return the host, state, cause and previous host of the first stored events of `WEB`."""
    found = []
    async with (
        asyncio.timeout(TIMEOUT_S),
        connect(port=port, process=WEB, since=timedelta(hours=1)) as stream,
    ):
        async for item in stream:
            if isinstance(item, Event) and (facts := item.facts):
                body = item.body
                found.append((body.address, body.state.name, facts.cause, facts.previous_address))
            if len(found) == count:
                break
    return found


def test_events_of_a_crash_a_restart_a_drain_and_a_lost_host_have_their_causes(
    tmp_path: Path,
) -> None:
    written = programs({"shop": ["web"]}, lines={"web": "autorestart = true"})
    with managed(tmp_path, RULES, written=written) as hosts:
        hosts.start()
        hosts.wait_operation()
        alpha = hosts.by_name["alpha"]
        wait_copies(hosts, WEB, ["gamma"])
        first_pid = pid_of(hosts, WEB, "gamma")
        crash(hosts, WEB, "gamma")
        wait_for(lambda: pid_of(hosts, WEB, "gamma") not in (0, first_pid))
        hosts.by_name["gamma"].wait_state(WEB, "RUNNING")
        alpha.rpc().supvisors.restart_process("CONFIG", WEB)
        alpha.rpc().supvisors.drain("gamma")
        wait_copies(hosts, WEB, ["beta"])
        hosts.kill_host("beta")
        alpha.wait_state(WEB, "RUNNING")

        expected = [
            *(("gamma", state, "automatic", "") for state in ("STARTING", "RUNNING")),
            ("gamma", "EXITED", "crash", ""),
            *(("gamma", state, "recovery", "") for state in ("STARTING", "RUNNING")),
            *(("gamma", state, "operator", "") for state in ("STOPPING", "STOPPED")),
            *(("gamma", state, "operator", "") for state in ("STARTING", "RUNNING")),
            *(("gamma", state, "operator", "") for state in ("STOPPING", "STOPPED")),
            *(("beta", state, "operator", "gamma") for state in ("STARTING", "RUNNING")),
            *(("alpha", state, "host_lost", "beta") for state in ("STARTING", "RUNNING")),
        ]
        assert asyncio.run(replay(hosts.by_name["gamma"].event_port, len(expected))) == expected
        history = alpha.rpc().supvisors.get_history(600)
        assert [(e["who"], e["what"], e["why"]) for e in history if e["kind"] == "crash"] == [
            (WEB, "crashed on gamma", "it was killed by signal 9")
        ]
