"""`supvisors check` reports each error with its file, line, option, value and fix."""

from __future__ import annotations

import json
import os
import pwd
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from supvisors.cli.setup.config_checks import examine
from supvisors.cli.setup.supervisor_conf import read
from tests.support import ports
from tests.support.cli.harness import BASE, RPC, SERVER, SUPERVISORD, run, write
from tests.support.messages import assert_mentions, phrase

PROGRAMS = "[program:web]\ncommand = sleep 1\n[program:db]\ncommand = sleep 1\n"


@pytest.fixture
def free_port() -> int:
    return ports.free_port()


@pytest.fixture
def taken_port() -> Iterator[int]:
    with socket.socket() as sock:
        sock.bind(("127.0.0.1", 0))
        sock.listen()
        yield sock.getsockname()[1]


@pytest.mark.slow
@pytest.mark.parametrize("option", [[], ["-c"], ["--conf"]])
def test_a_valid_file_prints_ok_with_a_summary(
    option: list[str], tmp_path: Path, free_port: int
) -> None:
    conf = write(tmp_path, f"{BASE}{PROGRAMS}[supvisors]\nevent_port = {free_port}\n")
    done = run("check", *option, conf)
    assert done.stderr == ""
    assert done.stdout == (
        f"OK: {conf}: host {socket.gethostname().lower()}, events on 127.0.0.1:{free_port}, 2 "
        "programs (applications: db, web)\n"
    )
    assert done.returncode == 0


def test_included_files_and_expansions_are_followed(tmp_path: Path, free_port: int) -> None:
    conf = write(tmp_path, f"{BASE}[include]\nfiles = conf.d/*.conf %(ENV_MORE)s\n")
    write(
        tmp_path,
        "[supvisors]\nevent_port = %(ENV_PORT)s\nlogfile = %(here)s/a.log\nuser = %(ENV_WHO)s\n",
        "conf.d/supvisors.conf",
    )
    write(tmp_path, "[program:web]\ncommand = %(here)s/web\n", "more.conf")
    done = run(
        "check", conf, MORE="more.conf", PORT=str(free_port), WHO=pwd.getpwuid(os.getuid()).pw_name
    )
    assert done.returncode == 0, done.stdout
    assert f"events on 127.0.0.1:{free_port}, 1 program (applications: web)" in done.stdout


def test_a_quorum_above_the_number_of_hosts_is_an_error(tmp_path: Path) -> None:
    done = run("check", write(tmp_path, f"{BASE}[supvisors]\nquorum = 2\n"))
    assert done.returncode == 1
    assert "the quorum is larger than the number of hosts, which is 1" in done.stdout


def test_all_errors_are_reported_in_one_run(tmp_path: Path) -> None:
    conf = write(tmp_path, f"{SERVER}{SUPERVISORD}minfds = many\n{RPC}[include]\nfiles = *.inc\n")
    included = write(
        tmp_path,
        "[supvisors]\nevent_port = sixty\nevnt_host = x\nlogfile = %(nowhere)s/x\n"
        "user = no-such-user\n[program:web]\ncommand = sleep\nstartsecs = soon\n",
        "a.inc",
    )
    done = run("check", conf)
    *lines, last = done.stdout.splitlines()
    assert done.returncode == 1
    assert last == f"{conf}: 6 errors"
    starts = [
        f"{included}:8: [program:web] startsecs = 'soon': invalid literal",
        f"{included}:2: [supvisors] event_port = 'sixty': not a whole number. Use a port",
        f"{included}:4: [supvisors] logfile = '%(nowhere)s/x': %(nowhere)s is not defined",
        f"{included}:5: [supvisors] user = 'no-such-user': Invalid user name no-such-user. Use",
        f"{included}:3: [supvisors] evnt_host: unknown option. If you meant event_host",
    ]
    for start in starts:
        assert any(line.startswith(f"error: {start}") for line in lines), start
    assert any(line.startswith(f"error: {conf}:6: [supervisord] minfds") for line in lines)


def test_option_errors_do_not_hide_errors_in_the_rules_file(tmp_path: Path) -> None:
    """Errors in the options, the log directory and the rules are reported in one run."""
    conf = write(
        tmp_path,
        f"{BASE}[supvisors]\naddress_list = <alpha>[x], beta\nquorum = none\n"
        "rules_file = %(here)s/rules.xml\nlogfile = /no/such/x.log\n",
    )
    write(
        tmp_path,
        '<root><application name="a"><program name="p"><addresses>alpha, beta, gamma</addresses>'
        "</program></application></root>",
        "rules.xml",
    )
    lines = "\n".join(line for _, line in findings(conf))
    for words in ("address_list = ", "quorum = 'none'", "directory /no/such does not exist"):
        assert words in lines
    unknown = [name for name in ("alpha", "beta", "gamma") if f"{name} is not a host" in lines]
    assert unknown == ["gamma"]


@pytest.mark.parametrize("fault", ["minfds = many", "loglevel = loud"])
def test_an_error_in_the_supervisord_section_does_not_hide_the_identifier(
    fault: str, tmp_path: Path
) -> None:
    section = SUPERVISORD.replace("[supervisord]\n", f"[supervisord]\n{fault}\n")
    conf = write(tmp_path, f"{SERVER}{section}{RPC}[supvisors]\naddress_list = alpha, beta\n")
    lines = [line for _, line in findings(conf)]
    unmatched = phrase("no entry matches this host", "config/settings.py")
    assert not any(unmatched in line for line in lines), lines


CTL = "supervisor.ctl_factory = supvisors.supervisorctl:make_supvisors_controller_plugin"


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("supervisor.ctl_factory = supvisors.ctl:make", "cannot be resolved within [ctlplugin:a"),
        ("supervisor.ctl_factory = nowhere:make", "nowhere:make cannot be resolved within"),
        ("colour = red", "does not specify a supervisor.ctl_factory"),
    ],
)
def test_reports_each_supervisorctl_plugin_that_cannot_be_imported(
    text: str, words: str, tmp_path: Path
) -> None:
    """supervisorctl does not start with such a plugin."""
    conf = write(tmp_path, f"{BASE}[ctlplugin:a]\n{text}\n[ctlplugin:b]\n{text}\n")
    found = findings(conf)
    assert [severity for severity, _ in found] == ["fault", "fault"]
    for (_, line), section in zip(found, ("ctlplugin:a", "ctlplugin:b"), strict=True):
        assert f"[{section}]" in line
        assert words.replace("ctlplugin:a", section) in line
        assert (CTL in line) == ("nowhere" not in text)


FACTORY = "supervisor.rpcinterface_factory = supvisors.plugin:make_supvisors_rpcinterface"
OURS = f"{SERVER}{SUPERVISORD}"

#: Each configuration, with the severity and the message that follows the file name.
FINDINGS = {
    OURS: (
        "fault",
        ": [rpcinterface:supvisors]: this section is missing, so supervisord does not load "
        "Supvisors. Run 'supvisors init' or 'supvisors cluster join', or add two lines: "
        f"[rpcinterface:supvisors] and {FACTORY}.",
    ),
    f"{SUPERVISORD}{RPC}": (
        "fault",
        ": there is no [unix_http_server] or [inet_http_server] section, and Supervisor loads "
        "plugins only if it has an HTTP server. Add two lines: [unix_http_server] and file = "
        "%(here)s/supervisor.sock.",
    ),
    f"{OURS}[rpcinterface:supvisors]\nsupervisor.rpcinterface_factory = supvisors.plugin\n": (
        "fault",
        ":7: [rpcinterface:supvisors] supervisor.rpcinterface_factory = 'supvisors.plugin': this "
        f"value does not load the Supvisors plugin. Use {FACTORY}.",
    ),
    f"{OURS}[rpcinterface:supvisors]\nsupervisor.rpcinterface_factory = supvisors:make\n": (
        "fault",
        ":7: [rpcinterface:supvisors] supervisor.rpcinterface_factory = 'supvisors:make': "
        f"supvisors:make cannot be resolved within [rpcinterface:supvisors]. Use {FACTORY}.",
    ),
    f"{BASE}[supvisors]\nlogfile = /no/such/x.log\n": (
        "fault",
        ":9: [supvisors] logfile = '/no/such/x.log': the directory /no/such does not exist. "
        "Create the directory, or correct the path.",
    ),
    f"{BASE}[supvisors]\naddress_list = elsewhere\n": (
        "fault",
        ":9: [supvisors] address_list = 'elsewhere': no entry matches this host: none is named "
        "'alpha'",
    ),
    f"{BASE}[supvisors]\naddress_list = alpha, <beta>192.0.2.2\nstate_dir = /tmp/no/such\n"
    "directors = beta\n": (
        "fault",
        ":10: [supvisors] state_dir = '/tmp/no/such': there is no key in /tmp/no/such/keys/self, "
        "but agents need keys to communicate over the network (with alpha:65001, "
        "<beta>192.0.2.2:65001). Run 'supvisors keys init'.",
    ),
    f"{BASE}auto_fence = true\n[supvisors]\nauto_fence = false\n": (
        "fault",
        ":10: [supvisors] auto_fence = 'false': this option is set in both [supvisors] and "
        "[rpcinterface:supvisors]. Remove one of the two lines.",
    ),
    f"{BASE}xmlrpc_commands = lan\n": (
        "fault",
        ":8: [rpcinterface:supvisors] xmlrpc_commands = 'lan': 'lan' is not a valid value. Use "
        "cluster, local or off, or one value for each kind of server, such as 'unix:cluster, "
        "inet:local'.",
    ),
    f"{BASE}[inet_http_server]\nport = *:23999\n": (
        "warning",
        ":9: [inet_http_server] port = '*:23999': this server has no password, so anyone who can "
        "connect to the port can start and stop programs on this host, and so can any web page "
        "that is opened in a browser on this host. Set username and password, or use only "
        "[unix_http_server].",
    ),
    f"{BASE}auto_fense = true\n": (
        "fault",
        ":8: [rpcinterface:supvisors] auto_fense: unknown option. If you meant "
        "auto_fence, correct the name.",
    ),
    f"{BASE}[supervisors]\nevent_port = 65002\n": (
        "warning",
        ":8: [supervisors]: this unknown section is ignored. If you meant [supvisors], correct "
        "the name.",
    ),
    f"{BASE}[Supvisor]\n": (
        "warning",
        ":8: [Supvisor]: this unknown section is ignored. If you meant [supvisors], correct the "
        "name.",
    ),
    f"{BASE}[rpcinterface:other]\n{FACTORY}\n": (
        "warning",
        ":8: [rpcinterface:other]: this section loads the Supvisors plugin, but is not named "
        "supvisors. Rename the section to [rpcinterface:supvisors].",
    ),
    f"{BASE}[supvisors]\nrules_file = /no/such/rules.xml\n": (
        "fault",
        ":9: [supvisors] rules_file = '/no/such/rules.xml': cannot read the rules file (No such "
        "file or directory). Check the path, and that the agent's user can read the file.",
    ),
    f"{BASE}[program:web]\ncommand = x\nstdout_logfile_maxbytes = 0\n": (
        "warning",
        ": For [program:web], AUTO logging used for stdout_logfile without rollover, set "
        "maxbytes > 0 to avoid filling up filesystem unintentionally. This does not prevent "
        "supervisord from starting.",
    ),
    f"{BASE}[program:supvisors]\ncommand = x\n": (
        "info",
        ":8: [program:supvisors]: this section replaces the built-in program definition of the "
        "Supvisors agent. Remove the section unless you want to customize how the agent is "
        "started.",
    ),
}


#: Unrelated findings to ignore, caused by a shared machine or by several hosts without keys.
BESIDES = ("another process is listening", "agents do not use keys", "is currently in use")


def findings(conf: Path) -> list[tuple[str, str]]:
    return [
        (str(finding.severity), str(finding.problem))
        for finding in examine(read(str(conf))).findings
        if not any(words in finding.problem.problem for words in BESIDES)
    ]


@pytest.mark.parametrize("beta", ["", ", <beta>127.0.0.1:7001"])
def test_notes_missing_keys_only_when_there_are_several_hosts(beta: str, tmp_path: Path) -> None:
    conf = write(tmp_path, f"{BASE}[supvisors]\naddress_list = <alpha>127.0.0.1{beta}\n")
    matching = [
        each for each in examine(read(str(conf))).findings if BESIDES[1] in str(each.problem)
    ]
    assert [str(each.severity) for each in matching] == (["info"] if beta else [])


@pytest.mark.parametrize(
    ("hosts", "options", "is_noted"),
    [(1, "", False), (2, "", True), (3, "", False), (3, "directors = alpha, beta", True)],
)
def test_notes_that_two_hosts_need_a_witness(
    hosts: int, options: str, is_noted: bool, tmp_path: Path
) -> None:
    entries = ("<alpha>127.0.0.1", "<beta>127.0.0.1:7001", "<gamma>127.0.0.1:7011")[:hosts]
    conf = write(tmp_path, f"{BASE}[supvisors]\naddress_list = {', '.join(entries)}\n{options}\n")
    notes = [each for each in examine(read(str(conf))).findings if "witness" in str(each.problem)]
    assert [str(each.severity) for each in notes] == ["info"] * is_noted


@pytest.mark.slow
def test_only_json_notes_that_any_host_can_control_programs_without_directors(
    tmp_path: Path,
) -> None:
    for more, count in (("", 1), ("directors = alpha\n", 0)):
        text = f"{BASE}[supvisors]\naddress_list = alpha, <beta>192.0.2.2\n{more}"
        conf = write(tmp_path, text)
        assert "programs on every host" not in run("check", conf).stdout
        notes = json.loads(run("check", conf, "--json").stdout)["advice"]
        assert len([line for line in notes if "programs on every host" in line]) == count


@pytest.mark.slow
@pytest.mark.parametrize(("text", "expected"), FINDINGS.items())
def test_each_finding_is_one_line_with_its_location(
    text: str, expected: tuple[str, str], tmp_path: Path
) -> None:
    conf = write(tmp_path, text)
    ((severity, line),) = findings(conf)
    assert (severity, line[: len(f"{conf}{expected[1]}")]) == (expected[0], f"{conf}{expected[1]}")


# --- the rules file --------------------------------------------------------------------------

#: On lines 8 and 9 the section, then the programs from line 10 on.
WITH_RULES = (
    f"{BASE}[supvisors]\nrules_file = %(here)s/rules.xml\n"
    "[program:web]\ncommand = x\nautostart = false\n"
    "[program:db]\ncommand = x\nautostart = true\n"
    "[program:queue]\ncommand = x\nnumprocs = 2\nprocess_name = %(program_name)s_%(process_num)d\n"
    "[group:shop]\nprograms = web, queue\n"
)
EVERYWHERE = (
    "but supervisord also starts this program itself, on every host and regardless of the start "
    "sequence"
)


def rules_findings(tmp_path: Path, rules: str) -> list[tuple[str, str]]:
    """Return the findings of a configuration with these rules, without the directory.

    The list of programs that would not fail over is left out: see test_failover_list.py.
    """
    conf = write(tmp_path, WITH_RULES)
    write(tmp_path, f"<root>\n{rules}\n</root>\n", "rules.xml")
    return [
        (severity, line.removeprefix(f"{tmp_path}/"))
        for severity, line in findings(conf)
        if not (severity == "info" and "not fail over" in line)
    ]


def test_rules_file_errors_are_reported_with_their_line_numbers(tmp_path: Path) -> None:
    rules = (
        '<application name="shop"><program name="web">\n<colour/>\n'
        "<required>true</required><wait_exit>2</wait_exit></program></application>"
    )
    found = rules_findings(tmp_path, rules)
    assert [severity for severity, _ in found] == ["fault", "fault", "warning"]
    starts = [
        "rules.xml:3: application shop, program web, colour: this element is not allowed here.",
        "rules.xml:4: application shop, program web, wait_exit = '2': not an allowed value",
        "rules.xml:4: application shop, program web, required = 'true': this element is ignored",
    ]
    for (_, line), start in zip(found, starts, strict=True):
        assert line.startswith(start)


def test_a_valid_rules_file_causes_only_the_autostart_warning(tmp_path: Path) -> None:
    rules = '<application name="shop"><program name="web"/></application>'
    found = rules_findings(tmp_path, rules)
    assert found == [
        (
            "warning",
            f"supervisord.conf:16: [program:queue]: the rules file manages shop, {EVERYWHERE}. "
            "Set autostart = false.",
        )
    ]


def test_the_autostart_warning_shows_the_configured_value(tmp_path: Path) -> None:
    ((severity, line),) = rules_findings(tmp_path, '<application name="db"/>')
    assert severity == "warning"
    assert line.startswith("supervisord.conf:15: [program:db] autostart = 'true': ")
    assert_mentions(line, EVERYWHERE, "autostart = false")


def test_autorestart_causes_no_warning_with_the_restart_application_strategy(
    tmp_path: Path,
) -> None:
    rule = "<running_failure_strategy>RESTART_APPLICATION</running_failure_strategy>"
    rules = f'<application name="shop"><program name="web">{rule}</program></application>'
    assert [each for each in rules_findings(tmp_path, rules) if "program:web" in each[1]] == []


def test_warns_about_rules_for_unknown_applications_and_programs(tmp_path: Path) -> None:
    rules = (
        '<application name="shops"/>\n<application name="shop"><start_sequence>1</start_sequence>\n'
        '<program name="queue_2"/></application>'
    )
    group, sequence, program, *_ = (line for _, line in rules_findings(tmp_path, rules))
    assert_mentions(group, "rules.xml:2: application shops: ", "no group", ": db.")
    assert_mentions(sequence, "rules.xml:3: application shop, start_sequence = '1': ", "above 0")
    assert_mentions(program, "rules.xml:4: application shop, program queue_2: ", "queue_1")


def test_json_output_describes_an_error_in_the_rules_file(tmp_path: Path) -> None:
    conf = write(tmp_path, WITH_RULES)
    rules = write(tmp_path, "<root>\n<application/></root>", "rules.xml")
    done = run("check", conf, "--json")
    assert done.returncode == 1
    assert json.loads(done.stdout)["findings"][0] == {
        "severity": "fault",
        "file": str(rules),
        "line": 2,
        "option": "application",
        "value": "",
        "problem": "the name or pattern attribute is missing",
        "hint": 'Use this form: <application name="…">',
        "section": "",
        "prevents_start": True,
    }


# --- what else there is ----------------------------------------------------------------------


@pytest.mark.parametrize(
    "section",
    ["supervisorctl", "unix_http_server:x", "program:supvisor", "include-me", "group:supvisors"],
)
def test_unrelated_sections_cause_no_findings(section: str, tmp_path: Path) -> None:
    conf = write(tmp_path, f"{BASE}[{section}]\ncommand = x\nfile = %(here)s/x\n")
    assert findings(conf) == []


def test_an_include_that_matches_nothing_is_warned_of(tmp_path: Path) -> None:
    conf = write(tmp_path, f"{BASE}[include]\nfiles = conf.d/*.conf\n")
    ((severity, line),) = findings(conf)
    assert severity == "warning"
    assert_mentions(
        line, f"{conf}:9: [include] files = 'conf.d/*.conf': ", f"{tmp_path}/conf.d/*.conf"
    )


def test_warns_when_an_include_pattern_matches_a_directory(tmp_path: Path) -> None:
    """Supervisor silently skips included files that it cannot open."""
    conf = write(tmp_path, f"{BASE}[include]\nfiles = *.d\n")
    (tmp_path / "conf.d").mkdir()
    ((severity, line),) = findings(conf)
    assert severity == "warning"
    assert line.startswith(f"{tmp_path}/conf.d: this included file cannot be read")


def test_a_warning_does_not_make_the_check_fail(tmp_path: Path, taken_port: int) -> None:
    conf = write(tmp_path, f"{BASE}[supvisors]\nevent_port = {taken_port}\n")
    done = run("check", conf)
    warning, ok = done.stdout.splitlines()
    assert warning.startswith(f"warning: {conf}:9: [supvisors] event_port = '{taken_port}': ")
    assert_mentions(warning, f"127.0.0.1:{taken_port}", f"'ss -ltnp sport = :{taken_port}'")
    assert ok.startswith("OK: ")
    assert done.returncode == 0


def test_the_identifier_selects_the_local_address_entry(tmp_path: Path) -> None:
    conf = write(tmp_path, f"{BASE}[supvisors]\naddress_list = alpha\n")
    examination = examine(read(str(conf)))
    assert examination.settings is not None
    assert examination.settings.local.name == "alpha"


def test_json_output_summarises_a_valid_file(tmp_path: Path, free_port: int) -> None:
    conf = write(
        tmp_path, f"{BASE}{PROGRAMS}[supvisors]\naddress_list = alpha\nevent_port = {free_port}\n"
    )
    done = run("check", conf, "--json")
    assert done.returncode == 0
    assert json.loads(done.stdout) == {
        "file": str(conf),
        "included": [],
        "interpreter": "suitable",
        "ok": True,
        "findings": [],
        "advice": [],
        "no_failover": [],
        "summary": {
            "address": "alpha",
            "addresses": ["alpha"],
            "managed": [],
            "event_host": "127.0.0.1",
            "event_port": free_port,
            "programs": {"db": ["db"], "web": ["web"]},
        },
    }


def test_json_summary_lists_the_managed_groups_of_this_host(tmp_path: Path, free_port: int) -> None:
    rules = '<root><application pattern="^w"/><application name="absent"/></root>'
    options = f"event_port = {free_port}\nrules_file = {write(tmp_path, rules, 'rules.xml')}\n"
    conf = write(tmp_path, f"{BASE}{PROGRAMS}[supvisors]\n{options}")
    assert json.loads(run("check", conf, "--json").stdout)["summary"]["managed"] == ["web"]


def test_json_output_has_no_summary_for_an_invalid_file(tmp_path: Path) -> None:
    result = json.loads(run("check", write(tmp_path, OURS), "--json").stdout)
    assert (result["ok"], result["summary"]) == (False, None)


def test_json_output_lists_errors_with_their_location_and_fix(tmp_path: Path) -> None:
    conf = write(tmp_path, f"{BASE}[supvisors]\nevent_port = sixty\n")
    done = run("check", conf, "--json")
    assert done.returncode == 1
    result = json.loads(done.stdout)
    assert (result["ok"], result["summary"]) == (False, None)
    assert result["findings"] == [
        {
            "severity": "fault",
            "file": str(conf),
            "line": 9,
            "option": "event_port",
            "value": "sixty",
            "problem": "not a whole number",
            "hint": "Use a port from 1 to 65535, for example: event_port = 65002",
            "section": "supvisors",
            "prevents_start": True,
        }
    ]


def test_control_characters_and_markup_in_a_value_are_shown_literally(tmp_path: Path) -> None:
    conf = write(tmp_path, f"{BASE}[supvisors]\nevent_port = [red]\x1b[2J\n")
    assert r"event_port = '[red]\x1b[2J'" in run("check", conf).stdout


def test_check_starts_no_program_and_leaves_no_files(tmp_path: Path) -> None:
    conf = write(tmp_path, f"{BASE}[program:touch]\ncommand = touch %(here)s/touched\n")
    temporary = tmp_path / "tmp"
    temporary.mkdir()
    assert run("check", conf, TMPDIR=str(temporary)).returncode == 0
    assert sorted(os.listdir(tmp_path)) == ["supervisord.conf", "tmp"]
    assert list(temporary.iterdir()) == []


def test_failover_notes_about_options_do_not_use_xml(tmp_path: Path) -> None:
    program = "[program:web]\ncommand = sleep 1\nfailover = spread\ninstances = each\n"
    gap = examine(read(str(write(tmp_path, BASE + program)))).failover_gaps[-1]
    assert_mentions(str(gap.note), "because instances is", "instances option")
