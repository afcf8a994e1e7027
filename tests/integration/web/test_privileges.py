"""Neither the HTTP server nor the role `operate` has the rights of root."""

from __future__ import annotations

import json
import os
import pwd
from dataclasses import replace
from pathlib import Path

import pytest

from supvisors.api.roles import Role
from supvisors.web.routes.service import ASSETS
from tests.support.live.harness import TIMEOUT_S, alive, wait_for
from tests.support.web.connections import opened
from tests.support.web.harness import (
    PROGRAMS,
    Caller,
    Host,
    make_certificate,
    receiving,
    succeed,
    until,
)
from tests.support.web.private import private_http_program, private_python

OPTIONS = """http_user = nobody
http_certificate = %(here)s/server.crt
http_key = %(here)s/server.key"""


def helper_of(pid: int) -> int:
    return int(Path(f"/proc/{pid}/task/{pid}/children").read_text())


def assert_serves_the_web_ui(caller: Caller) -> None:
    """Request the pages and the WebSocket, which the test of the API's routes leaves out."""
    paths = ("me", "/metrics", "openapi.json", *ASSETS)
    assert {caller.get(path, Accept_Encoding="gzip").status for path in paths} == {200}
    with opened(caller) as socket:
        socket.send(json.dumps({"auth": caller.token}))
        assert "hello" in socket.recv(TIMEOUT_S)


@pytest.mark.needs("root", "openssl")
def test_unprivileged_server_works_with_files_that_only_root_can_read(fresh: Host) -> None:
    directory = fresh.supervisord.directory
    directory.chmod(0o700)
    old, new = (replace(fresh.alice, tls=make_certificate(directory, n)) for n in ("server", "new"))
    with receiving() as receiver:
        sections = f"""{PROGRAMS}
[supvisors_hook:ops]
url = {receiver.url}/ops
state = FATAL
{private_http_program(directory)}
"""
        fresh.write(sections, OPTIONS)
        fresh.supervisord.start()
        old.wait_ready()
        pid = fresh.pid()
        uids = "Uid:" + f"\t{pwd.getpwnam('nobody').pw_uid}" * 4
        assert uids in Path(f"/proc/{pid}/status").read_text()
        gids = "Gid:" + f"\t{pwd.getpwnam('nobody').pw_gid}" * 4
        assert gids in Path(f"/proc/{pid}/status").read_text()
        assert_serves_the_web_ui(old)
        with old.stream() as messages:
            until(messages, "snapshot")  # an earlier crash would appear only in the snapshot
            fresh.spawn("crash")
            until(messages, "process", statename="FATAL")
        receiver.wait("/ops")
    wait_for((directory / "state/hooks.json").exists)

    (directory / "server.key").unlink()
    wait_for(lambda: "cannot be read" in str(fresh.supervisord.rpc().supvisors.get_warnings()))
    for suffix in ("crt", "key"):
        (directory / f"new.{suffix}").replace(directory / f"server.{suffix}")
    os.kill(fresh.pid("supvisors"), 9)
    wait_for(lambda: new.status_of("status") == 200, every_s=0.1)
    fresh.tokens.remove("alice")
    assert (new.status_of("me"), fresh.pid()) == (401, pid)


#: Imports a new module, a package, a codec, an extension and a module of an application.
LATE_IMPORTS = """
import os, pwd, sys
from supvisors.web.imports import HelperFinder
from supvisors.web.privileges import Privileges

if sys.argv[1] == "file" and hasattr(os, "memfd_create"):
    del os.memfd_create
privileges = Privileges()
finder = HelperFinder(privileges)
privileges.drop(pwd.getpwnam("nobody"), None)
finder.install()

import colorsys, wsgiref.headers, h11, mmap, resource
assert "\\u65e5".encode("shift_jis") == b"\\x93\\xfa"
try:
    import settings
except ModuleNotFoundError:
    print("private")
"""


@pytest.mark.needs("root")
@pytest.mark.parametrize("copy", ["memory", "file"])
def test_late_imports_work_for_the_installation_but_not_for_other_private_modules(
    tmp_path: Path, copy: str
) -> None:
    application = tmp_path / "application"
    application.mkdir(mode=0o700)
    (application / "settings.py").write_text("PASSWORD = 'secret'")
    assert succeed(*private_python(tmp_path, application), "-c", LATE_IMPORTS, copy) == "private\n"


@pytest.mark.needs("root")
def test_server_and_its_helper_end_together(fresh: Host) -> None:
    fresh.write(options="http_user = nobody")
    fresh.start()
    pid = fresh.pid()
    os.kill(helper_of(pid), 9)
    wait_for(lambda: fresh.pid() != pid)
    fresh.anonymous.wait_ready()
    helper = helper_of(fresh.pid())
    os.kill(fresh.pid(), 9)
    wait_for(lambda: not alive(helper))


def test_arguments_need_the_role_admin_unless_the_rule_allows_them(fresh: Host) -> None:
    fresh.write()
    fresh.start()
    refused = 0
    for path, operations in fresh.alice.get("openapi.json").json["paths"].items():
        if "'args'" in str(body := operations.get("post", {}).get("requestBody")):
            values = {"args": "5"} | ({"pattern": "radio"} if "'pattern'" in str(body) else {})
            response = fresh.alice.post(path.format(name="radio", namespec="radio"), values)
            response.assert_error(403, "admin", "extra_args")
            refused += 1
    assert refused >= 5
    assert (
        fresh.caller("ada", Role.ADMIN).post("processes/radio/start", {"args": "99"}).status == 200
    )
    rule = '<program name="radio"><extra_args>all</extra_args></program>'
    rules = f'<root><application name="radio">{rule}</application></root>'
    fresh.supervisord.rpc().supvisors.apply_rules(rules, "rules.xml", False)
    assert fresh.alice.post("processes/radio/restart", {"args": "98"}).status == 200


def test_confirming_that_a_host_is_off_needs_the_role_admin(fresh: Host) -> None:
    fresh.write()
    fresh.start()
    body = {"confirm_off": "alpha"}
    assert fresh.alice.post("resume", {}).status == 200
    fresh.alice.post("resume", body).assert_error(403, "admin")
    fresh.caller("ada", Role.ADMIN).post("resume", body).assert_error(409, "alpha still responds")


def test_role_operate_can_signal_a_program_but_not_the_http_server(fresh: Host) -> None:
    fresh.write()
    fresh.start()
    body = {"signal": "CONT"}
    assert fresh.alice.post("programs/radio/start", {}).status == 200
    assert fresh.alice.post("programs/radio/signal", body).status == 200
    assert fresh.caller("vera", Role.VIEW).post("programs/radio/signal", body).status == 403
    fresh.alice.post("programs/supvisors_http/signal", body).assert_error(409, "part of Supvisors")
