"""The stream and the history of a real host."""

from __future__ import annotations

import json
import os
import re
import signal
import time
from typing import Any
from urllib.parse import urljoin

import pytest

from tests.live.harness import wait_for
from tests.web.harness import DOOR, Host, until

POKED = [10, 20, 40, 0]


def states(messages: list[Any]) -> list[int]:
    return [each["data"]["body"]["state"] for each in messages if each["event"] == "event"]


def test_server_sent_events_have_their_form(host: Host) -> None:
    with host.anonymous.open("GET", "events", None, {}) as response:
        assert response.headers["content-type"] == "text/event-stream"
        text = b"".join(response.readline() for _ in range(6)).decode()
    form = re.fullmatch(
        r"retry: 1000\n\nevent: snapshot\nid: \w+-\d+~\S+-\d+\ndata: (.*)\n\n", text
    )
    assert form is not None
    snapshot = json.loads(form[1])
    assert list(snapshot) == ["t", "supvisors", "address", "application", "process", "board"]
    (radio,) = host.site.rpc().supvisors.get_process_info("radio")
    assert radio in [each["body"] for each in snapshot["process"]]


def test_filters_choose_snapshot_and_changes(host: Host) -> None:
    with host.anonymous.stream("events?process=radio:*&state=running,STOPPED") as messages:
        snapshot = next(messages)["data"]
        assert [each["body"]["process_name"] for each in snapshot["process"]] == ["radio"]
        host.alice.post("processes/camera/restart")
        host.poke()
        heard = until(messages, "event", state=0)
    assert states(heard) == [20, 0]
    assert "camera" not in str([each for each in heard if each["event"] != "board"])


@pytest.mark.parametrize("killed", ["", "supvisors", DOOR])
def test_an_id_resumes(host: Host, killed: str) -> None:
    path = "events?application=radio"
    with host.anonymous.stream(path) as messages:
        next(messages)
        host.poke()
        last = until(messages, "event", state=10)[-1]["id"]
    if killed:
        host.kill(killed)
    with host.anonymous.stream(f"{path}&since=1h", Last_Event_ID=last) as messages:
        heard = until(messages, "event", state=0)
        host.poke()
        heard += until(messages, "event", state=0)
    assert (heard[0]["event"] == "snapshot") == (killed == DOOR)
    assert states(heard) == POKED[1:] + POKED


def test_an_id_of_another_journal_gets_a_gap(host: Host) -> None:
    with host.anonymous.stream("events?after=a-1~other-7") as messages:
        assert next(messages) == {
            "event": "gap",
            "data": {"header": "event", "from": None, "to": None},
        }
        assert next(messages)["event"] == "snapshot"


def test_a_stream_since_the_future_is_empty_until_then(host: Host) -> None:
    then_ms = time.time_ns() // 1_000_000 + 1500
    with host.anonymous.stream(f"events?since={then_ms}") as messages:
        assert next(messages)["data"]["t"] >= then_ms


def test_the_board_tells_wishes(host: Host) -> None:
    with host.anonymous.stream("events?header=board") as messages:
        assert next(messages)["data"]["board"]["intents"] == []
        host.alice.post("processes/crash/disable")
        (wish,) = next(filter(None, (each["data"].get("intents") for each in messages)))
    assert (wish["name"], wish["wanted"]) == ("crash:crash", "disabled")


@pytest.mark.parametrize(
    ("query", "words"),
    [
        ("events?after=7", "STREAM-NUMBER~JOURNAL-RECORD"),
        ("events?colour=red", "header, application, process"),
        ("events?header=events", "supvisors, address"),
        ("events?state=DEAD", "FATAL"),
        ("events?since=soon", "90s"),
        ("events?format=xml", "ndjson"),
        ("history?limit=0", "10000"),
    ],
)
def test_a_bad_query_is_told_what_there_is(host: Host, query: str, words: str) -> None:
    host.anonymous.get(query).refuses(400, words)


def test_the_pages_of_the_history_add_up(host: Host) -> None:
    host.poke()
    path = f"history?since=1h&until={time.time_ns() // 1_000_000 - 1}"
    whole = host.anonymous.get(path).json
    assert whole["next"] is None
    assert {each["event"] for each in whole["items"]} == {"event", "happening"}
    items: list[Any] = []
    link = f"{path}&limit=7"
    while link:
        page = host.anonymous.get(link).json
        assert len(states(page["items"])) <= 7
        items = [*items, *page["items"]]
        link = page["next"]
    assert sorted(map(str, items)) == sorted(map(str, whole["items"]))
    radio = host.anonymous.get("history?process=radio:radio").json["items"]
    assert states(radio)[-4:] == POKED
    assert all("radio" in str(each) for each in radio)
    assert host.anonymous.get("history?until=1h").json["items"] == []


def test_links_stay_below_the_sub_path_of_a_proxy(host: Host) -> None:
    host.poke()
    base = "https://ops.example.org/sub/path/"
    link = wait_for(lambda: host.anonymous.get("history?limit=1").json["next"])
    assert urljoin(f"{base}api/v1/history?limit=1", link).startswith(f"{base}api/v1/history?")
    (server,) = host.anonymous.get("openapi.json").json["servers"]
    assert urljoin(f"{base}api/v1/openapi.json", server["url"]) == base


def test_what_comes_with_the_stop_of_the_agent_is_told_by_the_next_one(host: Host) -> None:
    rpc = host.site.rpc()
    with host.anonymous.stream("events?header=event") as messages:
        next(messages)
        os.kill(host.pid("supvisors"), signal.SIGTERM)  # it now ends at the record of its own stop
        host.anonymous.get("master")
        calls = (("stopProcess", "supvisors"), ("startProcess", "radio"))
        rpc.system.multicall(
            [{"methodName": f"supervisor.{verb}", "params": [name, False]} for verb, name in calls]
        )
        wait_for(lambda: host.site.info("supvisors")["statename"] != "STOPPING")
        host.site.ctl("start", "supvisors")
        rpc.supervisor.stopProcess("radio")
        heard = until(messages, "event", name="radio", state=0)
    assert "gap" not in [each["event"] for each in heard]
