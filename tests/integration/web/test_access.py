"""Access control: tokens, sign-in links, and cross-site requests."""

from __future__ import annotations

import time
from dataclasses import replace
from pathlib import Path
from xmlrpc.client import Fault, ServerProxy

import pytest

from supvisors.api.roles import Role
from supvisors.config.http import parse_http
from supvisors.daemon.log import Log
from supvisors.web.http.access import AUTH_FAILURE_DELAY_S, AccessControl
from tests.support.cli.harness import run
from tests.support.ports import free_port
from tests.support.web.harness import Host, until


def test_anonymous_loopback_callers_may_watch_unless_proxied(host: Host) -> None:
    assert host.anonymous.get("me").json == {"name": "anonymous", "role": "watch"}
    host.anonymous.post("processes/camera/stop").assert_error(403, "operate", "tokens add")
    host.anonymous.get("me", X_Forwarded_For="192.0.2.1").assert_error(401)


def test_invalid_tokens_get_the_same_error_and_are_then_rate_limited(host: Host) -> None:
    removed = host.caller("removed", Role.ADMIN)
    exposed = host.caller("exposed", Role.ADMIN)
    host.tokens.remove("removed")
    Path(host.tokens.directory, "exposed").chmod(0o666)
    tokens = [removed.token, exposed.token, host.caller("old", Role.ADMIN, expires_s=1).token]
    tokens += [
        "",
        "é",
        *(f"sv1_{name}_{'x' * 43}" for name in ("alice", "nobody", "../keys", "..")),
    ]
    outsider = replace(host.anonymous, source="127.0.0.2")
    missing = outsider.get("me", Via="proxy")
    assert (missing.status, missing.headers["www-authenticate"]) == (401, "Bearer")
    for token in tokens:
        began_s = time.monotonic()
        assert replace(outsider, token=token).get("me").body == missing.body
        assert time.monotonic() - began_s >= AUTH_FAILURE_DELAY_S
    eleventh = replace(outsider, token="x").get("me")
    eleventh.assert_error(429)
    assert 0 < int(eleventh.headers["retry-after"]) <= 60
    assert replace(outsider, token=host.alice.token).get("me").status == 200
    replace(outsider, token="x", source="127.0.0.3").get("me").assert_error(401)
    assert str(removed.token) not in host.log()


def test_a_new_token_works_immediately_and_its_removal_ends_its_streams(host: Host) -> None:
    token = run(
        "tokens", "add", "bot", "--role", "view", "-c", host.supervisord.conf
    ).stdout.strip()
    bot = replace(host.anonymous, token=token)
    with bot.stream() as events, bot.stream("processes/camera/output?follow=1") as output:
        host.tokens.remove("bot")
        for messages in (events, output):
            until(messages, "end", why="token")
            assert list(messages) == []


def test_a_token_removed_before_the_body_arrives_is_rejected(host: Host) -> None:
    late = host.caller("late", Role.OPERATE)
    with late.connect() as sock:
        sock.sendall(
            "POST /api/v1/processes/radio/start HTTP/1.1\r\nHost: localhost\r\n"
            "Content-Length: 2\r\nContent-Type: application/json\r\nExpect: 100-continue\r\n"
            f"Authorization: Bearer {late.token}\r\n\r\n".encode()
        )
        assert sock.recv(1000).startswith(b"HTTP/1.1 100")
        host.tokens.remove("late")
        sock.sendall(b"{}")
        assert sock.recv(1000).startswith(b"HTTP/1.1 401")


def test_a_sign_in_link_works_once_and_is_not_on_a_command_line(host: Host, tmp_path: Path) -> None:
    variables = {"BROWSER": "echo", "XDG_CACHE_HOME": str(tmp_path), "SUDO_USER": "carol"}
    link, opened = run("ui", "-c", host.supervisord.conf, cwd=None, **variables).stdout.split()
    file = Path(opened.removeprefix("file://"))
    assert link in file.read_text()
    assert file.stat().st_mode & 0o777 == 0o600
    url, _, ticket = link.partition("/#t=")
    assert url == host.anonymous.url
    session = host.anonymous.post("session", {"ticket": ticket})
    assert "set-cookie" not in session.headers
    carol = replace(host.anonymous, token=session.json["token"])
    assert carol.get("me").json == {"name": "carol", "role": "operate"}
    host.anonymous.post("session", {"ticket": ticket}).assert_error(401, "run 'supvisors ui' again")
    assert carol.call("DELETE", "session").status == 204
    carol.get("me").assert_error(401)


def test_sign_in_links_are_issued_only_on_the_unix_socket(fresh: Host) -> None:
    port = free_port()
    fresh.write(f"[inet_http_server]\nport = 127.0.0.1:{port}\nusername = a\npassword = b")
    fresh.supervisord.start(ready=False)
    with (
        ServerProxy(f"http://a:b@127.0.0.1:{port}") as inet,
        pytest.raises(Fault, match=r"unix_http.*Hint: .*serverurl"),
    ):
        inet.supvisors.open_session("admin")


@pytest.mark.parametrize(
    "name", ["evil.example", "127.0.0.1.evil.example:80", "localhost@evil", ""]
)
def test_an_unknown_host_header_gets_status_421(host: Host, name: str) -> None:
    host.alice.get("status", Host=name).assert_error(421, f"'{name}'", "127.0.0.1", "http_names")


@pytest.mark.parametrize("method", ["GET", "HEAD", "OPTIONS"])
@pytest.mark.parametrize("ending", ["HTTP/1.0", "HTTP/1.1\r\nHost: supvisors.default.svc:80"])
def test_only_health_checks_accept_any_host(host: Host, method: str, ending: str) -> None:
    host.anonymous.wait_ready()
    for path, status in {"/healthz": 200, "/readyz": 200, "/metrics": 421, "/": 421}.items():
        with host.anonymous.connect() as sock:
            sock.sendall(f"{method} {path} {ending}\r\n\r\n".encode())
            assert int(sock.recv(1000).split()[1]) == status, path


def test_the_sign_in_link_includes_the_sub_path_of_the_proxy() -> None:
    options = {"http_proxy": "true", "http_names": "ops.example.org", "http_path": "/a/b/"}
    access = AccessControl(parse_http(options, {}, lambda _: ("", None)), None, Log())
    assert access.make_link("ann", Role.WATCH).startswith("https://ops.example.org/a/b/#t=")


@pytest.mark.parametrize("origin", ["https://evil.example", "null", "http://127.0.0.1:1"])
def test_a_command_from_a_foreign_origin_is_rejected(host: Host, origin: str) -> None:
    host.alice.post("processes/camera/stop", Origin=origin).assert_error(
        403, origin, host.alice.url
    )
    assert host.supervisord.info("camera")["statename"] == "RUNNING"


def test_a_different_port_in_the_host_header_is_accepted(host: Host) -> None:
    assert host.alice.get("me", Host="localhost:9", Origin="http://localhost:9").status == 200


def test_cross_site_requests_may_only_navigate_to_the_web_ui(host: Host) -> None:
    cross = {"Sec_Fetch_Site": "cross-site", "Sec_Fetch_Mode": "navigate"}
    page = host.anonymous.get("/", **cross)
    assert page.status == 200
    assert page.headers["content-security-policy"] == (
        "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; "
        "img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
        "require-trusted-types-for 'script'"
    )
    host.anonymous.get("status", **cross).assert_error(403, "cross-site", host.alice.url)
    host.anonymous.get("/", **cross | {"Sec_Fetch_Mode": "no-cors"}).assert_error(403)


@pytest.mark.parametrize(
    ("route", "body"),
    [
        ("processes/{}/disable", {}),
        ("processes/{}/stop", {}),
        ("processes/{}/restart", {}),
        ("programs/{}/restart", {"rolling": 1}),
    ],
)
def test_stopping_the_http_servers_of_all_hosts_is_rejected(
    host: Host, route: str, body: dict[str, int]
) -> None:
    host.alice.post(route.format("supvisors_http:*"), body).assert_error(
        409, "every host", "--host"
    )
