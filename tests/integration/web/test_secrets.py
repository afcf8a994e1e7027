"""Extra arguments and command lines must not reach a caller below the role `view`."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any
from xmlrpc.client import Fault, ServerProxy

import pytest

from supvisors.api.roles import Role
from supvisors.api.table import ROUTED
from tests.support.live.harness import wait_for
from tests.support.ports import free_port
from tests.support.web.harness import PROGRAMS, Host, hosted

SECRET = "hunter2"
BROKEN_COMMANDS = {
    "unbalanced": f"sleep --password '{SECRET}",
    "variable": f"PASSWORD={SECRET} sleep 1",
    "quoted": f'"/bin/sleep --password {SECRET}"',
    "missing": f"/no/such/program --password {SECRET}",
}


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Host, Any]]:
    """A host on which the secret was used, and its inet server, which has no password."""
    port = free_port()
    sections = f"[inet_http_server]\nport = 127.0.0.1:{port}\n{PROGRAMS}"
    sections += "[program:shell]\ncommand = sh -c 'exec sleep 1000'\nautostart = false\n"
    sections += "startsecs = 0\nstopsignal = KILL\n"
    for name, command in BROKEN_COMMANDS.items():
        sections += f"[program:{name}]\ncommand = {command}\nstartretries = 0\n"
    with hosted(tmp_path_factory.mktemp("secrets")) as host:
        host.write(sections)
        host.start()
        admin = host.caller("ada", Role.ADMIN)
        assert admin.post("processes/shell/start", {"args": SECRET}).json["done"]
        for name in BROKEN_COMMANDS:
            wait_for(lambda: host.alice.get(f"processes/{name}").json[0]["statename"] == "FATAL")  # noqa: B023
            host.alice.post(f"processes/{name}/start")
        with ServerProxy(f"http://127.0.0.1:{port}") as proxy:
            yield host, proxy.supvisors


def test_no_query_allowed_to_the_watch_role_reveals_a_secret_in_a_command_line(
    servers: tuple[Host, Any],
) -> None:
    host, inet = servers
    leaks = []
    for spec in (each for each in ROUTED.values() if each.role is Role.WATCH):
        required = [each for each in spec.parameters if each.default is None]
        is_of_process = "{namespec}" in spec.path or "/plans/" in spec.path
        programs = ("unbalanced",) if spec.name.startswith("plan_") else BROKEN_COMMANDS
        for name in ("shell", *programs) if is_of_process else ("alpha",):
            path = spec.path.format(name=name, namespec=name)
            query = "?seconds=600" if spec.name == "get_history" else ""
            texts = [host.anonymous.get(path + query).body.decode()]
            try:
                values = [600 if each.kind is int else name for each in required]
                texts.append(json.dumps(getattr(inet, spec.name)(*values)))
            except Fault as fault:
                texts.append(fault.faultString)
            leaks += [(spec.name, name) for text in texts if SECRET in text]
    assert leaks == []


def test_events_and_the_agent_log_do_not_contain_the_secret(servers: tuple[Host, Any]) -> None:
    host, _ = servers

    def history() -> str:
        text = host.anonymous.get("history").body.decode()
        return text if "No closing quotation" in text else ""

    assert SECRET not in wait_for(history) + host.supervisord.agent_log() + host.log()


def test_privileged_callers_see_the_arguments(servers: tuple[Host, Any]) -> None:
    host, _ = servers
    assert host.caller("vera", Role.VIEW).get("processes/shell/why").json["arguments"] == SECRET
    assert host.supervisord.rpc().supvisors.why("shell")["arguments"] == SECRET


def test_a_spawn_error_still_names_its_cause(servers: tuple[Host, Any]) -> None:
    host, inet = servers
    assert "'/no/such/program'" in inet.get_process_facts("missing")[0]["spawn_error"]
    assert "No closing quotation" in inet.get_process_facts("unbalanced")[0]["spawn_error"]
    assert SECRET in host.supervisord.info("unbalanced")["spawnerr"], (
        "Supervisor's own text is unchanged"
    )


def test_the_report_of_an_update_does_not_contain_the_secret(servers: tuple[Host, Any]) -> None:
    host, _ = servers
    conf = host.supervisord.conf
    text = f"{conf.read_text()}\n[program:added]\nstartretries = 0\ncommand = "
    rpc = host.supervisord.rpc().supvisors

    conf.write_text(f"{text}{BROKEN_COMMANDS['variable']}\n")
    with pytest.raises(Fault, match="nothing was updated") as refused:
        rpc.begin_deployment()
    assert SECRET not in refused.value.faultString

    conf.write_text(f"{text}false --password {SECRET}\n")
    digests = rpc.reread_configuration("alpha")["definitions"]["added"]
    rpc.begin_deployment()
    wait_for(lambda: rpc.get_deployment()["has_ended"])

    shown = str([rpc.get_deployment(), rpc.get_status()])
    assert "added:added failed to start" in rpc.get_deployment()["reason"]
    assert SECRET not in shown
    assert digests[1] not in shown
