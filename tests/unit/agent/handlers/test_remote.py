"""Tests reading logs and statistics from another host, whose responses are untrusted."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.agent.handlers import CommandRejectedError, remote
from supvisors.core.protocol.inputs import RemoteQuery
from tests.support.agent.contexts import VIEW, WEB_1, context_for


@pytest.mark.parametrize(
    ("file", "place", "gap"), [("7@alpha", "90 7", False), ("7@beta", "run", True)]
)
def test_read_output_reports_a_gap_when_the_process_has_moved(
    file: str, place: str, gap: bool
) -> None:
    command = remote.read_output(context_for(VIEW), "web:web_1", "", "stdout", "90", 100, file)
    assert command.make_input(1) == RemoteQuery(
        1, "tail", "alpha", "web:web_1", f"stdout 100 {place}"
    )
    expected = {"address": "alpha", "text": "a", "offset": 91, "file": "7@alpha", "more": False}
    assert command.make_result('["a",91,7,false,false]') == expected | {"gap": gap}


def test_read_output_stays_with_a_replica_when_an_earlier_host_starts_another() -> None:
    context = context_for(VIEW, processes=(replace(WEB_1, addresses=("alpha", "beta")),))
    command = remote.read_output(context, "web:web_1", "", "stdout", "90", 100, "7@beta")
    assert command.make_input(1) == RemoteQuery(1, "tail", "beta", "web:web_1", "stdout 100 90 7")


@pytest.mark.parametrize(
    "said", ["", "[1]", '{"cpu_percent":NaN}', "\ud800", '{"x":' + "[" * 99_999], ids=len
)
def test_undecodable_response_from_a_peer_rejects_the_command(said: str) -> None:
    with pytest.raises(CommandRejectedError, match="the response from beta cannot be decoded"):
        remote.get_host_statistics(context_for(VIEW), "beta").make_result(said)
