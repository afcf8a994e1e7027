"""Reading from another host: long results, and a host that does not respond."""

from __future__ import annotations

from supvisors.core.protocol.inputs import CallResultReceived, RemoteQuery
from supvisors.core.protocol.messages import CallResult
from supvisors.core.protocol.outputs import CompleteRequest, SendCall
from tests.support.core.managed import ManagedCluster


def test_multipart_result_completes_only_when_all_parts_have_arrived() -> None:
    cluster = ManagedCluster({})
    outputs = cluster.handle_input(RemoteQuery(1, "tail", "beta", "a:b", "stdout 3"))
    (call,) = (each.call for each in outputs if isinstance(each, SendCall))
    for text, before in (("z", 2), ("x", 0), ("c", 2), ("b", 1), ("a", 0)):
        assert cluster.response(1) is None
        part = CallResult(call.call_id, result=text, before=before, after=2 - before)
        cluster.handle_input(CallResultReceived("beta", part))
    assert cluster.response(1) == CompleteRequest(1, result="abc")


def test_a_query_without_a_response_fails_and_names_the_host() -> None:
    cluster = ManagedCluster({})
    cluster.mute = {""}
    cluster.handle_input(RemoteQuery(1, "statistics", "beta", "", "host"))
    cluster.run_for(6)
    response = cluster.response(1)
    assert response is not None
    assert response.fault == "FAILED"
    assert "beta" in response.text
