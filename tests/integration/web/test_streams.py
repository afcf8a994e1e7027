"""The stream and the history of a real host."""

from __future__ import annotations

import asyncio
import json
import os
import re
import signal
import time
from typing import Any
from urllib.parse import urljoin

import pytest

from supvisors.client import Status, connect
from supvisors.domain.model import ProcessState
from tests.support.live.harness import TIMEOUT_S, wait_for
from tests.support.web.harness import HTTP_PROGRAM, Host, until

POKED = [10, 20, 40, 0]


def states(messages: list[Any]) -> list[int]:
    return [each["data"]["body"]["state"] for each in messages if each["event"] == "event"]


def test_server_sent_events_have_the_documented_format(host: Host) -> None:
    with host.anonymous.open("GET", "events", None, {}) as response:
        assert response.headers["content-type"] == "text/event-stream"
        text = b"".join(response.readline() for _ in range(6)).decode()
    form = re.fullmatch(
        r"retry: 1000\n\nevent: snapshot\nid: \w+-\d+~\S+-\d+~[0-9a-f.]+\ndata: (.*)\n\n", text
    )
    assert form is not None
    snapshot = json.loads(form[1])
    lists = ["address", "application", "process", "health", "alarm"]
    assert list(snapshot) == ["t", "supvisors", *lists, "summary"]
    (radio,) = host.supervisord.rpc().supvisors.get_process_info("radio")
    assert radio in [each["body"] for each in snapshot["process"]]


def test_filters_apply_to_the_snapshot_and_to_changes(host: Host) -> None:
    with host.anonymous.stream("events?process=radio:*&state=running,STOPPED") as messages:
        snapshot = next(messages)["data"]
        assert [each["body"]["process_name"] for each in snapshot["process"]] == ["radio"]
        host.alice.post("processes/camera/restart")
        host.cause_events()
        received = until(messages, "event", state=0)
    assert states(received) == [20, 0]
    assert "camera" not in str([each for each in received if each["event"] != "summary"])


def test_a_filter_for_a_host_passes_the_stop_of_a_process_that_ran_there(host: Host) -> None:
    async def read_and_stop() -> None:
        port = host.supervisord.event_port
        async with connect(port=port, headers=["process"], address="alpha") as stream:
            host.alice.post("processes/camera/restart")
            async for item in stream:
                if isinstance(item, Status) and item.body.state is ProcessState.STOPPED:
                    return

    with host.anonymous.stream("events?header=process&address=alpha") as messages:
        next(messages)
        asyncio.run(asyncio.wait_for(read_and_stop(), TIMEOUT_S))
        until(messages, "process", process_name="camera", statename="STOPPED")


@pytest.mark.parametrize("killed", ["", "supvisors", HTTP_PROGRAM])
def test_a_stream_resumes_from_the_last_event_id(host: Host, killed: str) -> None:
    path = "events?application=radio"
    with host.anonymous.stream(path) as messages:
        next(messages)
        host.cause_events()
        last = until(messages, "event", state=10)[-1]["id"]
    if killed:
        host.kill(killed)
    with host.anonymous.stream(f"{path}&since=1h", Last_Event_ID=last) as messages:
        received = until(messages, "event", state=0)
        host.cause_events()
        received += until(messages, "event", state=0)
    assert (received[0]["event"] == "snapshot") == (killed == HTTP_PROGRAM)
    assert states(received) == POKED[1:] + POKED


def test_resuming_from_an_event_id_of_another_journal_reports_a_gap(host: Host) -> None:
    with host.anonymous.stream("events?after=a-1~other-7") as messages:
        assert next(messages) == {
            "event": "gap",
            "data": {"header": "event", "from": None, "to": None},
        }
        assert next(messages)["event"] == "snapshot"


def test_a_gap_in_the_history_has_the_same_time_under_any_filter(host: Host) -> None:
    path = "history?header=event&after=a-1~other-7&since=1h"
    gap, first, *_ = host.anonymous.get(path).json["items"]
    assert (gap["event"], gap["data"]["t"]) == ("gap", first["data"]["t"])
    assert host.anonymous.get(f"{path}&state=UNKNOWN").json["items"] == [gap]


def test_stream_with_a_future_since_time_sends_no_earlier_event(host: Host) -> None:
    then_ms = time.time_ns() // 1_000_000 + 1500
    with host.anonymous.stream(f"events?since={then_ms}") as messages:
        assert next(messages)["data"]["t"] >= then_ms


def test_the_cluster_summary_includes_intents(host: Host) -> None:
    with host.anonymous.stream("events?header=summary") as messages:
        assert next(messages)["data"]["summary"]["intents"] == []
        host.alice.post("processes/crash/disable")
        (intent,) = next(filter(None, (each["data"].get("intents") for each in messages)))
    assert (intent["name"], intent["wanted"]) == ("crash:crash", "disabled")


@pytest.mark.parametrize(
    ("query", "words"),
    [
        ("events?after=7", "STREAM-NUMBER~JOURNAL-RECORD"),
        ("events?colour=red", "header, application, process"),
        ("events?header=events", "supvisors, address"),
        ("events?state=DEAD", "FATAL"),
        ("events?since=soon", "90s"),
        ("events?format=xml", "ndjson"),
        ("events?application=Radio", "Did you mean 'radio'?"),
        ("history?application=radio,camera", "'radio' and 'camera'"),
        ("history?limit=0", "10000"),
    ],
)
def test_an_invalid_query_is_rejected_with_the_valid_choices(
    host: Host, query: str, words: str
) -> None:
    host.anonymous.get(query).assert_error(400, words)


def test_history_pages_add_up_to_the_full_history(host: Host) -> None:
    host.cause_events()
    path = f"history?since=1h&until={time.time_ns() // 1_000_000 - 1}"
    whole = host.anonymous.get(path).json
    assert whole["next"] is None
    assert {each["event"] for each in whole["items"]} == {"event", "history"}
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
    host.cause_events()
    base = "https://ops.example.org/sub/path/"
    link = wait_for(lambda: host.anonymous.get("history?limit=1").json["next"])
    assert urljoin(f"{base}api/v1/history?limit=1", link).startswith(f"{base}api/v1/history?")
    (server,) = host.anonymous.get("openapi.json").json["servers"]
    assert urljoin(f"{base}api/v1/openapi.json", server["url"]) == base


def test_events_during_an_agent_stop_are_delivered_by_the_next_agent(host: Host) -> None:
    rpc = host.supervisord.rpc()
    with host.anonymous.stream("events?header=event") as messages:
        next(messages)
        # the agent exits on the record of its own stop
        os.kill(host.pid("supvisors"), signal.SIGTERM)
        host.anonymous.get("master")
        calls = (("stopProcess", "supvisors"), ("startProcess", "radio"))
        rpc.system.multicall(
            [
                {"methodName": f"supervisor.{action}", "params": [name, False]}
                for action, name in calls
            ]
        )
        wait_for(lambda: host.supervisord.info("supvisors")["statename"] != "STOPPING")
        host.supervisord.ctl("start", "supvisors")
        rpc.supervisor.stopProcess("radio")
        received = until(messages, "event", name="radio", state=0)
    assert "gap" not in [each["event"] for each in received]
