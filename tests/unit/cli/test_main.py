"""The command as a whole: help, version, errors, exit statuses, completion."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import click
import pytest

from supvisors import __version__
from supvisors.cli.command_table import COMMANDS, load_command
from supvisors.config import OPTIONS
from tests.support.cli.harness import (
    TIMEOUT_S,
    check_one_line,
    completed,
    run,
    run_in_new_interpreter,
)

pytestmark = pytest.mark.slow  # each test runs the command

#: The commands that have subcommands.
HOLDERS = {name for name in COMMANDS if isinstance(load_command(name), click.Group)}


def words(text: str) -> str:
    return " ".join(text.split())


def test_main_help_omits_the_rarely_needed_commands_and_says_how_to_list_them() -> None:
    shown = run("--help").stdout
    omitted = {name for name, row in COMMANDS.items() if row.help not in shown}
    assert omitted == {"fence", "unfence", "absent", "conciliate", "migrate", "debug"}
    assert "'supvisors --help-all'" in words(shown)


def test_full_help_shows_first_steps_and_lists_every_command() -> None:
    done = run("--help-all")
    assert done.returncode == 0
    assert done.stderr == ""
    for word in (
        "as one cluster",
        "To get started:",
        "supvisors demo ",
        "supvisors init ",
        "supvisors status ",
        "--conf CONF",
        "0 on success, 1 on failure and 2 on incorrect usage",
    ):
        assert word in words(done.stdout)
    for name, row in COMMANDS.items():
        assert f"  {name:{max(map(len, COMMANDS))}}  {row.help}\n" in done.stdout


def test_help_is_shown_when_no_command_is_given() -> None:
    assert run().stdout == run("--help").stdout


@pytest.mark.parametrize("name", sorted(HOLDERS))
def test_help_is_shown_when_no_subcommand_is_given(name: str) -> None:
    assert run(name).stdout == run(name, "--help").stdout


@pytest.mark.parametrize("name", COMMANDS)
def test_every_command_has_help(name: str) -> None:
    """A new interpreter also shows that the command's module can be imported first."""
    done = run_in_new_interpreter(name, "--help")
    assert done.returncode == 0
    assert f"supvisors {name}" in done.stdout
    assert "Show this message" in done.stdout


@pytest.mark.parametrize("name", COMMANDS)
def test_the_command_list_shows_the_first_line_of_each_commands_help(name: str) -> None:
    assert (load_command(name).help or "").partition("\n")[0] == COMMANDS[name].help


@pytest.mark.parametrize("name", sorted(set(COMMANDS) - {"demo", "version", *HOLDERS}))
def test_commands_that_contact_supervisord_accept_the_conf_option(name: str) -> None:
    """test_keys.py checks the same for the subcommands of `keys`."""
    assert "-c, --conf CONF" in run(name, "--help").stdout


@pytest.mark.parametrize(
    "words",
    [
        "debug record",
        "debug loglevel",
        "rules show",
        "rules apply",
        "cluster restart",
        "cluster shutdown",
    ],
)
def test_subcommands_that_contact_supervisord_accept_the_conf_option(words: str) -> None:
    assert "-c, --conf CONF" in run(*words.split(), "--help").stdout


@pytest.mark.parametrize("name", sorted(set(COMMANDS) - {"demo", "top", *HOLDERS}))
def test_every_command_has_a_json_option(name: str) -> None:
    assert "--json" in run(name, "--help").stdout


def test_the_help_of_check_explains_every_option() -> None:
    shown = run("check", "--help").stdout.splitlines()
    for option in OPTIONS:
        assert any(line.split() == [option.name, *option.help.split()] for line in shown)


@pytest.mark.parametrize("option", ["--help", "--help-all"])
def test_help_into_a_closed_pipe_prints_no_error(option: str) -> None:
    reader, writer = os.pipe()
    os.close(reader)
    with open(writer, "wb") as pipe:
        command = [sys.executable, "-m", "supvisors.cli", option]
        done = subprocess.run(command, stdout=pipe, stderr=subprocess.PIPE, check=False)
    assert done.stderr == b""


def test_the_version_is_shown() -> None:
    done = run_in_new_interpreter("--version")
    assert (done.returncode, done.stdout) == (0, f"supvisors {__version__}\n")


def test_the_console_script_matches_the_module_entry_point() -> None:
    done = subprocess.run(
        [Path(sys.executable).with_name("supvisors"), "--version"],
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )
    assert done.stdout == run("--version").stdout


@pytest.mark.parametrize(
    ("args", "message"),
    [
        (["log"], ["'log'", "Did you mean 'logs'"]),
        (["cluster", "updat"], ["Did you mean 'update'"]),
        (["chek"], ["'chek'", "Did you mean 'check'?", "See 'supvisors --help'"]),
        (["stauts"], ["Did you mean 'stats' or 'status' or 'start'? See"]),
        (["--versoin"], ["--versoin", "See 'supvisors --help'"]),
        (["check", "--jsn"], ["--jsn", "See 'supvisors check --help'"]),
        (["check", "a", "b"], ["(b)", "See 'supvisors check --help'"]),
        (["check", "a", "-c", "b"], ["not both", "See 'supvisors check --help'"]),
        (["events", "foo"], ["'foo' is not a kind of event", "supvisors, address, application"]),
        (["events", "--port", "0"], ["--port", "1<=x<=65535"]),
        (["events", "--port", "x"], ["--port", "'x' is not a valid integer", "events --help'"]),
        (["events", "--count", "0"], ["--count"]),
        (["events", "--seconds", "-1"], ["--seconds"]),
        (["events", "--since", "yesterday"], ["'yesterday'", "2h"]),
        (["events", "process", "--since", "2h"], ["'event'", "to the kinds of event to show"]),
        (["debug", "record"], ["FILE", "See 'supvisors debug record --help'"]),
        (["debug", "replay", "x", "--drop", "2"], ["--drop", "0<=x<=1"]),
        (["demo", "--addresses", "6"], ["--addresses", "1<=x<=5"]),
        (["fence"], ["HOST", "See 'supvisors fence --help'"]),
        (["unfence"], ["HOST", "See 'supvisors unfence --help'"]),
        (["absent"], ["HOST", "See 'supvisors absent --help'"]),
        (["why"], ["NAME", "See 'supvisors why --help'"]),
        (["rules", "x"], ["'x'", "See 'supvisors rules --help'"]),
        (["status", "--plans", "--check"], ["supvisors: --plans cannot be combined with --check"]),
        (["status", "--plans", "--conflicts"], ["--plans cannot be combined with --conflicts"]),
    ],
)
def test_a_usage_error_is_one_line_with_a_hint(args: list[str], message: list[str]) -> None:
    check_one_line(run(*args), 2, *message)


@pytest.mark.parametrize("command", ["check", "events", "status"])
def test_a_missing_configuration_file_gives_one_line_with_a_hint(
    command: str, tmp_path: Path
) -> None:
    missing = str(tmp_path / "nowhere.conf")
    check_one_line(run(command, "-c", missing), 1, missing, "-c CONF")
    check_one_line(run(command, "-c", tmp_path), 1, str(tmp_path), "-c CONF")


def test_an_internal_error_is_reported_in_one_line(tmp_path: Path) -> None:
    """A broken library simulates an unexpected exception."""
    (tmp_path / "zmq.py").write_text("raise RuntimeError('broken\\nlibrary')\n")
    path = os.pathsep.join(filter(None, (str(tmp_path), os.environ.get("PYTHONPATH"))))
    done = run_in_new_interpreter("events", PYTHONPATH=path)
    check_one_line(done, 1, "internal error", "RuntimeError", "zmq.py:1", "broken library")


def test_help_does_not_import_heavy_libraries() -> None:
    script = (
        "import sys\n"
        "from supvisors.cli import main\n"
        "sys.argv[1:] = ['--help']\n"
        "try: main()\n"
        "finally: print({'zmq', 'supervisor', 'msgspec', 'rich'} & set(sys.modules))\n"
    )
    done = subprocess.run(
        [sys.executable, "-c", script],
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )
    assert done.stdout.endswith("set()\n")


@pytest.mark.parametrize(
    ("line", "completions"),
    [
        ("supvisors che", ["check"]),
        ("supvisors ", list(COMMANDS)),
        ("supvisors check --j", ["--json"]),
        ("supvisors events pro", ["process"]),
        ("supvisors events process a", ["address", "application", "alarm"]),
        ("supvisors nonsense --j", []),
    ],
)
def test_shell_completion_offers_commands_and_options(line: str, completions: list[str]) -> None:
    assert completed(*line.split(" ")[1:]) == completions


def test_installed_completion_works_in_a_new_bash(tmp_path: Path) -> None:
    (tmp_path / ".bashrc").write_bytes(b"# caf\xe9, without a line end")
    for _ in range(2):
        assert run("--install-completion", HOME=str(tmp_path), SHELL="/bin/bash").returncode == 0
    assert (tmp_path / ".bashrc").read_bytes().count(b"source ") == 1

    script = """
        source ~/.bashrc; COMP_WORDS=(supvisors undr); COMP_CWORD=1
        $(complete -p supvisors | grep -o '_supvisors[a-z_]*') supvisors; echo $COMPREPLY
    """
    path = f"{Path(sys.executable).parent}:{os.defpath}"
    offered = subprocess.check_output(
        ["bash", "-c", script], env={"HOME": str(tmp_path), "PATH": path}, timeout=TIMEOUT_S
    )
    assert offered == b"undrain\n"


def test_completion_for_an_unknown_shell_names_the_known_ones() -> None:
    check_one_line(run("--show-completion", SHELL="/bin/tcsh"), 1, "'tcsh'", "bash, zsh, fish")


def test_completion_lets_the_shell_offer_files_for_a_file_name() -> None:
    words = "supvisors\ncluster\nrestore\nba"
    done = run(_SUPVISORS_COMPLETE="bash_complete", COMP_WORDS=words, COMP_CWORD="3")
    assert done.stdout == "file,ba\n"
