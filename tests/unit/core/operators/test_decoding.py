"""Commands and their replies on the bus, which agents of 3.0.0b3 share during an upgrade."""

from __future__ import annotations

import msgspec
import pytest

from supvisors.bus.codec import VERSION, CallResultEnvelope, Codec, PeerMessageError
from supvisors.core.operators.commands.directors import Promote
from supvisors.core.operators.commands.programs import StartPrograms
from supvisors.core.operators.decoding import COMMANDS, decode_command
from supvisors.core.operators.waiting import Reply
from supvisors.core.protocol.messages import CallResult, Request

#: What 3.0.0b3 sends with every action.
RELEASED = msgspec.json.decode("""{
    "names": ["x"], "strategy": "", "argument": "", "at_a_time": 1, "by": "", "entry": null,
    "address": "", "operator": "", "rules": null, "backup": null, "console": "", "pattern": "",
    "is_for_all": false, "keeps_arguments": false, "count": 0, "healthy_s": 0, "replaces": null,
    "is_from_supervisorctl": false, "deployment": null, "steps": [], "reason": "", "marks": [],
    "is_for_application": false
}""")
RELEASED_ACTIONS = """
    restart_sequence stop_all_applications start_any_process conciliate restart shutdown apply_rules
    restore accept_table begin_deployment cancel_deployment adopt_deployment pause resume
    start_application stop_application restart_application scale drain undrain promote demote
    add_address replace_address accept start_process restart_process stop_process rolling_restart
    move keep enable disable remove_address
"""


@pytest.mark.parametrize("action", RELEASED_ACTIONS.split())
def test_released_command_has_its_released_keys(action: str) -> None:
    keys = {each.encode_name for each in msgspec.structs.fields(COMMANDS[action])}
    assert keys <= RELEASED.keys()


@pytest.mark.parametrize(
    ("action", "expected"),
    [("start_process", StartPrograms(("x",), extra_args="a")), ("promote", Promote(("x",), "a"))],
)
def test_each_command_takes_only_its_own_fields(action: str, expected: Request) -> None:
    assert decode_command(Request, {**RELEASED, "action": action, "argument": "a"}) == expected


@pytest.mark.parametrize(
    "value",
    [
        {"action": "DesiredCommand"},
        {"action": "drain", "names": []},
        {"action": "start_process", "names": []},
        {"action": "conciliate"},
        {"action": "restore"},
        {"action": "apply_rules", "rules": None},
        "drain",
    ],
)
def test_malformed_command_is_rejected(value: object) -> None:
    with pytest.raises(msgspec.ValidationError):
        decode_command(Request, value)


def over_the_bus(**fields: object) -> CallResult:
    """Decode the response to a call from its keys."""
    body = {"kind": "outcome", "answer": {"call_id": "7", **fields}}
    envelope = Codec().decode(msgspec.json.encode({"v": VERSION, "since": VERSION, "body": body}))
    assert isinstance(envelope, CallResultEnvelope)
    return envelope.answer


@pytest.mark.parametrize(("result", "released"), [("", "17"), ("shop:web", "17 shop:web")])
def test_reply_is_a_struct_and_also_has_its_released_form(result: str, released: str) -> None:
    reply = Reply(CallResult("7", result=result), 17)
    sent = msgspec.to_builtins(reply.encode("7"))
    assert sent["receipt"] == {"timestamp": 17, "result": result}
    assert sent["result"] == released

    assert Reply.decode(over_the_bus(**sent)) == reply
    assert Reply.decode(over_the_bus(receipt=sent["receipt"], result="any text")) == reply
    assert Reply.decode(over_the_bus(result=released)) == reply


def test_rejection_has_no_receipt() -> None:
    rejection = Reply(CallResult("7", "BAD_NAME", "no such host"))
    assert rejection.encode("7") == rejection.outcome
    assert Reply.decode(rejection.outcome) == rejection


def test_receipt_with_an_invalid_timestamp_is_rejected() -> None:
    with pytest.raises(PeerMessageError):
        over_the_bus(receipt={"timestamp": -1})


@pytest.mark.parametrize("number", ["x", "9" * 5000], ids=["letter", "too long for int"])
def test_released_reply_without_a_valid_timestamp_has_none(number: str) -> None:
    assert Reply.decode(over_the_bus(result=number)).timestamp == 0
