"""What each HTTP server of a real supervisord lets through, and to whom. A mistake in
`xmlrpc_commands` stops neither supervisord nor a program, and is told in its log, and in faults."""

from __future__ import annotations

from base64 import b64encode
from http.client import HTTPConnection
from typing import Any
from xmlrpc.client import Fault, ServerProxy, dumps, loads

import pytest

from supvisors.model import BY_COMMAND, BY_LOCAL_COMMAND, ProcessState
from tests.live.harness import BASE, Site
from tests.live.probe import Probe
from tests.ports import free_port

FACTORY = "supervisor.rpcinterface_factory = supvisors.plugin:make_supvisors_rpcinterface\n"
PROGRAMS = """
[program:sleeper]
command = sleep 1000
startsecs = 0
"""


def outcome(proxy: Any, method: str, *params: object) -> str:
    """Return '' when a call goes through to the agent, else why it is refused."""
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
def test_what_each_server_lets_through(
    site: Site, probe: Probe, option: str, unix: tuple[str, str], inet: tuple[str, str]
) -> None:
    port = free_port()
    base = BASE.replace(FACTORY, f"{FACTORY}xmlrpc_commands = {option}\n" if option else FACTORY)
    base += f"\n[inet_http_server]\nport = 127.0.0.1:{port}\n"
    site.write(PROGRAMS, base=base)
    site.start(ready=False)
    probe.told.wait("ProcessListLoaded")
    site.wait_state("sleeper", "RUNNING")
    with ServerProxy(f"http://127.0.0.1:{port}") as over_tcp:
        for proxy, expected in ((site.rpc(), unix), (over_tcp, inet)):
            told = [outcome(proxy, "get_address_info", "alpha"), outcome(proxy, "fence", "beta")]
            for words, text in zip(expected, told, strict=True):
                assert words in text
                assert bool(words) is bool(text)
        assert over_tcp.system.listMethods() == site.rpc().system.listMethods()
    assert ("supvisors: xmlrpc_commands" in site.log()) is ("lan" in option)
    assert "is ignored" not in site.log()


LOGIN = {"Authorization": "Basic " + b64encode(b"me:secret").decode()}


@pytest.fixture
def ports(site: Site, probe: Probe) -> tuple[int, int]:
    """Two HTTP servers that a browser on this host reaches; the second has a password."""
    ports = free_port(), free_port()
    servers = "".join(f"[inet_http_server:{port}]\nport = 127.0.0.1:{port}\n" for port in ports)
    site.write(f"{PROGRAMS}{servers}username = me\npassword = secret\n")
    site.start(ready=False)
    probe.told.wait("ProcessListLoaded")
    site.wait_state("sleeper", "RUNNING")
    return ports


def send(port: int, command: str, path: str, body: str = "", **header: str) -> bytes:
    """Send a request as a page in a browser can; return the answer."""
    connection = HTTPConnection("127.0.0.1", port, timeout=60)
    try:
        connection.request(command, path, body, {"Content-Type": "text/plain", **header})
        answer = connection.getresponse()
        assert answer.status in (200, 301)
        return answer.read()
    finally:
        connection.close()


def refusal(port: int, method: str, *params: str, **header: str) -> str:
    """Return why a call of `supvisors.*` is refused, '' when it goes through."""
    answer = send(port, "POST", "/RPC2", dumps(params, f"supvisors.{method}"), **header)
    try:
        assert loads(answer) == (([method, *params],), None)
    except Fault as fault:
        text: str = fault.faultString
        return text
    return ""


def test_a_page_in_a_browser_reaches_nothing(ports: tuple[int, int], probe: Probe) -> None:
    """It may send what it likes to this host, with the password that the browser knows, and may
    have a name that leads here. What it stops by Supervisor's own commands concerns one host."""
    unguarded, guarded = ports
    assert "start_args is refused: this HTTP server has no password" in refusal(
        unguarded, "start_args", "sleeper", "--evil"
    )
    for port, login in ((unguarded, {}), (guarded, LOGIN)):
        for method in ("get_address_info", "fence"):
            sent = refusal(port, method, "beta", Origin="http://evil.example", **login)
            assert (
                f"{method} is refused: the request came from a web page at 'http://evil.example'"
                in sent
            )
            rebound = refusal(port, method, "beta", Host=f"evil.example:{port}", **login)
            assert f"{method} is refused: the request was sent to 'evil.example:{port}'" in rebound
        own = f"localhost:{port}"
        assert not refusal(
            port, "get_address_info", "beta", Host=own, Origin=f"http://{own}", **login
        )
    assert not refusal(guarded, "fence", "beta", **LOGIN)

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
        told = probe.told.wait("ProcessChanged", count, name="sleeper", state=ProcessState.STOPPED)
        assert (count, told["cause"]) == (count, cause)
        probe.site.rpc().supervisor.startProcess("sleeper")
