"""The `supvisors` XML-RPC namespace, with a real agent behind a real supervisord."""

from __future__ import annotations

import os
import signal
import threading
from typing import Any
from xmlrpc.client import Fault

import pytest

from supvisors.agent.handlers import API_VERSION, COMMANDS
from tests.support.live.harness import LiveHost, wait_for


@pytest.fixture
def serving(host: LiveHost) -> LiveHost:
    """A running host for a test that stops, kills or freezes the agent."""
    return _serve(host)


@pytest.fixture(scope="module")
def shared(module_host: LiveHost) -> LiveHost:
    """A running host for all tests that change nothing."""
    return _serve(module_host)


def _serve(host: LiveHost) -> LiveHost:
    """Start a host with one program that runs and one that is stopped."""
    host.write(
        """
        [group:station]
        programs = camera, radio
        [program:camera]
        command = sleep 1000
        startsecs = 0
        [program:radio]
        command = sleep 1000
        autostart = false
        """
    )
    host.start()
    wait_for(lambda: _process(host, "station:camera")["statename"] == "RUNNING", host.log)
    return host


def _process(host: LiveHost, namespec: str) -> dict[str, Any]:
    found: dict[str, Any] = host.rpc().supvisors.get_process_info(namespec)[0]
    return found


def test_status_queries_return_the_state_of_a_single_host(shared: LiveHost) -> None:
    wait_for(lambda: _process(shared, "supvisors")["statename"] == "RUNNING", "the last change")
    rpc = shared.rpc().supvisors
    assert rpc.get_api_version() == API_VERSION
    assert rpc.get_supvisors_state() == {"statecode": 2, "statename": "OPERATION"}
    assert rpc.get_master_address() == "alpha"
    address = rpc.get_address_info("alpha")
    assert (address["statename"], address["loading"]) == ("RUNNING", 0)
    assert address["local_time"] > 1.6e12, "a date in ms does not fit an integer of XML-RPC"
    assert [a["address_name"] for a in rpc.get_all_addresses_info()] == ["alpha"]
    assert rpc.get_application_info("station") == {
        "application_name": "station",
        "statecode": 2,
        "statename": "RUNNING",
        "major_failure": False,
        "minor_failure": False,
    }
    names = [a["application_name"] for a in rpc.get_all_applications_info()]
    assert names == ["station", "supvisors"]
    camera = rpc.get_process_info("station:camera")
    assert [(p["process_name"], p["addresses"]) for p in camera] == [("camera", ["alpha"])]
    assert [p["process_name"] for p in rpc.get_process_info("station:*")] == ["camera", "radio"]
    assert len(rpc.get_all_process_info()) == 3
    status = rpc.get_status()
    assert status.pop("warnings") == []
    assert status.pop("problems") == []
    assert status.pop("warning_details") == []
    assert status.pop("application_copies")["station"] == {"running": 1}
    assert status.pop("cluster_health") == "Healthy"
    assert status.pop("application_health") == dict.fromkeys(names, "Healthy")
    assert status.pop("now_ms") > 1.6e12
    assert len(status.pop("copies")) == 3
    dated = ("remote_time", "local_time")
    for body in status["addresses"]:
        assert all(body.pop(key) > 1.6e12 for key in dated)
    assert status == {
        "supvisors": rpc.get_supvisors_state(),
        "master": "alpha",
        "addresses": [{key: address[key] for key in address if key not in dated}],
        "applications": rpc.get_all_applications_info(),
        "processes": rpc.get_all_process_info(),
        "health": [],
        "plans": [],
        "jobs": [],
        "intents": [],
        "absent": [],
        "notes": [],
        "rules": {"alpha": ""},
    }


@pytest.mark.parametrize(
    ("call", "fault", "words"),
    [
        (("get_process_info", "station:nobody"), "BAD_NAME", "station:radio"),
        (("get_process_info", "nobody:*"), "BAD_NAME", "nobody"),
        (("get_application_info", "nobody"), "BAD_NAME", "station"),
        (("get_address_info", "nobody"), "BAD_NAME", "alpha"),
        (("fence", "nobody"), "BAD_NAME", "alpha"),
        (("fence", "alpha"), "BAD_NAME", "on another host"),
        (("unfence", "alpha"), "BAD_NAME", "on another host"),
        (("fence",), "INCORRECT_PARAMETERS", ""),
        (("get_address_info", 5), "INCORRECT_PARAMETERS", "string"),
        (("get_address_info",), "INCORRECT_PARAMETERS", ""),
        (("no_such_method",), "UNKNOWN_METHOD", ""),
    ],
)
def test_invalid_call_returns_the_matching_fault(
    shared: LiveHost, call: tuple[Any, ...], fault: str, words: str
) -> None:
    method, *params = call
    with pytest.raises(Fault) as error:
        getattr(shared.rpc().supvisors, method)(*params)
    assert fault in error.value.faultString
    assert words in error.value.faultString


def test_introspection_lists_and_documents_every_method(shared: LiveHost) -> None:
    system = shared.rpc().system
    listed = {name for name in system.listMethods() if name.startswith("supvisors.")}
    assert listed == {f"supvisors.{name}" for name in COMMANDS}
    for name in listed:
        assert system.methodHelp(name)
        assert system.methodSignature(name)


def test_call_during_an_agent_restart_succeeds_or_suggests_a_retry(serving: LiveHost) -> None:
    os.kill(serving.agent_pid(), signal.SIGKILL)
    failures = []

    def ask() -> bool:
        try:
            return bool(serving.rpc().supvisors.get_supvisors_state())
        except Fault as fault:
            failures.append(fault.faultString)
            return False

    wait_for(ask, lambda: str(failures))
    assert _process(serving, "station:camera")["statename"] == "RUNNING"
    for failure in failures:
        assert "the agent does not answer" in failure
        assert "try again" in failure


def test_call_to_a_hanging_agent_faults_without_blocking_supervisord(serving: LiveHost) -> None:
    pid = serving.agent_pid()
    os.kill(pid, signal.SIGSTOP)
    faults: list[str] = []

    def ask() -> None:
        try:
            serving.rpc().supvisors.get_supvisors_state()
        except Fault as fault:
            faults.append(fault.faultString)

    thread = threading.Thread(target=ask)
    thread.start()
    try:
        while thread.is_alive():
            assert serving.rpc().supervisor.getState()["statename"] == "RUNNING"
            thread.join(0.05)
        assert "the agent does not answer" in faults[0]
    finally:
        os.kill(pid, signal.SIGCONT)
        thread.join()


def test_concurrent_calls_all_succeed(shared: LiveHost) -> None:
    answers: list[int] = []

    def ask() -> None:
        rpc = shared.rpc().supvisors
        for _ in range(20):
            answers.append(len(rpc.get_all_process_info()))

    threads = [threading.Thread(target=ask) for _ in range(16)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert answers == [3] * 320
