"""Configurations of classic Supvisors load with the same meaning, or are rejected with a fix."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path

import pytest

from supvisors.cli.commands.migrate import migrate
from supvisors.cli.setup.event_port import configured_event_port
from supvisors.cli.setup.section import configured_settings
from supvisors.cli.setup.supervisor_conf import read
from supvisors.config import ConfigError, ConfigProblem, Settings
from tests.support.cli.harness import RPC, run, write

#: The options that follow this text begin at line 7.
HEAD = f"[inet_http_server]\nport = :9002\n[supervisord]\nidentifier = {{identifier}}\n{RPC}"
PLUGIN = "rpcinterface:supvisors"
THREE = "supvisors_list = <a>127.0.0.1:9001, <b>127.0.0.1:9002, <c>127.0.0.1:9003\n"


@pytest.fixture(autouse=True)
def start_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def classic_conf(options: str, identifier: str = "supervisor") -> Path:
    """Write a configuration below the working directory, which relative paths must start from."""
    return write(Path.cwd(), HEAD.format(identifier=identifier) + options, "etc/supervisord.conf")


def load(options: str, identifier: str = "supervisor") -> tuple[Settings, list[ConfigProblem]]:
    settings, warnings = configured_settings(read(str(classic_conf(options, identifier))))
    return settings, list(warnings)


def errors(options: str) -> tuple[ConfigProblem, ...]:
    with pytest.raises(ConfigError) as error:
        load(options)
    return error.value.problems


@pytest.mark.parametrize(
    ("written", "entries", "local"),
    [
        ("127.0.0.2, Far,", "<127.0.0.2>127.0.0.2:65001 <Far>far:65001", "127.0.0.2"),
        ("<a>far:9002, <b>127.0.0.1::", "<a>far:65001 <b>127.0.0.1:65001", "b"),
        (
            "127.0.0.1:9001:, far:9001, <>127.0.0.1, 127.0.0.1:9003:7000",
            "<127.0.0.1-9001>127.0.0.1:65001 <far>far:65001 <127.0.0.1-9002>127.0.0.1:65011 "
            "<127.0.0.1-9003>127.0.0.1:7000",
            "127.0.0.1-9002",
        ),
        (
            "<a>localhost:9001, <b>localhost:9002\ninternal_port = 7000",
            "<a>localhost:7000 <b>localhost:7010",
            "b",
        ),
    ],
)
def test_supvisors_list_gets_default_names_and_ports(
    written: str, entries: str, local: str
) -> None:
    settings, _ = load(f"supvisors_list = {written}\n")
    found = " ".join(f"<{each.name}>{each.host}:{each.port}" for each in settings.addresses)
    assert (found, settings.local.name) == (entries, local)


def test_the_identifier_selects_the_local_entry_before_the_port() -> None:
    settings, _ = load(THREE, identifier="c")
    assert (settings.local.name, settings.internal_port) == ("c", 65021)


def test_the_address_of_the_inet_server_selects_among_entries_with_its_port() -> None:
    conf = classic_conf("supvisors_list = <a>127.0.0.1, <b>127.0.0.2\n")
    conf.write_text(conf.read_text().replace(":9002", "127.0.0.2:9002"))
    assert configured_settings(read(str(conf)))[0].local.name == "b"
    assert "Set identifier = b" in run("migrate", conf).stderr


@pytest.mark.parametrize(
    ("written", "event_port"),
    [
        ("127.0.0.1, far:9003", 9003),
        ("127.0.0.1\ninternal_port = 9003", 9004),
        ("127.0.0.1:9002, 127.0.0.1:9003", 65002),
        ("127.0.0.1:9002, localhost:9003", 65002),
    ],
)
def test_the_default_event_port_follows_the_http_port_unless_this_machine_needs_that_port(
    written: str, event_port: int
) -> None:
    assert load(f"supvisors_list = {written}\n")[0].event_port == event_port


def test_event_commands_use_the_default_event_port_of_supvisors_list() -> None:
    assert configured_event_port(str(classic_conf(THREE))) == 65012


@pytest.mark.parametrize(
    ("options", "field", "value"),
    [
        (f"{THREE}core_identifiers = a, 127.0.0.1:9003, b,", "core", ("a", "c", "b")),
        (f"{THREE}[supvisors]\nforce_synchro_if = a", "core", ("a",)),
        ("stereotypes = @SERVER, gpu", "labels", ("SERVER", "gpu")),
        ("inactivity_ticks = 3", "inactivity_ticks", 15),
        ("inactivity_ticks = 3\ntick_period = 2", "inactivity_ticks", 8),
        ("[supvisors]\ninactivity_ticks = 3", "inactivity_ticks", 3),
        ("stats_enabled = false", "statistics", False),
        ("stats_enabled = OFF", "statistics", False),
        ("stats_enabled = host", "statistics", True),
        ("logfile = AUTO", "logfile", None),
        ("auto_fence = true", "auto_fence", True),
    ],
)
def test_a_classic_option_is_translated(options: str, field: str, value: object) -> None:
    settings, warnings = load(f"{options}\n")
    assert (getattr(settings, field), warnings) == (value, [])


@pytest.mark.parametrize("section", ["", "[supvisors]\n"])
def test_relative_paths_start_from_the_working_directory(section: str) -> None:
    settings, _ = load(f"{section}logfile = ./log/agent.log\n")
    assert settings.logfile == f"{Path.cwd()}/log/agent.log"


def test_one_note_lists_all_ignored_options() -> None:
    Path("disabled.json").write_text('{"web": false}')
    options = {
        **dict.fromkeys(["software_name", "software_icon", "css_files"], "x"),
        **dict.fromkeys(["tail_limit", "tailf_limit", "stats_histo", "stats_periods"], "10"),
        "supvisors_failure_strategy": "RESYNC",
        "event_link": "none",
        "disabilities_file": "disabled.json",
        "synchro_options": "list, timeout",
    }
    _, (note,) = load("".join(f"{name} = {value}\n" for name, value in options.items()))
    assert (note.is_note, note.line) == (True, 7)
    assert note.problem.endswith(", ".join(options))


def test_synchro_options_without_timeout_is_ignored_outside_the_core() -> None:
    _, (note,) = load(f"{THREE}core_identifiers = a\nsynchro_options = CORE\n")
    assert note.is_note
    assert "synchro_options" in note.problem


@pytest.mark.parametrize(
    ("options", "facts"),
    [
        ("event_link = ZMQ", ["127.0.0.1", "0.1", "http_port"]),
        ("event_link = ws", ["127.0.0.1", "0.1", "http_port"]),
        ("multicast_group = 239.0.0.1:7777", ["not discovered"]),
        ("core_identifiers = a, b", ["two hosts"]),
    ],
)
def test_a_classic_option_with_another_effect_gets_a_warning(
    options: str, facts: list[str]
) -> None:
    _, (warning,) = load(f"{options}\n{THREE}")
    assert (warning.is_note, warning.section, warning.line) == (False, PLUGIN, 7)
    assert f"{warning.option} = {warning.value}" == options
    assert [fact for fact in facts if fact not in str(warning)] == []


@pytest.mark.parametrize(
    ("options", "facts"),
    [
        ("colour = red", ["unknown option"]),
        ("synchro_options = STRICT", ["Add TIMEOUT", "quorum"]),
        (f"synchro_options = CORE\n{THREE}core_identifiers = b", ["Add TIMEOUT", "quorum"]),
        ("multicast_ttl = 1", ["not discovered", "supvisors cluster invite"]),
        ("disabilities_file = off.json", ["web, db", "start_sequence", "supvisors disable"]),
        ("supvisors_list = a:b:c:d, e:http", ["entry 1", "entry 2", "<name>host:http_port"]),
        ("supvisors_list = 127.0.0.1::99999", ["not in the range"]),
        ("supvisors_list = 127.0.0.1:9001", ["no entry matches", "9002", "identifier"]),
        ("supvisors_list = 127.0.0.1, 127.0.0.2", ["several entries", "identifier"]),
        ("supvisors_list = <a>127.0.0.1:9002:7000, <b>127.0.0.1:9001:7002", ["both use port"]),
        (f"{THREE}address_list = 127.0.0.1", ["also sets address_list"]),
        (f"core_identifiers = a, @SERVER\n{THREE}", ["@SERVER is not in", "stereotypes"]),
        (f"core = a\ndirectors = b, c\n{THREE}", ["a is not a director"]),
        (f"quorum = 2\ncore = a\n{THREE}", ["hosts in core"]),
        ("inactivity_ticks = 200", ["1000 s", "tick_period = 5"]),
        ("stats_enabled = some", ["OFF"]),
        ("event_link = http", ["ZMQ"]),
    ],
)
def test_an_error_names_the_option_as_written_with_its_line_and_fix(
    options: str, facts: list[str]
) -> None:
    Path("off.json").write_text('{"web": true, "cache": false, "db": true}')
    (error,) = errors(f"{options}\n")
    option, _, value = options.partition("\n")[0].partition(" = ")
    assert (error.section, error.option, error.line) == (PLUGIN, option, 7)
    assert not error.value if "unknown option" in facts else error.value.endswith(value)
    assert [fact for fact in facts if fact not in str(error)] == []


def test_all_errors_are_reported_together() -> None:
    options = "event_port = x\nsynchro_options = LIST\nmulticast_ttl = 1\ncolour = red\n"
    assert sorted(error.line or 0 for error in errors(options)) == [7, 8, 9, 10]


def test_in_a_star_the_directors_outside_the_core_are_consoles() -> None:
    settings, _ = load(f"{THREE}cluster = star\ndirectors = a, b, c\ncore = a\n")
    assert (settings.directors, settings.consoles, settings.is_member) == (("a",), ("b", "c"), True)


def test_migrate_prints_an_equivalent_section_and_writes_no_file() -> None:
    conf = classic_conf(
        "supvisors_list = 127.0.0.1:9001, <B>127.0.0.1, Far\ncore_identifiers = 127.0.0.1:9001\n"
        "inactivity_ticks = 3\nstats_enabled = OFF\nstats_histo = 10\nlogfile = 100%%.log\n"
    )
    before = configured_settings(read(str(conf)))[0]
    files = {path: path.stat().st_mtime_ns for path in Path.cwd().rglob("*")}
    done = run("migrate", conf)
    assert done.returncode == 0, done.stderr
    assert {path: path.stat().st_mtime_ns for path in Path.cwd().rglob("*")} == files
    for fact in ("supvisors keys init", "no password", "stats_histo", "disable", "quorum"):
        assert fact in done.stderr
    assert load(done.stdout) == (replace(before, host_aliases=()), [])


def write_classic_rules(identifiers: str) -> Path:
    """Write two rules files, of which the second uses `identifiers`, and their configuration."""
    Path("a.xml").write_text('<root><alias name="back">c, gpu</alias></root>')
    Path("b.xml").write_text(
        f'<root><model name="m"><identifiers>{identifiers}</identifiers></model></root>'
    )
    return classic_conf(f"{THREE}rules_files = *.xml\n")


def test_migrate_knows_the_aliases_and_identifiers_of_the_other_rules_files(
    capsys: pytest.CaptureFixture[str],
) -> None:
    conf = str(write_classic_rules("back"))
    migrate(conf, rules="b.xml")
    printed = capsys.readouterr()
    assert ("<addresses>back<" in printed.out, printed.err) == (True, "")
    migrate(conf, rules="a.xml")
    assert ">c, @gpu<" in capsys.readouterr().out


@pytest.mark.parametrize(("identifiers", "has_step"), [("127.0.0.1:9001", True), ("a", False)])
def test_migrate_asks_to_convert_rules_that_depend_on_supvisors_list(
    identifiers: str, has_step: bool, capsys: pytest.CaptureFixture[str]
) -> None:
    migrate(str(write_classic_rules(identifiers)))
    assert ("supvisors migrate --rules" in capsys.readouterr().err) == has_step


def test_core_identifiers_ignore_the_case_of_a_host() -> None:
    options = "supvisors_list = <a>Far:9001, <b>127.0.0.1\ncore_identifiers = Far:9001\n"
    assert load(options)[0].core == ("a",)


def test_migrate_fails_and_lists_the_fix_if_an_option_has_no_equivalent() -> None:
    done = run("migrate", "--json", classic_conf("synchro_options = STRICT\nauto_fence = on\n"))
    result = json.loads(done.stdout)
    assert (done.returncode, result["options"]) == (1, {"auto_fence": "on"})
    assert "these steps are incomplete" in result["steps"][0]
    assert any("Add TIMEOUT" in step for step in result["steps"])
