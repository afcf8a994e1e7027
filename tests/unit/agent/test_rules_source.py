"""Tests what stored rules may allow on a host, and the warnings of their preview."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest

from supvisors.agent.handlers import CommandRejectedError
from supvisors.agent.handlers.rules_apply import adopt_rules, apply_rules, check_sections
from supvisors.agent.stored_rules.rules_source import RulesSource
from supvisors.core.protocol.records import NO_STORED_RULES
from supvisors.core.view import Intent
from supvisors.domain.rules import ExtraArgs
from supvisors.domain.sections import Section
from supvisors.rules import parse_rules
from tests.support.agent.contexts import VIEW, context_for
from tests.support.settings import parse

TWO_MACHINES = {"address_list": "<rack1>192.0.2.1, <rack2>192.0.2.2"}


def rules_text(elements: str) -> bytes:
    return (
        '<root><application name="web"><start_sequence>1</start_sequence><program name="web_2">'
        f"<start_sequence>1</start_sequence>{elements}</program></application></root>"
    ).encode()


def source_with_file(elements: str, **options: str) -> RulesSource:
    settings = parse({**TWO_MACHINES, **options}, identifier="rack1")[0]
    file_rules = parse_rules(rules_text(elements), "local.xml", None)[0]
    return RulesSource(lambda: settings, file_rules, NO_STORED_RULES)


@pytest.mark.parametrize(
    ("in_file", "options", "expected"),
    [
        ("", {}, ExtraArgs.LOCAL),
        ("<extra_args>none</extra_args>", {}, ExtraArgs.LOCAL),
        ("<extra_args>all</extra_args>", {}, ExtraArgs.ALL),
        ("", {"directors": "rack2"}, ExtraArgs.ALL),
    ],
)
def test_stored_rules_allow_remote_arguments_only_if_the_file_does_or_directors_are_set(
    in_file: str, options: dict[str, str], expected: ExtraArgs
) -> None:
    source = source_with_file(in_file, **options)
    record = source.check(rules_text("<extra_args>all</extra_args>"), "new.xml", {}).record
    rules = source.rules_for_core(record)
    assert rules is not None
    assert rules.process("web", "web_2").extra_args is expected


def test_the_preview_warns_that_a_program_with_stopped_replicas_starts_as_one_instance() -> None:
    each = "<instances>each</instances>"
    stop = Intent("process", "web:web_2", "stopped", 1, "alpha", address="alpha")
    context = context_for(
        VIEW, parse_rules(rules_text(each), "local.xml", None)[0], intents=(stop,)
    )
    context = replace(context, rules_checker=source_with_file(each))
    text = rules_text("<instances>one</instances>").decode()
    body: Any = apply_rules(context, text, "new.xml", True)
    assert "these programs will now start automatically: web:web_2" in body["warnings"]


def test_the_preview_warns_about_a_program_rule_that_matches_no_process() -> None:
    context = replace(context_for(VIEW), rules_checker=source_with_file(""))
    text = '<root><application name="web"><program name="web"/></application></root>'
    body: Any = apply_rules(context, text, "new.xml", True)
    (warning,) = (each for each in body["warnings"] if "on any host" in each)
    assert 'use pattern="^web" instead of name' in warning


@pytest.mark.parametrize(
    ("is_current", "fault"), [(False, "FAILED"), (True, "INCORRECT_PARAMETERS")]
)
def test_different_rules_are_no_configuration_error_while_a_host_joins(
    is_current: bool, fault: str
) -> None:
    view = replace(VIEW, rules=(("rack1", "a"), ("rack2", "b")), is_current=is_current)
    view = replace(view, local="rack1")
    context = replace(context_for(view), rules_checker=source_with_file(""))
    section = Section("group:shop", "shop.conf", 1, {"failover": ("together", 2)})
    with pytest.raises(CommandRejectedError) as raised:
        check_sections(context, {"rack1": json.dumps({"shop": (section,)})})
    assert raised.value.fault == fault

    # A follower may already use the first stored rules, so an adoption is left to the master.
    assert adopt_rules(context, {"shop": (section,)}) is not None


def test_a_reversal_restores_the_rule_options_and_keeps_xml_rules_applied_meanwhile() -> None:
    def deploy(loading: str) -> Any:
        options = {"failover": ("together", 2), "loading": (loading, 3)}
        files = {"rack1": {"db": (Section("program:db", "db.conf", 1, options, "db"),)}}
        checked = source.check_sections(files, {}, set(), is_adoption=False)
        assert checked is not None
        source.set_stored(replace(checked.record, timestamp=source.stored.timestamp + 1))
        return checked

    source = source_with_file("")
    deploy("10")
    replaced = deploy("20")
    replacing = deploy("30")
    applied = source.check(rules_text("<loading>5</loading>"), "new.xml", {}).record

    restored = source.restore(applied, [replacing.previous_sections, replaced.previous_sections])

    assert restored is not None
    rules = source.parse(restored)
    assert rules is not None
    assert rules.digest == restored.digest
    assert rules.process("db", "db").expected_loading == 10
    assert rules.process("web", "web_2").expected_loading == 5


def test_only_a_deployment_changes_an_application_from_xml_to_options() -> None:
    source = source_with_file("")
    files = {"rack1": {"web": (Section("group:web", "web.conf", 1, {"failover": ("spread", 2)}),)}}
    with pytest.raises(CommandRejectedError, match="cluster update"):
        source.check_sections(files, {}, set(), is_adoption=True)

    checked = source.check_sections(files, {}, set(), is_adoption=False)
    assert checked is not None
    assert checked.rules.application("web").failover

    reverted = source.restore(checked.record, [checked.previous_sections])
    assert reverted is not None
    assert reverted.digest == checked.previous_digest
