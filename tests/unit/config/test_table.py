"""The table of options, row by row."""

from __future__ import annotations

import dataclasses
import re
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from supvisors.config import (
    OPTIONS,
    AddressEntry,
    ConciliationStrategy,
    Option,
    Settings,
    StartingStrategy,
)

BY_NAME = {option.name: option for option in OPTIONS}
MIB = 1024 * 1024

#: Semantics, section 10, and `user`.
NAMES = """
    address_list internal_port event_port event_host rules_file rules_files auto_fence
    synchro_timeout
    tick_period inactivity_ticks quorum starting_strategy conciliation_strategy state_dir
    journal_max_mb journal_max_days logfile logfile_maxbytes logfile_backups loglevel user directors
    statistics cluster cluster_name cluster_credentials cluster_cert cluster_key cluster_ca consoles
    core labels require_keys
"""

GOOD: list[tuple[str, str, Any]] = [
    ("address_list", "alpha:6000", (AddressEntry("alpha", "alpha", 6000),)),
    ("internal_port", "1", 1),
    ("internal_port", "65531", 65531),
    ("event_port", "65535", 65535),
    ("rules_files", "/etc/*.xml\n /a.xml", ("/etc/*.xml", "/a.xml")),
    ("rules_file", "/etc/rules.xml", "/etc/rules.xml"),
    ("auto_fence", "true", True),
    ("auto_fence", "Yes", True),
    ("auto_fence", "on", True),
    ("auto_fence", "1", True),
    ("auto_fence", "FALSE", False),
    ("auto_fence", "no", False),
    ("auto_fence", "off", False),
    ("auto_fence", "0", False),
    ("synchro_timeout", "3600", 3600),
    ("tick_period", "60", 60),
    ("tick_period", "0.25", 0.25),
    ("inactivity_ticks", "2", 2),
    ("quorum", "3", 3),
    ("labels", "@gpu, console,, gpu", ("gpu", "console")),
    ("require_keys", "true", True),
    ("core", "alpha, beta", ("alpha", "beta")),
    ("directors", "alpha , beta,alpha", ("alpha", "beta")),
    ("starting_strategy", "less_loaded", StartingStrategy.LESS_LOADED),
    ("starting_strategy", "MOST_LOADED", StartingStrategy.MOST_LOADED),
    ("conciliation_strategy", "RUNNING_FAILURE", ConciliationStrategy.RUNNING_FAILURE),
    ("state_dir", "/var/lib/supvisors", "/var/lib/supvisors"),
    ("state_dir", "None", None),
    ("logfile", "/var/log/with blank.log", "/var/log/with blank.log"),
    ("logfile_maxbytes", "0", 0),
    ("logfile_maxbytes", "10", 10),
    ("logfile_maxbytes", "2kb", 2048),
    ("logfile_maxbytes", "50MB", 50 * MIB),
    ("logfile_maxbytes", "1Gb", 1024 * MIB),
    ("event_host", "192.0.2.1", "192.0.2.1"),
    ("event_host", "2001:DB8::1", "2001:db8::1"),
    ("journal_max_mb", "0", 0),
    ("logfile_backups", "0", 0),
    ("loglevel", "WARN", "warn"),
    ("loglevel", "critical", "critical"),
    ("loglevel", "trace", "debug"),
    ("loglevel", "blather", "debug"),
    ("user", "nobody", "nobody"),
    ("user", "1000", "1000"),
]

BAD = [
    ("labels", "gpu console", "a label is empty, or contains white space, * or #"),
    ("labels", "gpu, @", "a label is empty, or contains white space, * or #"),
    ("labels", "x" * 65, "a label is too long"),
    ("labels", ",".join(map(str, range(33))), "there are too many labels"),
    ("internal_port", "65532", "not in the range from 1 to 65531"),
    ("event_port", "0", "not in the range from 1 to 65535"),
    ("event_port", "65536", "not in the range from 1 to 65535"),
    ("event_port", "-1", "not in the range from 1 to 65535"),
    ("event_port", "6500l", "not a whole number"),
    ("event_port", "65002.0", "not a whole number"),
    ("event_port", "6_5", "not a whole number"),
    ("event_port", "\N{ARABIC-INDIC DIGIT ONE}", "not a whole number"),
    ("event_port", "9" * 5000, "not a whole number"),
    ("event_host", "alpha", "not an IP address"),
    (
        "event_host",
        "127.0.0.1",
        "events are always published on this address, unencrypted; this option adds a second "
        "address",
    ),
    (
        "event_host",
        "::",
        "a wildcard address is not allowed, because it includes 127.0.0.1, where events are "
        "always published",
    ),
    ("journal_max_mb", "-1", "not in the range from 0 to 100000"),
    ("journal_max_days", "0", "not in the range from 1 to 3650"),
    ("rules_files", "/a.xml *.xml", "not an absolute path"),
    ("rules_file", "rules.xml", "not an absolute path"),
    ("logfile", "/a\n/b", "the path contains a line break or another control character"),
    ("auto_fence", "maybe", "not a boolean value"),
    ("synchro_timeout", "0", "not in the range from 1 to 3600"),
    ("tick_period", "nan", "not a number with at most three decimal places"),
    ("tick_period", "inf", "not a number with at most three decimal places"),
    ("tick_period", "0,25", "not a number with at most three decimal places"),
    ("tick_period", "0.05", "not in the range from 0.2 to 60"),
    ("tick_period", "61", "not in the range from 0.2 to 60"),
    ("inactivity_ticks", "1", "not in the range from 2 to 720"),
    ("quorum", "0", "not in the range from 1 to 1000"),
    ("core", "alpha,", "the list has an empty item"),
    ("directors", "alpha,,beta", "the list has an empty item"),
    ("starting_strategy", "CONF", "not one of the allowed values"),
    ("conciliation_strategy", "KILL", "not one of the allowed values"),
    ("logfile_maxbytes", "50TB", "not a valid size"),
    ("logfile_maxbytes", "-1", "not a valid size"),
    ("logfile_maxbytes", "MB", "not a valid size"),
    ("logfile_backups", "-1", "not in the range from 0 to 1000"),
    ("loglevel", "warning", "not one of the allowed values"),
    ("user", "two words", "the value contains a space or a colon"),
    ("user", "a:b", "the value contains a space or a colon"),
]


def test_option_table_lists_every_option_once() -> None:
    assert [option.name for option in OPTIONS] == NAMES.split()


def test_every_settings_field_has_a_configuration_option() -> None:
    fields = {option.field or option.name for option in OPTIONS}
    assert fields | {"local", "quorum_follows", "host_aliases", "removed"} == {
        field.name for field in dataclasses.fields(Settings)
    }


@pytest.mark.parametrize("option", OPTIONS, ids=lambda option: option.name)
def test_every_option_has_a_one_sentence_help_text(option: Option) -> None:
    assert re.fullmatch(r"[A-Z][^\n]{10,60}\.", option.help)


@pytest.mark.parametrize("option", OPTIONS, ids=lambda option: option.name)
def test_every_hint_shows_a_valid_example_value(option: Option) -> None:
    assert option.hint == (
        f"Use {option.kind.allowed}, for example: {option.name} = {option.kind.example}"
    )
    option.kind.read(option.kind.example.replace("%(here)s", "/etc"))


@pytest.mark.parametrize(("name", "text", "value"), GOOD)
def test_a_valid_value_is_parsed(name: str, text: str, value: object) -> None:
    assert BY_NAME[name].kind.read(text) == value


@pytest.mark.parametrize(("name", "text", "problem"), BAD)
def test_an_invalid_value_is_rejected_with_the_reason(name: str, text: str, problem: str) -> None:
    with pytest.raises(ValueError, match=f"^{re.escape(problem)}$"):
        BY_NAME[name].kind.read(text)


@pytest.mark.slow
@given(st.sampled_from(OPTIONS), st.text())
def test_any_text_is_parsed_or_rejected_with_a_reason(option: Option, text: str) -> None:
    reason = ""
    try:
        option.kind.read(text)
    except ValueError as error:
        reason = str(error) or "no reason"
    assert reason != "no reason"
