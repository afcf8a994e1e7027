"""The forwarding of `supvisors.*` calls to the agent.

Each call completes once, with a result, the agent's fault or a timeout fault. The number of pending
calls is bounded, and results and faults are valid in XML-RPC.
"""

from __future__ import annotations

import json
import socket
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from operator import methodcaller
from typing import Any
from xmlrpc.client import loads

import pytest
from supervisor.http import NOT_DONE_YET, deferring_http_channel
from supervisor.xmlrpc import Faults, RPCError, xmlrpc_marshal

from supvisors.api.table import SPECS, Parameter
from supvisors.core.operators.commands import directors
from supvisors.plugin.rpc.access import CLUSTER, LOCAL, OFF, RpcAccess
from supvisors.plugin.rpc.forwarding import (
    CALL_TIMEOUT_S,
    CALLS_MAX,
    DEFERRED_DELAY_S,
    WAIT_TIMEOUT_S,
    PendingCalls,
    marshallable,
)
from supvisors.plugin.rpc.interface import SupvisorsRPCInterface
from supvisors.plugin.tap.ring import frame

ABSENT = "the agent does not answer: start it"


class Agent:
    """The connection to an agent that reads while `reads`."""

    def __init__(self) -> None:
        self.closed = False
        self.reads = True
        self.lines: list[dict[str, Any]] = []

    def send(self, line: dict[str, Any]) -> bool:
        data = frame(line)
        if self.reads:
            self.lines.append(json.loads(data))
        return self.reads


def calls_to(agent: Agent | None, timeout_s: float = 30.0) -> PendingCalls:
    return PendingCalls(lambda: ABSENT, lambda: agent, timeout_s=timeout_s)


def fault(error: pytest.ExceptionInfo[RPCError]) -> tuple[int, str]:
    return error.value.code, error.value.text


def absent(text: str = ABSENT) -> tuple[int, str]:
    """Return the fault as Supervisor builds it from its code and a text."""
    error = RPCError(Faults.FAILED, text)
    return error.code, error.text


# --- a call --------------------------------------------------------------------------------


def test_call_is_deferred_until_the_agent_responds() -> None:
    agent = Agent()
    calls = calls_to(agent)
    ask = calls.forward("get_address_info", ("alpha",))
    [line] = agent.lines
    expected = {"type": "call", "method": "get_address_info", "params": ["alpha"], "role": "watch"}
    assert {**line, "id": None} == {**expected, "id": None}
    assert ask() is NOT_DONE_YET
    calls.handle_response({"type": "answer", "id": line["id"], "result": {"loading": None}})
    assert ask() == {"loading": ""}


def test_responses_are_matched_to_calls_in_any_order() -> None:
    agent = Agent()
    calls = calls_to(agent)
    asks = [calls.forward("method", (str(n),)) for n in range(3)]
    for line in reversed(agent.lines):
        calls.handle_response({"id": line["id"], "result": line["params"][0]})
    assert [ask() for ask in asks] == ["0", "1", "2"]


@pytest.mark.parametrize(
    ("name", "code"),
    [
        ("BAD_NAME", Faults.BAD_NAME),
        ("INCORRECT_PARAMETERS", Faults.INCORRECT_PARAMETERS),
        ("UNKNOWN_TO_SUPERVISOR", Faults.FAILED),
    ],
)
def test_fault_from_the_agent_is_raised_as_a_supervisor_rpc_error(name: str, code: int) -> None:
    agent = Agent()
    calls = calls_to(agent)
    ask = calls.forward("method", ())
    calls.handle_response({"id": agent.lines[0]["id"], "fault": name, "text": "no such address"})
    with pytest.raises(RPCError, match="no such address") as error:
        ask()
    assert error.value.code == code


def test_characters_invalid_in_xml_are_replaced_in_a_fault() -> None:
    agent = Agent()
    calls = calls_to(agent)
    ask = calls.forward("method", ())
    calls.handle_response(
        {"id": agent.lines[0]["id"], "fault": "BAD_NAME", "text": "no \x1b\udcff é"}
    )
    with pytest.raises(RPCError) as error:
        ask()
    assert fault(error) == (Faults.BAD_NAME, "BAD_NAME: no ␛\ufffd é")


# --- nobody answers ------------------------------------------------------------------------


def test_call_without_an_agent_fails_with_the_reason() -> None:
    with pytest.raises(RPCError) as error:
        calls_to(None).forward("method", ())
    assert fault(error) == absent()


def test_call_fails_when_the_agent_does_not_read() -> None:
    agent = Agent()
    agent.reads = False
    with pytest.raises(RPCError) as error:
        calls_to(agent).forward("method", ())
    assert fault(error) == absent()


def test_call_fails_at_its_deadline() -> None:
    agent = Agent()
    assert calls_to(agent, timeout_s=30.0).forward("method", ())() is NOT_DONE_YET
    calls = calls_to(agent, timeout_s=0.0)
    ask = calls.forward("method", ())
    with pytest.raises(RPCError) as error:
        ask()
    assert fault(error) == absent()
    calls.handle_response({"id": agent.lines[1]["id"], "result": 1})  # too late, and no error


def test_pending_call_fails_when_its_connection_closes() -> None:
    agent = Agent()
    successor = Agent()
    connected = [agent]
    calls = PendingCalls(lambda: ABSENT, lambda: connected[-1])
    ask = calls.forward("method", ())
    agent.closed = True
    connected.append(successor)
    with pytest.raises(RPCError) as error:
        ask()
    assert fault(error) == absent()
    assert calls.forward("method", ())() is NOT_DONE_YET


def test_response_with_an_unknown_id_is_ignored() -> None:
    calls = calls_to(Agent())
    ask = calls.forward("method", ())
    for line in ({"id": 99, "result": 1}, {"id": "x", "result": 1}, {"result": 1}):
        calls.handle_response(line)
    assert ask() is NOT_DONE_YET


# --- limits --------------------------------------------------------------------------------


def test_calls_are_rejected_while_too_many_are_pending() -> None:
    agent = Agent()
    calls = calls_to(agent)
    asks = [calls.forward("method", ()) for _ in range(CALLS_MAX)]
    with pytest.raises(RPCError, match=f"too many pending calls .*{CALLS_MAX}"):
        calls.forward("method", ())
    calls.handle_response({"id": agent.lines[0]["id"], "result": 1})
    assert asks[0]() == 1
    calls.forward("method", ())


def test_abandoned_calls_do_not_count_towards_the_limit() -> None:
    """Supervisor asks for an answer only while the connection of its caller lives."""
    calls = calls_to(Agent(), timeout_s=-3 * DEFERRED_DELAY_S)
    for _ in range(CALLS_MAX + 1):
        calls.forward("method", ())


def test_just_expired_call_is_not_discarded_as_abandoned() -> None:
    agent = Agent()
    calls = calls_to(agent, timeout_s=0.0)
    ask = calls.forward("method", ())
    calls.forward("method", ())
    calls.handle_response({"id": agent.lines[0]["id"], "result": "before it was asked for again"})
    assert ask() == "before it was asked for again"


@pytest.mark.parametrize(
    "value", [datetime(2026, 1, 1, tzinfo=UTC), b"bytes", float("nan"), [["deep"]], {"a": 1}]
)
def test_unsupported_parameter_type_raises_incorrect_parameters(value: object) -> None:
    agent = Agent()
    with pytest.raises(RPCError) as error:
        calls_to(agent).forward("method", (value,))
    assert error.value.code == Faults.INCORRECT_PARAMETERS
    assert agent.lines == []


# --- the HTTP channels of supervisord ------------------------------------------------------


@pytest.fixture
def channels() -> Iterator[list[Any]]:
    """Two channels of Supervisor: one waits for a deferred answer, one does not."""
    ends = socket.socketpair()
    opened = [deferring_http_channel(None, end, "peer") for end in ends]
    opened[0].delay = DEFERRED_DELAY_S
    for channel in opened:
        channel.last_writable_check = time.time()
    yield opened
    for channel in opened:
        channel.del_channel()
        channel.socket.close()


def test_response_wakes_only_the_waiting_http_channels(channels: list[Any]) -> None:
    agent = Agent()
    socket_map = {3: Agent(), **dict(enumerate(channels, 4))}
    calls = PendingCalls(lambda: ABSENT, lambda: agent, lambda: socket_map)
    waiting, other = channels
    looked_at = other.last_writable_check
    calls.forward("method", ())
    assert not waiting.writable()
    calls.handle_response({"id": agent.lines[0]["id"], "result": 1})
    assert waiting.writable()
    assert other.last_writable_check == looked_at


# --- values of XML-RPC ---------------------------------------------------------------------


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        (None, ""),
        (True, True),
        (False, False),
        (2**31 - 1, 2**31 - 1),
        (2**31, float(2**31)),
        (-(2**31) - 1, float(-(2**31) - 1)),
        (1_769_860_800_123, 1_769_860_800_123.0),
        (0.5, 0.5),
        ("text", "text"),
        ("été\t☃\r\nno end", "été\t☃\r\nno end"),
        ("\x1b[31mred\x1b[0m\x00\udcff\ufffe", "␛[31mred␛[0m␀\ufffd\ufffd"),
        ([1, (None, 2**40)], [1, ["", float(2**40)]]),
        ({"a": {"b": [None]}}, {"a": {"b": [""]}}),
    ],
)
def test_results_are_converted_to_valid_xml_rpc_values(value: object, expected: object) -> None:
    converted = marshallable(value)
    assert converted == expected
    assert type(converted) is type(expected)
    [received], _ = loads(xmlrpc_marshal(converted))
    # XML has one end of line
    assert received == (expected.replace("\r\n", "\n") if isinstance(expected, str) else expected)


# --- the namespace -------------------------------------------------------------------------

METHODS = [
    name for name in vars(SupvisorsRPCInterface) if not name.startswith("_")
]  # as Supervisor lists them


@pytest.mark.parametrize("name", METHODS)
def test_a_method_forwards_its_name_and_parameters(name: str) -> None:
    agent = Agent()
    method = getattr(SupvisorsRPCInterface(calls_to(agent), RpcAccess(is_unix=True)), name)
    params = [f"value of {parameter}" for parameter in parameters_of(name)]
    ask = method(*params)
    assert ask.delay == DEFERRED_DELAY_S
    [line] = agent.lines
    assert (line["method"], line["params"]) == (name, params)


@pytest.mark.parametrize("name", METHODS)
def test_method_docstring_lists_its_parameters_and_result(name: str) -> None:
    doc = getattr(SupvisorsRPCInterface, name).__doc__
    documented = [line.split()[2] for line in doc.splitlines() if "@param" in line]
    assert documented == list(parameters_of(name))
    assert doc.count("@return") == 1


def test_omitted_trailing_parameters_get_their_defaults() -> None:
    agent = Agent()
    methodcaller("start_process", 1, "a:b")(SupvisorsRPCInterface(calls_to(agent), RpcAccess()))
    assert agent.lines[0]["params"] == [1, "a:b", "", True]


def parameters_of(name: str) -> dict[str, Parameter]:
    return {each.name: each for each in SPECS[name].parameters}


WAITING = [name for name in METHODS if "wait" in parameters_of(name)]


@pytest.mark.parametrize("name", WAITING)
@pytest.mark.parametrize("wait", [True, False])
def test_call_with_wait_gets_the_long_timeout(name: str, wait: bool) -> None:
    assert parameters_of(name)["wait"].default is True, "as Supervisor's own do"
    calls = calls_to(Agent(), CALL_TIMEOUT_S)
    before_s = time.monotonic()
    params = {key: wait if key == "wait" else "" for key in parameters_of(name)}
    getattr(SupvisorsRPCInterface(calls, RpcAccess()), name)(*params.values())
    [call] = calls._calls.values()
    timeout_s = WAIT_TIMEOUT_S if wait else CALL_TIMEOUT_S
    assert timeout_s <= call.deadline_s - before_s < timeout_s + 5


@pytest.mark.parametrize("name", ["promote", "demote"])
def test_role_change_may_take_as_long_as_the_agent_waits_for_it(name: str) -> None:
    calls = calls_to(Agent(), CALL_TIMEOUT_S)
    getattr(SupvisorsRPCInterface(calls, RpcAccess(is_unix=True)), name)("beta")
    [call] = calls._calls.values()
    assert call.deadline_s > time.monotonic() + directors.TIMEOUT_S


#: The read-only methods, which a server without a password allows.
INFORMS = {name for name in METHODS if name.startswith(("get_", "plan_", "preview_", "why"))}
INFORMS -= {"get_hooks", "get_failure_output", "get_backup", "preview_deployment"}


@pytest.mark.parametrize("name", METHODS)
def test_method_is_rejected_below_its_required_access_level(name: str) -> None:
    agent = Agent()

    def call(allows: str) -> None:
        interface = SupvisorsRPCInterface(
            calls_to(agent), RpcAccess(allows, "a reason", is_unix=True)
        )
        getattr(interface, name)(*parameters_of(name))

    for allows in [OFF] if name in INFORMS else [OFF, LOCAL]:
        with pytest.raises(RPCError, match=f"{name} is refused: a reason") as refused:
            call(allows)
        assert refused.value.code == Faults.FAILED
    assert not agent.lines
    call(LOCAL if name in INFORMS else CLUSTER)
    assert len(agent.lines) == 1
