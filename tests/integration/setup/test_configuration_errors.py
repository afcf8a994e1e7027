"""An error in `[supvisors]` stops the agent, but never supervisord or a supervised program.

The tests cover unknown options, invalid values and failed expansions, at startup and on reload. The
same message appears in supervisord's log, in the agent's log, in `supervisorctl status` and in the
fault of every `supvisors.*` call (semantics, section 10).
"""

from __future__ import annotations

from pathlib import Path
from xmlrpc.client import Fault

import pytest

from tests.support.live.harness import LiveHost, ReceivedEvents, wait_for

CAMERA = "[program:camera]\ncommand = sleep 1000\nstartsecs = 0\n"

#: An invalid line of `[supvisors]`, and the option, value and hint that the error must contain.
#: The value of an unknown option may be a secret, and is not shown.
CONFIGURATION_ERRORS = {
    "misspelt": ("evnt_port = 65002", "evnt_port", "", "event_port"),
    "unknown": ("colour = blue", "colour", "", "Remove"),
    "bad number": ("event_port = sixty", "event_port", "sixty", "65535"),
    "out of range": ("event_port = 70000", "event_port", "70000", "65535"),
    "bad choice": ("starting_strategy = BEST", "starting_strategy", "BEST", "LESS_LOADED"),
    "no such name": ("logfile = %(nowhere)s/a.log", "logfile", "nowhere", "%(here)s"),
    "no such user": ("user = nobody-of-this-name", "user", "nobody-of-this-name", "user"),
    "not this host": ("address_list = elsewhere:1", "address_list", "elsewhere", "alpha"),
}


def check_refused(host: LiveHost, *fragments: str) -> None:
    """Check that the agent is FATAL, the camera runs, and every error report has these texts."""
    wait_for(lambda: host.info("supvisors")["statename"] == "FATAL", lambda: host.ctl("status"), 20)
    assert host.info("camera")["statename"] == "RUNNING"
    with pytest.raises(Fault) as fault:
        host.rpc().supvisors.get_supvisors_state()
    line = next(line for line in host.log().splitlines() if f"supvisors] {fragments[0]}" in line)
    agent_line = next(
        line for line in host.agent_log().splitlines() if "invalid configuration" in line
    )
    status = host.info("supvisors")["spawnerr"]
    for text in (fault.value.faultString, line, agent_line, status, host.ctl("status")):
        for fragment in (*fragments, str(host.conf)):
            assert fragment in text, f"{fragment!r} is not in {text!r}"


@pytest.mark.parametrize(
    ("written", "option", "value", "hint"), CONFIGURATION_ERRORS.values(), ids=CONFIGURATION_ERRORS
)
def test_invalid_option_at_startup_stops_only_the_agent(
    host: LiveHost, written: str, option: str, value: str, hint: str
) -> None:
    host.write(CAMERA, supvisors=written)
    host.start(ready=False)
    check_refused(host, option, value, hint)


def test_invalid_option_on_reload_stops_only_the_agent_until_fixed(
    host: LiveHost, received: ReceivedEvents
) -> None:
    host.write(CAMERA)
    host.start()
    pid = host.pid
    host.write(CAMERA, supvisors="event_port = sixty\n")
    host.rpc().supervisor.restart()
    wait_for(lambda: "invalid configuration" in host.agent_log(), host.log)
    check_refused(host, "event_port", "sixty")
    assert host.pid == pid

    host.write(CAMERA)
    host.ctl("reread")
    host.ctl("start", "supvisors")
    host.wait_ready()
    received.wait("supvisors", count=2, statename="OPERATION")


RULES = """<root>
<application name="camera">
<program name="camera"><wait_exit>{}</wait_exit><loading>30</loading></program>
</application></root>
"""


@pytest.fixture
def rules(host: LiveHost) -> Path:
    """The path of the rules file, which the host is configured to read."""
    path = host.directory / "rules.xml"
    port = host.event_port
    host.write(CAMERA, f"address_list = alpha\nevent_port = {port}\nrules_file = {path}\n")
    return path


def check_rules_refused(host: LiveHost, *fragments: str) -> None:
    """Check that the agent is FATAL, the camera runs, and every error report has these texts."""
    wait_for(lambda: host.info("supvisors")["statename"] == "FATAL", lambda: host.ctl("status"), 20)
    assert host.info("camera")["statename"] == "RUNNING"
    with pytest.raises(Fault) as fault:
        host.rpc().supvisors.get_supvisors_state()
    for text in (fault.value.faultString, host.log(), host.agent_log(), host.ctl("status")):
        for fragment in fragments:
            assert fragment in text, f"{fragment!r} is not in {text!r}"


def test_invalid_rules_file_at_startup_stops_only_the_agent(host: LiveHost, rules: Path) -> None:
    rules.write_text(RULES.format("maybe"))
    host.start(ready=False)
    check_rules_refused(
        host, f"{rules}:3: application camera, program camera, wait_exit = 'maybe'", "true or false"
    )


def test_invalid_rules_file_on_reload_stops_only_the_agent_until_fixed(
    host: LiveHost, rules: Path, received: ReceivedEvents
) -> None:
    """The published loading shows that the rules are active before and after the error."""
    rules.write_text(RULES.format("false"))
    host.start()
    received.wait("address", loading=30)
    count = len(received.messages)
    pid = host.pid
    rules.write_text("<root>\n")
    host.rpc().supervisor.restart()
    wait_for(lambda: "invalid configuration" in host.agent_log(), host.log)
    check_rules_refused(host, f"{rules}:2: invalid XML")
    assert host.pid == pid

    rules.write_text(RULES.format("true"))
    host.ctl("start", "supvisors")
    host.wait_ready()
    wait_for(
        lambda: any(
            header == "address" and body["loading"] == 30
            for header, body in received.messages[count:]
        ),
        host.agent_log,
    )


def test_all_configuration_errors_are_reported_together(host: LiveHost) -> None:
    host.write(CAMERA, supvisors="event_port = sixty\ncolour = blue\nquorum = none\n")
    host.start(ready=False)
    check_refused(host, "event_port", "colour", "quorum")


def test_manual_start_reports_an_unfixed_configuration_error_again(host: LiveHost) -> None:
    host.write(CAMERA, supvisors="event_port = sixty\n")
    host.start(ready=False)
    check_refused(host, "event_port")
    before = host.agent_log().count("invalid configuration")
    host.ctl("start", "supvisors")
    wait_for(lambda: host.agent_log().count("invalid configuration") > before, host.agent_log)
    check_refused(host, "event_port")


def test_unknown_option_in_the_rpcinterface_section_is_rejected(host: LiveHost) -> None:
    host.write(CAMERA)
    text = host.conf.read_text()
    factory = "supvisors.plugin:make_supvisors_rpcinterface\n"
    host.conf.write_text(text.replace(factory, f"{factory}colour = red\n"))
    host.start(ready=False)
    check_refused(host, "colour", "[rpcinterface:supvisors] colour: unknown option")


def test_options_are_read_from_included_files_and_expanded(
    host: LiveHost, tmp_path: Path, received: ReceivedEvents
) -> None:
    host.environment["EVENTS"] = str(host.event_port)
    host.write(CAMERA, supvisors="address_list = alpha\n")
    text = host.conf.read_text()
    host.conf.write_text(text.replace("[supvisors]\naddress_list = alpha\n", "") + INCLUDE)
    (tmp_path / "conf.d").mkdir()
    (tmp_path / "conf.d" / "supvisors.conf").write_text(INCLUDED)
    host.start()
    received.wait("supvisors", statename="OPERATION")
    assert "agent ready" in (tmp_path / "conf.d" / "agent.log").read_text()


INCLUDE = "\n[include]\nfiles = conf.d/*.conf\n"
INCLUDED = """
[supvisors]
address_list = alpha
event_port = %(ENV_EVENTS)s
logfile = %(here)s/agent.log
"""
