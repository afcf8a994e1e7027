"""Reading from another host: long results, and a host that is older."""

from __future__ import annotations

from supvisors.core.inputs import CallResultReceived, RemoteQuery
from supvisors.core.messages import CallResult
from supvisors.core.outputs import CompleteRequest, SendCall
from tests.core.managed import Managed


def test_parts_with_a_hole_are_no_result() -> None:
    site = Managed({})
    outputs = site.turn(RemoteQuery(1, "tail", "beta", "a:b", "stdout 3"))
    (call,) = (each.call for each in outputs if isinstance(each, SendCall))
    for text, before in (("z", 2), ("x", 0), ("c", 2), ("b", 1), ("a", 0)):
        assert site.response(1) is None
        part = CallResult(call.call_id, result=text, before=before, after=2 - before)
        site.turn(CallResultReceived("beta", part))
    assert site.response(1) == CompleteRequest(1, result="abc")


def test_an_older_host_is_named_with_the_cure() -> None:
    site = Managed({})
    site.refuses["a:b"], site.mute = "INCORRECT_PARAMETERS", {""}
    site.turn(RemoteQuery(1, "tail", "beta", "a:b", "stdout 4 0 0"))
    site.turn(RemoteQuery(2, "statistics", "beta", "", "host"))
    site.live(6)
    assert all("upgrade the host" in str(site.response(number)) for number in (1, 2))
