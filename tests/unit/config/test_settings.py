"""Parsing options into settings: defaults, rules between options, and error reporting."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from supvisors.config import (
    OPTIONS,
    AddressEntry,
    ConciliationStrategy,
    ConfigError,
    ConfigProblem,
    HostFacts,
    Settings,
    StartingStrategy,
)
from supvisors.config.settings import default_quorum
from supvisors.text.plain_text import printable
from tests.support.messages import assert_mentions
from tests.support.settings import FILE, LINES, parse

ALPHA = AddressEntry("alpha", "alpha", 65001)

DEFAULTS = Settings(
    addresses=(ALPHA,),
    local=ALPHA,
    internal_port=65001,
    event_port=65002,
    event_host=None,
    rules_file=None,
    auto_fence=False,
    synchro_timeout_s=15,
    tick_period_s=1,
    inactivity_ticks=5,
    quorum=1,
    quorum_follows=True,
    directors=(),
    starting_strategy=StartingStrategy.CONFIG,
    conciliation_strategy=None,
    state_dir=None,
    journal_max_mb=100,
    journal_max_days=7,
    logfile=None,
    logfile_maxbytes=50 * 1024 * 1024,
    logfile_backups=10,
    loglevel="info",
    user=None,
    statistics=True,
)


def errors_of(options: dict[str, str], problems: dict[str, str] | None = None) -> list[str]:
    with pytest.raises(ConfigError) as caught:
        parse(options, problems)
    return [str(problem) for problem in caught.value.problems]


def test_no_options_give_the_default_settings() -> None:
    assert parse({}) == (DEFAULTS, ())


def test_each_option_sets_its_settings_field() -> None:
    settings, warnings = parse(
        {
            "address_list": "<rack1>localhost:6000",
            "internal_port": "6000",
            "event_port": "6001",
            "auto_fence": "true",
            "synchro_timeout": "20",
            "tick_period": "2",
            "inactivity_ticks": "7",
            "directors": "rack1",
            "quorum": "1",
            "starting_strategy": "MOST_LOADED",
            "conciliation_strategy": "STOP",
            "state_dir": "/var/lib/supvisors",
            "event_host": "192.0.2.7",
            "journal_max_mb": "5",
            "journal_max_days": "2",
            "logfile": "/var/log/supvisors.log",
            "logfile_maxbytes": "1KB",
            "logfile_backups": "3",
            "loglevel": "debug",
            "user": "nobody",
        }
    )
    rack1 = AddressEntry("rack1", "localhost", 6000)
    assert warnings == ()
    assert settings == Settings(
        addresses=(rack1,),
        local=rack1,
        internal_port=6000,
        event_port=6001,
        event_host="192.0.2.7",
        rules_file=None,
        auto_fence=True,
        synchro_timeout_s=20,
        tick_period_s=2,
        inactivity_ticks=7,
        quorum=1,
        quorum_follows=False,
        directors=("rack1",),
        starting_strategy=StartingStrategy.MOST_LOADED,
        conciliation_strategy=ConciliationStrategy.STOP,
        state_dir="/var/lib/supvisors",
        journal_max_mb=5,
        journal_max_days=2,
        logfile="/var/log/supvisors.log",
        logfile_maxbytes=1024,
        logfile_backups=3,
        loglevel="debug",
        user="nobody",
        statistics=True,
    )


def test_whitespace_around_a_value_is_ignored() -> None:
    assert parse({"event_port": " 6001\n"})[0].event_port == 6001


@pytest.mark.parametrize(
    ("options", "line"),
    [
        (
            {"event_port": "abc"},
            f"{FILE}:12: [supvisors] event_port = 'abc': not a whole number. Use a port from 1 to "
            "65535, for example: event_port = 65002.",
        ),
        (
            {"event_port": " "},
            f"{FILE}:12: [supvisors] event_port = ' ': the value is empty. Use a port from 1 to "
            "65535, for example: event_port = 65002.",
        ),
        (
            {"evnt_port": "65002"},
            f"{FILE}: [supvisors] evnt_port: unknown option. If you meant event_port, "
            "correct the name.",
        ),
        (
            {"colour": "red"},
            f"{FILE}: [supvisors] colour: unknown option. Remove it; the valid options "
            f"are {', '.join(LINES)}.",
        ),
        (
            {"event_host": "0.0.0.0"},
            f"{FILE}:13: [supvisors] event_host = '0.0.0.0': a wildcard address is not allowed, "
            "because it includes 127.0.0.1, where events are always published. Use one IP "
            "address of this host, for example: event_host = 192.0.2.1.",
        ),
        (
            {"loglevel": "warning"},
            f"{FILE}:29: [supvisors] loglevel = 'warning': not one of the allowed values. Use one "
            "of critical, error, warn, info, debug, trace, blather, for example: loglevel = "
            "debug.",
        ),
        (
            {"logfile": "supvisors.log"},
            f"{FILE}:26: [supvisors] logfile = 'supvisors.log': not an absolute path. Use an "
            "absolute path (%(here)s is the directory of the configuration file), for example: "
            "logfile = %(here)s/supvisors.log.",
        ),
        (
            {"quorum": "2", "address_list": "<a>127.0.0.1", "directors": "a"},
            f"{FILE}:20: [supvisors] quorum = '2': the quorum is larger than the number of "
            "directors, which is 1. Use a number up to 1, for example: quorum = 1.",
        ),
        (
            {"event_port": "6000", "internal_port": "6000"},
            f"{FILE}:12: [supvisors] event_port = '6000': event_port 6000 conflicts with "
            "internal_port 6000, because the agents use the ports 6000, 6002, 6003, 6004. Choose "
            "another event_port, for example: event_port = 6001.",
        ),
        (
            {"internal_port": "65000"},
            f"{FILE}:11: [supvisors] internal_port = '65000': event_port 65002 conflicts with "
            "internal_port 65000, because the agents use the ports 65000, 65002, 65003, 65004. "
            "Choose another event_port, for example: event_port = 65001.",
        ),
        (
            {"address_list": "alpha:x"},
            f"{FILE}:10: [supvisors] address_list = 'alpha:x': entry 1 ('alpha:x') has a port "
            "that is not a whole number. Use entries of the form name, name:port, "
            "<name>host:port or [IPv6]:port, separated by commas, for example: address_list = "
            "<alpha>localhost:65001.",
        ),
        (
            {"address_list": "beta"},
            f"{FILE}:10: [supvisors] address_list = 'beta': no entry matches this host: none is "
            "named 'supervisor' (supervisord's identifier), and none combines internal_port with "
            "one of this host's names and addresses (alpha, localhost, 127.0.0.1, 192.0.2.7). "
            "Add this host to the list, or set identifier in [supervisord] to the name of this "
            "host's entry, for example: identifier = beta.",
        ),
        (
            {"address_list": "alpha, <b>elsewhere:7001, <c>elsewhere:7003"},
            f"{FILE}:10: [supvisors] address_list = 'alpha, <b>elsewhere:7001, "
            "<c>elsewhere:7003': <b>elsewhere:7001 and <c>elsewhere:7003 both use port 7003 on "
            "the same host. Each agent uses several ports, so choose ports that are 10 apart, "
            "for example: <c>elsewhere:7011.",
        ),
        (
            {"address_list": "alpha, <b>elsewhere, <c>elsewhere:65001"},
            f"{FILE}:10: [supvisors] address_list = 'alpha, <b>elsewhere, <c>elsewhere:65001': "
            "<b>elsewhere:65001 and <c>elsewhere:65001 both use port 65001 on the same host. "
            "Each agent uses several ports, so choose ports that are 10 apart, for example: "
            "<c>elsewhere:65011.",
        ),
    ],
)
def test_an_error_names_file_line_option_value_and_fix(options: dict[str, str], line: str) -> None:
    assert errors_of(options) == [line]


def test_the_quorum_may_exceed_an_address_list_that_the_cluster_has_outgrown() -> None:
    settings, _ = parse({"quorum": "2", "address_list": "127.0.0.1"})
    assert settings.quorum == 2


def test_several_entries_matching_this_host_are_an_error() -> None:
    (several,) = errors_of({"address_list": "<a>alpha, <b>localhost"})
    assert_mentions(several, "several", "<a>alpha, <b>localhost")
    assert several.endswith("for example: identifier = a.")


def test_the_identifier_selects_among_several_local_entries() -> None:
    settings, _ = parse({"address_list": "<a>alpha, <b>localhost"}, identifier="b")
    assert settings.local == AddressEntry("b", "localhost", 65001)


def test_several_addresses_keep_their_order_and_get_their_ports() -> None:
    settings, _ = parse({"address_list": "<z>elsewhere:7000, alpha, <b>10.0.0.1"})
    assert settings.addresses == (
        AddressEntry("z", "elsewhere", 7000),
        ALPHA,
        AddressEntry("b", "10.0.0.1", 65001),
    )
    assert (settings.local, settings.quorum) == (ALPHA, 2)


def test_warns_when_several_hosts_have_no_state_directory() -> None:
    _, (warning,) = parse({"address_list": "alpha, beta"})
    assert (warning.file, warning.line, warning.option) == (FILE, 23, "state_dir")
    assert_mentions(warning, "not set", "/var/lib/supvisors", "state_dir = %(here)s/state")
    assert parse({"address_list": "alpha, beta", "state_dir": "/var/lib/x"})[1] == ()
    with pytest.raises(ConfigError) as caught:
        parse({"address_list": "alpha, beta", "state_dir": "x"})
    assert caught.value.warnings == ()


def test_the_entry_named_by_the_identifier_is_local_whatever_its_host() -> None:
    settings, _ = parse({"address_list": "<b>elsewhere:7000"}, identifier="b")
    assert settings.local == AddressEntry("b", "elsewhere", 7000)
    assert settings.internal_port == 7000


def test_event_port_must_not_collide_with_the_ports_of_the_local_entry() -> None:
    with pytest.raises(ConfigError, match="65002, 65004, 65005, 65006"):
        parse({"address_list": "b:65002"}, identifier="b")


@pytest.mark.parametrize("offset", [1, 5, -1])
def test_event_port_may_be_adjacent_to_the_agent_ports(offset: int) -> None:
    settings, _ = parse({"internal_port": "6000", "event_port": str(6000 + offset)})
    assert settings.event_port == 6000 + offset


@pytest.mark.parametrize("offset", [0, 2, 3])
def test_event_port_must_not_be_one_of_the_agent_ports(offset: int) -> None:
    assert len(errors_of({"internal_port": "6000", "event_port": str(6000 + offset)})) == 1


def test_without_a_list_the_host_name_is_the_address() -> None:
    host = HostFacts(("omega", "localhost"), ())
    settings, _ = parse({}, host=host)
    assert settings.local.name == "omega"


@pytest.mark.parametrize(("count", "quorum"), [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3)])
def test_the_default_quorum_is_a_majority(count: int, quorum: int) -> None:
    assert default_quorum(count) == quorum


def test_all_errors_are_reported_together_in_the_order_of_the_option_table() -> None:
    lines = errors_of(
        {"zebra": "1", "user": "", "event_port": "x", "address_list": "a b", "apple": "2"}
    )
    assert [line.split("] ")[1].split(":")[0].split(" =")[0] for line in lines] == [
        "address_list",
        "event_port",
        "user",
        "zebra",
        "apple",
    ]


def test_errors_do_not_hide_the_warnings() -> None:
    with pytest.raises(ConfigError) as caught:
        parse({"address_list": "alpha, beta", "quorum": "x"})
    assert [warning.option for warning in caught.value.warnings] == ["state_dir"]


def test_an_externally_detected_problem_gets_the_hint_of_its_option() -> None:
    (line,) = errors_of({"user": "nobodyy"}, {"user": "Invalid user name nobodyy"})
    assert line.startswith(f"{FILE}:30: [supvisors] user = 'nobodyy': ")
    assert_mentions(line, "Invalid user name nobodyy", "user = nobody.")


NAMES = st.sampled_from([option.name for option in OPTIONS]) | st.text()
VALUES = st.text() | st.sampled_from(["1", "65002", "true", "alpha", "<a>b:1,c", "/x", "info"])


@pytest.mark.slow
@given(
    st.dictionaries(NAMES, VALUES),
    st.dictionaries(NAMES, st.text(min_size=1), max_size=2),
    st.text(),
)
def test_any_input_gives_settings_or_fully_described_errors(
    options: dict[str, str], problems: dict[str, str], identifier: str
) -> None:
    try:
        settings, _ = parse(options, problems, identifier)
        found: tuple[ConfigProblem, ...] = ()
    except ConfigError as error:
        settings = DEFAULTS
        found = error.problems
    refused = {problem.option for problem in found}
    assert settings.local in settings.addresses
    assert set(options) - set(LINES) <= refused
    assert set(problems) & set(LINES) <= refused
    for problem in found:
        line = str(problem)
        assert line.isprintable()
        assert line.startswith(FILE)
        assert printable(" ".join(problem.option.split())) in line
        is_unknown = problem.problem == "unknown option"  # its value may be a secret
        assert problem.value == ("" if is_unknown else options.get(problem.option, ""))
        assert problem.problem
        assert line.endswith(printable(f"{' '.join(problem.hint.split())}."))


def test_extra_args_defaults_to_local_for_remote_hosts_without_directors() -> None:
    far = {"address_list": "<rack1>192.0.2.1, <rack2>192.0.2.2"}
    near = {"address_list": "<rack1>localhost:6000, <rack2>localhost:6010"}
    sites = [(far, "local"), ({**far, "directors": "rack2"}, "all"), (near, "all"), ({}, "all")]
    for options, allowed in sites:
        assert parse(options, identifier="rack1")[0].extra_args.value == allowed


@pytest.mark.parametrize(
    ("options", "is_temporary"),
    [
        ({"address_list": "192.0.2.8, 192.0.2.9"}, True),
        ({"address_list": "beta, gamma"}, True),
        ({"address_list": "beta:7001"}, False),
        ({"address_list": "alpha, 192.0.2.7"}, False),
        ({"address_list": "beta", "loglevel": "chatty"}, False),
    ],
)
def test_an_error_is_temporary_only_if_a_new_address_or_host_name_can_fix_it(
    options: dict[str, str], is_temporary: bool
) -> None:
    with pytest.raises(ConfigError) as caught:
        parse(options)
    assert caught.value.is_temporary is is_temporary


def test_heartbeat_timeout_must_be_long_enough_for_the_topology() -> None:
    fast = {"tick_period": "0.25"}
    assert parse(fast)[0].tick_period_s == 0.25
    (error,) = errors_of({**fast, "inactivity_ticks": "3"})
    assert "after 0.75 s" in error
    assert "set inactivity_ticks = 4" in error
    (error,) = errors_of({**fast, "cluster": "nats://127.0.0.1:4222", "directors": "d1"})
    assert "another NATS server" in error
    assert "set inactivity_ticks = 8" in error
