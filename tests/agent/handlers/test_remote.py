"""Reading from another host, whose answers are not trusted."""

from __future__ import annotations

import pytest

from supvisors.agent.handlers import CommandRejectedError, remote
from supvisors.core.inputs import RemoteQuery
from tests.agent.handlers.contexts import VIEW, see


@pytest.mark.parametrize(
    ("file", "place", "gap"), [("7@alpha", "90 7", False), ("7@beta", "run", True)]
)
def test_a_follower_is_told_when_the_process_has_moved(file: str, place: str, gap: bool) -> None:
    command = remote.read_output(see(VIEW), "web:web_1", "", "stdout", "90", 100, file)
    assert command.order(1) == RemoteQuery(1, "tail", "alpha", "web:web_1", f"stdout 100 {place}")
    expected = {"address": "alpha", "text": "a", "offset": 91, "file": "7@alpha", "more": False}
    assert command.answer('["a",91,7,false,false]') == expected | {"gap": gap}


@pytest.mark.parametrize(
    "said", ["", "[1]", '{"cpu_percent":NaN}', "\ud800", '{"x":' + "[" * 99_999], ids=len
)
def test_a_bad_answer_is_a_refusal(said: str) -> None:
    with pytest.raises(CommandRejectedError, match="the response from beta cannot be decoded"):
        remote.host_statistics(see(VIEW), "beta").answer(said)
