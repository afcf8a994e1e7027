"""Commands over HTTP, verified through supervisord."""

from __future__ import annotations

import gzip
import json
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote

import pytest

from supvisors.api.roles import Role
from supvisors.text.plain_text import printable
from tests.support.cli.harness import run
from tests.support.live.harness import wait_for
from tests.support.web.harness import Host, until

ODD = "a?b#c'\"<script>\N{RIGHT-TO-LEFT MARK}\N{ROCKET}%2F"
SECTIONS = f"""
[program:odd]
process_name = {ODD.replace("%", "%%")}
command = sleep 1000
startsecs = 0
autostart = false
stdout_logfile = NONE
stderr_logfile = NONE
"""


def test_a_command_is_executed_and_logged_with_its_caller(host: Host) -> None:
    for action, state in (("start", "RUNNING"), ("stop", "STOPPED")):
        answer = host.alice.post(f"processes/radio:radio/{action}")
        assert (answer.status, answer.json["done"]) == (200, True)
        assert host.supervisord.info("radio")["statename"] == state
        request = answer.json["request"]
        (facts,) = host.alice.get("processes/radio:radio/facts").json
        assert facts["cause"].startswith(f"an operator (alice by http) {action}")
        assert f"{action}_process request {request}" in facts["cause_details"]
        assert facts["cause_code"] == "operator"
        wait_for(lambda: f"outcome=OK request={request}" in host.log())  # noqa: B023
    assert "by=alice role=operate from=127.0.0.1 command=stop_process" in host.log()
    reported = [
        (each["who"], each["what"]) for each in host.supervisord.rpc().supvisors.get_history(600)
    ]
    assert ("alice by http", "requested stop_process radio:radio") in reported


def test_disable_records_its_caller_and_blocks_starts(host: Host) -> None:
    host.alice.post("processes/radio/disable")
    assert "(alice by http) disabled" in host.alice.get("processes/radio/why").json["wanted_why"]
    host.alice.post("processes/radio/start").assert_error(409, "disabled")
    assert host.alice.post("processes/radio/enable").json["done"]


def test_a_start_without_wait_returns_202_and_arguments_need_the_view_role(host: Host) -> None:
    admin = host.caller("arguments", Role.ADMIN)
    answer = admin.post("processes/radio/start", {"wait": False, "args": "77s"})
    assert (answer.status, list(answer.json)) == (202, ["request"])
    wait_for(lambda: host.alice.get("processes/radio").json[0]["statename"] == "RUNNING")
    assert host.alice.get("processes/radio/why").json["arguments"] == "77s"
    for path in ("processes/radio/why", "processes/radio/facts", "status", "history"):
        assert b"77s" not in host.anonymous.get(path).body
    host.alice.post("processes/radio/stop")


def test_a_failed_start_returns_200_with_done_false(host: Host) -> None:
    answer = host.alice.post("processes/crash/start")
    assert (answer.status, answer.json["done"]) == (200, False)
    assert "crash:crash" in answer.json["detail"]


def test_an_http_error_has_the_same_text_as_the_command_line(host: Host) -> None:
    host.alice.post("processes/no:such/stop").assert_error(404, "no:such")
    answer = host.alice.post("processes/radio/start", {"strategy": "BEST"})
    answer.assert_error(422, "LESS_LOADED")
    output = run("start", "radio", "--strategy", "BEST", "-c", host.supervisord.conf).stderr
    assert output == f"supvisors: {printable(answer.json['detail'])}\n"
    host.alice.post("processes/camera/start").assert_error(409, "already")


def test_an_idempotency_key_runs_a_command_once_for_one_caller(host: Host) -> None:
    path = "processes/radio/start"
    with ThreadPoolExecutor(4) as pool:
        answers = list(pool.map(lambda _: host.alice.post(path, Idempotency_Key="k"), range(4)))
    assert {(each.status, each.body) for each in answers} == {(200, answers[0].body)}
    host.caller("bob", Role.OPERATE).post(path, Idempotency_Key="k").assert_error(409, "already")
    host.alice.post("processes/radio/stop", Idempotency_Key="k").assert_error(
        422, "Idempotency-Key"
    )
    host.alice.post("processes/radio/stop")
    assert host.alice.post(path, Idempotency_Key="k").body == answers[0].body
    assert host.supervisord.info("radio")["statename"] == "STOPPED"


def test_a_name_with_special_characters_round_trips(host: Host) -> None:
    path = f"processes/{quote(f'odd:{ODD}', '')}"
    assert host.alice.post(f"{path}/start").json["done"]
    assert host.alice.get(path).json[0]["process_name"] == ODD
    assert host.supervisord.info(f"odd:{ODD}")["statename"] == "RUNNING"


@pytest.mark.parametrize("name", ["a/why", "a b", "%41"])
def test_malformed_process_name_gets_status_404_with_the_name_unchanged(
    host: Host, name: str
) -> None:
    host.alice.get(f"processes/{quote(name, '')}").assert_error(404, f"is named '{name}'")


def test_the_status_supports_gzip_and_etags(host: Host) -> None:
    get = host.anonymous.get
    assert (
        json.loads(gzip.decompress(get("status", Accept_Encoding="gzip").body))["master"] == "alpha"
    )
    wait_for(lambda: get("status", If_None_Match=get("status").headers["etag"]).status == 304)
    tag = get("status").headers["etag"]
    host.alice.post("processes/crash/disable")
    assert get("status", If_None_Match=tag).status == 200
    host.alice.post("processes/crash/enable")


def test_process_output_is_served_as_text_json_or_a_stream(host: Host) -> None:
    path = "processes/camera/output?offset=1"
    answer = host.alice.get(path)
    assert (answer.body, answer.headers["supvisors-offset"]) == (b"ello\n", "6")
    assert host.alice.get(path, Accept="application/json").json["offset"] == 6
    with host.alice.stream(f"{path}&follow=1") as messages:
        assert next(messages)["data"]["text"] == "ello\n"
        host.alice.post("processes/camera/restart")
        until(messages, "output", text="hello\n", offset=12)


def test_following_output_after_a_host_change_returns_only_the_last_run(host: Host) -> None:
    host.alice.post("processes/camera/restart")
    path = "processes/camera/output?offset=0&file=1@beta"
    assert wait_for(lambda: host.alice.get(path).body) == b"hello\n"
