"""Which `supvisors.*` calls each HTTP server of a real supervisord accepts, and from whom.

An invalid `xmlrpc_commands` stops neither supervisord nor a program. It is reported in the log and
in faults.
"""

from __future__ import annotations

from base64 import b64encode
from http.client import HTTPConnection
from typing import Any
from xmlrpc.client import Fault, ServerProxy, dumps, loads

import pytest

from supvisors.domain.model import ProcessState
from supvisors.domain.runs import BY_COMMAND, BY_LOCAL_COMMAND
from tests.support.live.harness import BASE, LiveHost
from tests.support.live.probe import Probe
from tests.support.messages import assert_mentions
from tests.support.ports import free_port

FACTORY = "supervisor.rpcinterface_factory = supvisors.plugin:make_supvisors_rpcinterface\n"
PROGRAMS = """
[program:sleeper]
command = sleep 1000
startsecs = 0
"""


def outcome(proxy: Any, method: str, *params: object) -> str:
    """Return '' if a call reaches the agent, or else the fault text."""
    try:
        assert getattr(proxy.supvisors, method)(*params) == [method, *params]
    except Fault as fault:
        text: str = fault.faultString
        return text
    return ""


@pytest.mark.parametrize(
    ("option", "unix", "inet"),
    [
        ("", ("", ""), ("", "has no password")),
        ("cluster", ("", ""), ("", "")),
        ("unix: local, inet: off", ("", "is 'local'"), ("is 'off'", "is 'off'")),
        ("unix: cluster, inet: lan", ("is not a valid value",) * 2, ("is not a valid value",) * 2),
    ],
)
def test_xmlrpc_commands_option_limits_the_calls_of_each_http_server(
    host: LiveHost, probe: Probe, option: str, unix: tuple[str, str], inet: tuple[str, str]
) -> None:
    port = free_port()
    base = BASE.replace(FACTORY, f"{FACTORY}xmlrpc_commands = {option}\n" if option else FACTORY)
    base += f"\n[inet_http_server]\nport = 127.0.0.1:{port}\n"
    host.write(PROGRAMS, base=base)
    host.start(ready=False)
    probe.inputs.wait("ProcessListLoaded")
    host.wait_state("sleeper", "RUNNING")
    with ServerProxy(f"http://127.0.0.1:{port}") as over_tcp:
        for proxy, expected in ((host.rpc(), unix), (over_tcp, inet)):
            reported = [
                outcome(proxy, "get_address_info", "alpha"),
                outcome(proxy, "fence", "beta"),
            ]
            for words, text in zip(expected, reported, strict=True):
                assert words in text
                assert bool(words) is bool(text)
        assert over_tcp.system.listMethods() == host.rpc().system.listMethods()
    assert ("supvisors: xmlrpc_commands" in host.log()) is ("lan" in option)
    assert ("xmlrpc_commands" in host.log()) is ("lan" in option), "a valid value causes no warning"


LOGIN = {"Authorization": "Basic " + b64encode(b"me:secret").decode()}


@pytest.fixture
def ports(host: LiveHost, probe: Probe) -> tuple[int, int]:
    """Two HTTP servers that a browser on this host reaches; the second has a password."""
    ports = free_port(), free_port()
    servers = "".join(f"[inet_http_server:{port}]\nport = 127.0.0.1:{port}\n" for port in ports)
    host.write(f"{PROGRAMS}{servers}username = me\npassword = secret\n")
    host.start(ready=False)
    probe.inputs.wait("ProcessListLoaded")
    host.wait_state("sleeper", "RUNNING")
    return ports


def send(port: int, command: str, path: str, body: str = "", **header: str) -> bytes:
    """Send a request as a web page could, and return the response body."""
    connection = HTTPConnection("127.0.0.1", port, timeout=60)
    try:
        connection.request(command, path, body, {"Content-Type": "text/plain", **header})
        answer = connection.getresponse()
        assert answer.status in (200, 301)
        return answer.read()
    finally:
        connection.close()


def fault_text(port: int, method: str, *params: str, **header: str) -> str:
    """Return the fault text of a `supvisors.*` call, or '' if it reaches the agent."""
    answer = send(port, "POST", "/RPC2", dumps(params, f"supvisors.{method}"), **header)
    try:
        assert loads(answer) == (([method, *params],), None)
    except Fault as fault:
        text: str = fault.faultString
        return text
    return ""


def test_cross_site_browser_requests_cannot_control_the_cluster(
    ports: tuple[int, int], probe: Probe
) -> None:
    """A web page can send any request with the browser's saved password, or use DNS rebinding.

    If it stops a program with Supervisor's own commands, the stop applies to one host only.
    """
    unguarded, guarded = ports
    refused = fault_text(unguarded, "start_args", "sleeper", "--evil")
    assert_mentions(refused, "start_args", "refused", "no password")
    for port, login in ((unguarded, {}), (guarded, LOGIN)):
        for method in ("get_address_info", "fence"):
            sent = fault_text(port, method, "beta", Origin="http://evil.example", **login)
            assert_mentions(sent, method, "refused", "'http://evil.example'")
            rebound = fault_text(port, method, "beta", Host=f"evil.example:{port}", **login)
            assert_mentions(rebound, method, "refused", f"'evil.example:{port}'")
        own = f"localhost:{port}"
        assert not fault_text(
            port, "get_address_info", "beta", Host=own, Origin=f"http://{own}", **login
        )
    assert not fault_text(guarded, "fence", "beta", **LOGIN)

    call = ("POST", "/RPC2", dumps(("sleeper",), "supervisor.stopProcess"))
    page = ("GET", "/index.html?action=stop&processname=sleeper")
    foreign = {"Sec-Fetch-Site": "cross-site"}
    stops = [
        (unguarded, call, {}, BY_LOCAL_COMMAND),
        (unguarded, page, {}, BY_LOCAL_COMMAND),
        (guarded, call, LOGIN, BY_COMMAND),
        (guarded, page, LOGIN, BY_COMMAND),
        (guarded, call, LOGIN | foreign, BY_LOCAL_COMMAND),
        (guarded, page, LOGIN | foreign, BY_LOCAL_COMMAND),
    ]
    for count, (port, request, header, cause) in enumerate(stops, start=1):
        send(port, *request, **header)
        reported = probe.inputs.wait(
            "ProcessChanged", count, name="sleeper", state=ProcessState.STOPPED
        )
        assert (count, reported["cause"]) == (count, cause)
        probe.host.rpc().supervisor.startProcess("sleeper")
