"""No configuration error, warning or event reveals the environment of supervisord."""

from __future__ import annotations

from pathlib import Path
from xmlrpc.client import Fault

import pytest

from supvisors.cli.remote.server import find_server
from supvisors.cli.setup import supervisor_conf
from supvisors.cli.setup.config_checks import examine
from supvisors.client.errors import CommandError
from tests.support.cli.harness import BASE, write
from tests.support.live.harness import wait_for
from tests.support.web.harness import hosted

PROGRAM = "[program:a]\ncommand = sleep 1000\n"
#: Invalid sections, each with the option that is wrong.
INVALID = {
    f"{PROGRAM}directory = /100% s\nstartsecs = 1% s": "startsecs",
    f"{PROGRAM}autorestart = %r": "autorestart",
    f"{PROGRAM}stdout_logfile = /missing/100%% s": "stdout_logfile",  # expanded twice
    f"{PROGRAM}user = %(missing)s": "user",
    f'{PROGRAM}environment = A="canary",B="5%"': "environment",
    f'{PROGRAM}environment = A="%(ENV_CANARY)s",B': "environment",
    "[program:a]\ncommand = date +%s": "command",
    f"{PROGRAM}[group:g]\nprograms = %s": "programs",
    "[supervisord]\ndirectory = %s": "directory",
    '[supervisord]\nenvironment = A="%(ENV_CANARY)s",B="5%%"': "environment",  # expanded twice
    "[supervisord]\nidentifier = %s": "identifier",
    "[include]\nfiles = %s": "files",
    "[inet_http_server]\nport = %a": "port",
    "[inet_http_server]\nport = 1\nusername = a\npassword = canary%": "password",
    "[rpcinterface:x]\nsupervisor.rpcinterface_factory = %s": "supervisor.rpcinterface_factory",
}
OURS = {
    "[supvisors]\nlogfile = 100% s": "logfile",
    "[supvisors]\nuser = %s": "user",
    "[supvisors]\nhttp_names = %r": "http_names",
    "[supvisors_hook:h]\ncommand = true\ntemplate = 100% available": "template",
    "[supvisors_hook:h]\nurl = http://a/x%20search": "url",
}


@pytest.fixture(autouse=True)
def canary(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CANARY", "canary")


def assert_no_environment(output: object) -> None:
    assert "canary" not in str(output).lower()
    assert "env_path" not in str(output).lower()


@pytest.mark.parametrize(("text", "option"), (INVALID | OURS).items())
def test_check_names_the_option_and_not_the_environment(
    tmp_path: Path, text: str, option: str
) -> None:
    result = examine(supervisor_conf.read(str(write(tmp_path, f"{BASE}{text}\n"))))
    assert_no_environment(result.findings)
    assert option in [each.problem.option for each in result.findings if each.severity == "fault"]


def test_an_invalid_server_url_does_not_reveal_the_environment(tmp_path: Path) -> None:
    with pytest.raises(CommandError, match=r"serverurl.*%%") as raised:
        find_server(str(write(tmp_path, f"{BASE}[supervisorctl]\nserverurl = %s\n")))
    assert_no_environment(raised.value)


@pytest.mark.slow
def test_a_running_host_does_not_reveal_the_environment(tmp_path: Path) -> None:
    with hosted(tmp_path) as host:
        host.supervisord.environment["CANARY"] = "canary"
        # The spawn error quotes the name of this program, which contains the environment.
        missing = '[program:b]\ncommand = "/missing/100% sure"\nstartretries = 0\n'
        host.write(f"{missing}[supvisors_hook:h]\ncommand = true\nstate = 100% s\n")
        host.start()
        wait_for(lambda: "can't find command" in host.alice.get("history").body.decode())
        assert_no_environment((host.alice.get("history").body, host.alice.get("hooks").body))
        for text, option in INVALID.items():
            host.write(f"{text}\n")
            with pytest.raises(Fault, match="CANT_REREAD") as raised:
                host.supervisord.rpc().supvisors.reread_configuration("alpha")
            assert_no_environment(raised.value)
            assert option in raised.value.faultString
        assert_no_environment(host.log() + host.supervisord.agent_log())
