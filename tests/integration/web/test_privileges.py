"""Neither the HTTP server nor the role `operate` has the rights of root."""

from __future__ import annotations

import os
import pwd
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from supvisors.api.roles import Role
from tests.support.live.harness import alive, wait_for
from tests.support.web.harness import PROGRAMS, Host, make_certificate, receiving, until

OPTIONS = """http_user = nobody
http_certificate = %(here)s/server.crt
http_key = %(here)s/server.key"""


def helper_of(pid: int) -> int:
    return int(Path(f"/proc/{pid}/task/{pid}/children").read_text())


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
[program:supvisors_http]
command = {sys.executable} -X importtime -m supvisors.web
redirect_stderr = true
"""
        fresh.write(sections, OPTIONS)
        fresh.supervisord.start()
        old.wait_ready()
        pid = fresh.pid()
        uids = "Uid:" + f"\t{pwd.getpwnam('nobody').pw_uid}" * 4
        assert uids in Path(f"/proc/{pid}/status").read_text()
        gids = "Gid:" + f"\t{pwd.getpwnam('nobody').pw_gid}" * 4
        assert gids in Path(f"/proc/{pid}/status").read_text()
        assert {old.status_of(path) for path in ("me", "/", "/metrics", "openapi.json")} == {200}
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
    # The user may be unable to read the interpreter's files.
    assert "import time" not in fresh.log().split("changed the user")[1], fresh.log()[-3000:]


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


def test_role_operate_can_signal_a_program_but_not_the_http_server(fresh: Host) -> None:
    fresh.write()
    fresh.start()
    body = {"signal": "CONT"}
    assert fresh.alice.post("programs/radio/start", {}).status == 200
    assert fresh.alice.post("programs/radio/signal", body).status == 200
    assert fresh.caller("vera", Role.VIEW).post("programs/radio/signal", body).status == 403
    fresh.alice.post("programs/supvisors_http/signal", body).assert_error(409, "part of Supvisors")
