"""Commands and their replies on the bus, which agents of 3.0.0b3 share during an upgrade."""

from __future__ import annotations

import msgspec
import pytest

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


@pytest.mark.parametrize(("result", "sent"), [("", "17"), ("shop:web", "17 shop:web")])
def test_reply_has_its_released_form(result: str, sent: str) -> None:
    reply = Reply(CallResult("7", result=result), 17)
    assert reply.encode("7") == CallResult("7", result=sent)
    assert Reply.decode(reply.encode("7")) == reply
