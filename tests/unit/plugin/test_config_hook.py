"""The plugin's hook into Supervisor's real configuration parser.

It expands the options of `[supvisors]` and adds the agent's program. An error in that section never
stops Supervisor from reading its configuration.
"""

from __future__ import annotations

import json
import os
import platform
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

import pytest
from supervisor.datatypes import name_to_uid
from supervisor.options import ServerOptions, UnhosedConfigParser

from supvisors.plugin import make_supvisors_rpcinterface
from supvisors.plugin.config import config_hook
from supvisors.plugin.config.config_hook import (
    PATHS,
    PROGRAM_SECTION,
    add_agent_program,
    collect,
    has_http_server,
    install,
    loads_plugin,
    user_problem,
)
from supvisors.plugin.config.expanded_options import ExpandedOptions
from supvisors.plugin.guard import Guard

SUPERVISORD = """
[supervisord]
logfile = %(here)s/supervisord.log
pidfile = %(here)s/supervisord.pid
childlogdir = %(here)s

[unix_http_server]
file = %(here)s/supervisor.sock
"""
PLUGIN = """
[rpcinterface:supvisors]
supervisor.rpcinterface_factory = supvisors.plugin:make_supvisors_rpcinterface
"""


def parser_of(text: str) -> Any:
    parser = UnhosedConfigParser()
    parser.read_string(text)
    return parser


def collect_from(text: str, **environment: str) -> ExpandedOptions:
    expansions = {f"ENV_{name}": value for name, value in environment.items()}
    return collect(parser_of(text), "/etc/supervisord.conf", "/etc", expansions)


def read(directory: Path, text: str, **files: str) -> Any:
    """Have a real `ServerOptions` read `text`, with the files that it includes."""
    for name, content in files.items():
        (directory / f"{name}.ini").write_text(content)
    conf = directory / "supervisord.conf"
    conf.write_text(SUPERVISORD + text)
    server_options = ServerOptions()
    server_options.configfile = str(conf)
    server_options.process_config(do_usage=False)
    return server_options


def program(server_options: Any, name: str = "supvisors") -> Any:
    """Return the configuration of a program, None when there is none."""
    for group in server_options.process_group_configs:
        for process in group.process_configs:
            if process.name == name:
                return process
    return None


# --- collect -------------------------------------------------------------------------------


def test_missing_section_yields_no_options_and_no_problems() -> None:
    assert collect_from("[supervisord]") == ExpandedOptions("/etc/supervisord.conf", {}, {})


@pytest.mark.parametrize(
    ("written", "expected"),
    [
        ("plain", "plain"),
        ("  blanks around  ", "blanks around"),
        ("%(here)s/supvisors.log", "/etc/supvisors.log"),
        ("%(ENV_SITE)s-1", "north-1"),
        ("%(host_node_name)s", platform.node()),
        ("100%%", "100%"),
        ("100%% s %%(here)s", "100% s %(here)s"),
        ("%(ENV_SITE)-7s|%(ENV_SITE).1s", "north  |n"),
        ("65002 ; the port", "65002"),
        ("a,\n b,\n c", "a,\nb,\nc"),
        ("", ""),
    ],
)
def test_a_value_is_expanded_as_supervisor_does(written: str, expected: str) -> None:
    collected = collect_from(f"[supvisors]\noption = {written}\n", SITE="north")
    assert collected == ExpandedOptions("/etc/supervisord.conf", {"option": expected}, {})


@pytest.mark.parametrize(
    ("written", "why"),
    [
        ("%(ENV_NOWHERE)s", "ENV_NOWHERE"),
        ("%(here)", "Write %%"),
        ("50%", "Write %%"),
        ("%(here)d", "Use %(here)s"),
        ("100% service", "Write %%"),
        ("%s", "Write %%"),
        ("5% received", "Write %%"),
        ("%-10a %(here)s", "Write %%"),
        ("%%%s", "Write %%"),
        ("%(here)99999999s", "Write %%"),
    ],
)
def test_failed_expansion_affects_only_its_own_option(written: str, why: str) -> None:
    collected = collect_from(f"[supvisors]\nbad = {written}\ngood = %(here)s\n")
    assert collected.options == {"bad": written, "good": "/etc"}
    assert list(collected.problems) == ["bad"]
    assert why in collected.problems["bad"]


def test_collect_succeeds_when_the_configuration_directory_is_unknown() -> None:
    parser = parser_of("[supvisors]\nlogfile = %(here)s/log\n")
    collected = collect(parser, None, None, {}, directory="/")
    assert collected == ExpandedOptions("", {"logfile": "/None/log"}, {})


# --- loads_plugin --------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("text", "wanted"),
    [
        (PLUGIN, True),
        (PLUGIN.replace(":supvisors]", ":any_name]"), True),
        ("[rpcinterface:supervisor]\nsupervisor.rpcinterface_factory = a.b:c\n", False),
        ("[rpcinterface:supvisors]\nsomething = else\n", False),
        ("[supvisors]\nevent_port = 65002\n", False),
        ("", False),
    ],
)
def test_loads_plugin_is_true_only_if_a_section_names_the_factory(text: str, wanted: bool) -> None:
    assert loads_plugin(parser_of(text)) is wanted


@pytest.mark.parametrize(
    ("text", "serves"),
    [
        ("[unix_http_server]\nfile = a.sock\n", True),
        ("[inet_http_server]\nport = 127.0.0.1:9001\n", True),
        ("[inet_http_server:two]\nport = 127.0.0.1:9001\n", True),
        ("[supervisord]\n[supervisorctl]\n", False),
    ],
)
def test_has_http_server_detects_unix_and_inet_sections(text: str, serves: bool) -> None:
    assert has_http_server(parser_of(text)) is serves


# --- add_agent_program ---------------------------------------------------------------------


def test_the_agents_program_is_added() -> None:
    parser = parser_of("")
    add_agent_program(parser)
    section = dict(parser.items(PROGRAM_SECTION))
    command = shlex.split(section["command"].replace("%%", "%"))
    assert command == [sys.executable, "-P", "-m", "supvisors.agent"]
    assert section["environment"] == f'SUPVISORS_TAP="{PATHS.tap}"'
    assert section["priority"] == "-1"
    assert "user" not in section


def test_agent_program_section_gets_the_configured_user() -> None:
    parser = parser_of("")
    add_agent_program(parser, "nobody")
    assert parser.get(PROGRAM_SECTION, "user") == "nobody"


@pytest.mark.parametrize(
    ("written", "kept"),
    [
        ("", ""),
        ("environment =", ""),
        ('environment = A="1"', 'A="1",'),
        ('environment = A="1",', 'A="1",'),
        ('environment = A="%(ENV_B)s"', 'A="%(ENV_B)s",'),
    ],
)
def test_explicit_agent_program_section_overrides_the_default(written: str, kept: str) -> None:
    parser = parser_of(f"[program:supvisors]\ncommand = own --agent\n{written}\n")
    add_agent_program(parser, "nobody")
    section = dict(parser.items(PROGRAM_SECTION))
    assert section == {
        "command": "own --agent",
        "environment": f'{kept}SUPVISORS_TAP="{PATHS.tap}"',
        "autorestart": "true",
    }


def test_explicit_autorestart_of_the_agent_program_is_kept() -> None:
    parser = parser_of("[program:supvisors]\ncommand = own --agent\nautorestart = false\n")
    add_agent_program(parser)
    assert parser.get(PROGRAM_SECTION, "autorestart") == "false"


# --- user_problem --------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("user", "supervisord_user", "problem"),
    [
        ("", "root", ""),
        ("", "nobody", ""),
        ("nobody", "root", ""),
        ("nobody", "nobody", ""),
        ("root", "root", ""),
        (str(name_to_uid("nobody")), "root", ""),
        ("root", "nobody", "does not run as root"),
        ("no-such-user", "root", "no-such-user"),
        ("nobody", "no-such-user", "no-such-user"),
    ],
)
def test_user_problem_reports_an_unknown_or_unavailable_user(
    user: str, supervisord_user: str, problem: str
) -> None:
    found = user_problem(user, supervisord_user)
    assert problem in found
    assert bool(found) is bool(problem)


def test_user_problem_assumes_the_current_user_when_supervisord_sets_none() -> None:
    assert user_problem(str(os.getuid()), None) == ""
    own_or_root = os.getuid() in (0, name_to_uid("nobody"))
    assert (user_problem("nobody", None) == "") is own_or_root


# --- the hook in a real reading ------------------------------------------------------------


def test_reading_the_configuration_adds_the_agent_and_collects_the_options(tmp_path: Path) -> None:
    found = read(tmp_path, PLUGIN + "[supvisors]\nlogfile = %(here)s/a.log\n")
    conf = str(tmp_path / "supervisord.conf")
    assert found.supvisors == ExpandedOptions(conf, {"logfile": f"{tmp_path}/a.log"}, {})
    agent = program(found)
    assert agent.environment == {"SUPVISORS_TAP": PATHS.tap}
    assert agent.command.endswith("-P -m supvisors.agent")
    assert (agent.priority, agent.uid) == (-1, None)
    [interface] = found.configroot.supervisord.rpcinterface_factories
    assert interface[:2] == ("supvisors", make_supvisors_rpcinterface)


def test_configuration_without_the_plugin_is_unchanged(tmp_path: Path) -> None:
    found = read(tmp_path, "[supvisors]\nevent_port = 65002\n[program:a]\ncommand = cat\n")
    assert found.supvisors == ExpandedOptions()
    assert [group.name for group in found.process_group_configs] == ["a"]


def test_plugin_is_skipped_with_a_warning_without_an_http_server(tmp_path: Path) -> None:
    conf = tmp_path / "supervisord.conf"
    conf.write_text("[supervisord]\nchildlogdir = %(here)s\n" + PLUGIN)
    found = ServerOptions()
    found.configfile = str(conf)
    found.process_config(do_usage=False)
    assert program(found) is None
    assert found.supvisors == ExpandedOptions()
    [warning] = found.parse_warnings
    assert "no HTTP server. Hint: add a [unix_http_server] section" in warning


def test_options_come_from_an_included_file_with_its_own_directory(tmp_path: Path) -> None:
    included = tmp_path / "conf.d"
    included.mkdir()
    (included / "site.ini").write_text("[supvisors]\nlogfile = %(here)s/a.log\n")
    found = read(tmp_path, PLUGIN + "[include]\nfiles = %(here)s/conf.d/*.ini\n")
    assert found.supvisors.file == str(included / "site.ini")
    assert found.supvisors.options == {"logfile": f"{included}/a.log"}


def test_variables_of_the_section_supervisord_are_expanded(tmp_path: Path) -> None:
    (tmp_path / "more.ini").write_text("[supvisors]\nevent_port = %(ENV_PORT)s\n")
    text = '[supervisord]\nenvironment = PORT="60123"\n[include]\nfiles = more.ini\n'
    found = read(tmp_path, PLUGIN + text)
    assert found.supvisors.options == {"event_port": "60123"}


def test_agent_program_is_unchanged_after_a_reread(tmp_path: Path) -> None:
    text = PLUGIN + "[supvisors]\nevent_port = {}\n"
    found = read(tmp_path, text.format(60001))
    agent = program(found)
    (tmp_path / "supervisord.conf").write_text(SUPERVISORD + text.format(65002))
    found.process_config(do_usage=False)  # as `supervisorctl reread` does
    assert found.supvisors.options == {"event_port": "65002"}
    assert program(found) == agent
    assert program(found) is not agent


@pytest.mark.parametrize(
    "section",
    [
        "event_port = %(ENV_NOWHERE)s",
        "evnt_port = 65002",
        "logfile = 50%",
        "user = no-such-user",
        "user = %(",
        "user =",
        "address_list = ",
    ],
)
def test_invalid_option_does_not_stop_supervisor_from_reading_the_configuration(
    tmp_path: Path, section: str
) -> None:
    found = read(tmp_path, f"{PLUGIN}[supvisors]\n{section}\n[program:a]\ncommand = cat\n")
    assert program(found, "a").command == "cat"
    assert program(found).uid is None
    assert section.split(" =")[0] in found.supvisors.options


def test_unknown_user_is_reported_and_not_applied_to_the_agent(
    tmp_path: Path,
) -> None:
    found = read(tmp_path, PLUGIN + "[supvisors]\nuser = no-such-user\n")
    assert "no-such-user" in found.supvisors.problems["user"]
    assert program(found).uid is None


def test_agent_runs_as_the_user_given_in_the_user_option(tmp_path: Path) -> None:
    own_user = str(os.getuid())
    found = read(tmp_path, f"{PLUGIN}[supvisors]\nuser = {own_user}\n")
    assert found.supvisors.problems == {}
    assert program(found).uid == name_to_uid(own_user)


def test_installing_the_hook_twice_has_no_effect() -> None:
    hooked = ServerOptions.process_groups_from_parser
    install(Guard())
    assert ServerOptions.process_groups_from_parser is hooked


def test_exception_in_the_hook_does_not_affect_other_programs(tmp_path: Path) -> None:
    """`parser` below lacks what only `collect` asks for; the groups come nevertheless."""
    server = "[unix_http_server]\nfile = a.sock\n"
    parser = parser_of(PLUGIN + server + "[supvisors]\na = b\n[program:a]\ncommand = cat\n")
    del parser.section_to_file
    with pytest.raises(AttributeError):
        collect(parser, None, None, {})
    server_options = ServerOptions()
    [group] = server_options.process_groups_from_parser(parser)
    assert group.name == "a"
    assert server_options.supvisors == ExpandedOptions()


#: Prints the path of the tap, and the agent's environment as Supervisor makes it of a file.
READ = """
import json, sys
from supervisor.options import ServerOptions
server_options = ServerOptions()
server_options.configfile = sys.argv[1]
server_options.process_config(do_usage=False)
[group] = server_options.process_group_configs
from supvisors.plugin.config.config_hook import PATHS
print(json.dumps([PATHS.tap, group.process_configs[0].environment]))
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "is_used"), [("short", True), ("100% %(here)s", True), ("x" * 80, False)]
)
def test_socket_is_in_tmpdir_unless_the_path_would_be_too_long(
    tmp_path: Path, name: str, is_used: bool
) -> None:
    conf = tmp_path / "supervisord.conf"
    conf.write_text(SUPERVISORD + PLUGIN)
    with tempfile.TemporaryDirectory(dir="/tmp") as parent:
        directory = os.path.join(parent, name)
        os.mkdir(directory)
        done = subprocess.run(
            [sys.executable, "-c", READ, str(conf)],
            env={**os.environ, "TMPDIR": directory},
            capture_output=True,
            check=True,
        )
    path, environment = json.loads(done.stdout)
    assert environment == {"SUPVISORS_TAP": path}
    assert path.startswith(directory + os.sep) is is_used
    assert len(os.fsencode(path)) <= 107


@pytest.mark.slow
@pytest.mark.needs("root")
@pytest.mark.parametrize(("user", "parent"), [("root", "/run"), ("nobody", "/tmp")])
def test_sockets_are_in_run_if_supervisord_stays_root(
    tmp_path: Path, user: str, parent: str
) -> None:
    conf = tmp_path / "supervisord.conf"
    conf.write_text(SUPERVISORD.replace("[supervisord]", f"[supervisord]\nuser = {user}") + PLUGIN)
    environment = {k: v for k, v in os.environ.items() if k not in ("TMPDIR", "TEMP", "TMP")}
    printed = subprocess.check_output([sys.executable, "-c", READ, str(conf)], env=environment)
    assert Path(json.loads(printed)[0]).parents[1] == Path(parent)


def test_the_directory_of_the_socket_cannot_be_guessed() -> None:
    assert len(config_hook.BOOT) == 16
    assert os.path.dirname(PATHS.tap) == PATHS.directory
    assert len(os.path.basename(PATHS.directory)) == len("supvisors-") + 16
    assert not os.path.exists(PATHS.directory), "made when supervisord runs"


@pytest.mark.needs("root")
@pytest.mark.parametrize(
    "text",
    [
        "user = nobody",
        "user = nobody\n[program:supvisors_http]\ncommand = sleep 1",
        "[program:supvisors]\ncommand = sleep 1\nuser = nobody",
    ],
)
def test_http_server_runs_as_the_agents_user(tmp_path: Path, text: str) -> None:
    options = read(tmp_path, f"{PLUGIN}[supvisors]\nhttp_port = 8080\n{text}")
    assert program(options, "supvisors_http").uid == name_to_uid("nobody")
