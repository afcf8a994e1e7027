"""`failover` changes defaults only, and makes supervisord ignore `autostart`."""

from __future__ import annotations

from pathlib import Path

import pytest

from supvisors.domain.rules import Distribution, RunningFailureStrategy, StartingStrategy
from supvisors.domain.runs import ProgramKind
from supvisors.plugin.config.failover_rules import read_group_rules
from supvisors.rules import lint_rules
from supvisors.rules.changes import changes
from supvisors.rules.summary import describe_moves
from supvisors.supervision.runs.tracker import RunTracker
from tests.support.rules.harness import book, errors_of, in_application, warnings

TOGETHER = "<failover>together</failover>"
SPREAD = "<failover>spread</failover>"


@pytest.mark.parametrize("element", [TOGETHER, SPREAD])
def test_failover_makes_listed_and_unlisted_programs_optional_services(element: str) -> None:
    rules = book(in_application(f'{element}<program name="web"/>'))
    application = rules.application("shop")
    assert application.start_sequence == 1
    assert application.is_colocated == (element == TOGETHER)
    assert (application.starting_strategy is StartingStrategy.LESS_LOADED) == (element == SPREAD)
    rule = rules.process("shop", "web")
    assert rule == rules.process("shop", "unlisted")
    assert (rule.start_sequence, rule.required, rule.keeps_running) == (1, False, True)
    assert rule.running_failure_strategy is RunningFailureStrategy.RESTART_PROCESS
    assert not lint_rules(book(in_application(element)), {"shop": ["web"]}, {}, None)


@pytest.mark.parametrize("element", [TOGETHER, SPREAD])
def test_explicit_elements_override_failover_at_every_level(element: str) -> None:
    text = f"""<root><model name="optional"><required>false</required></model>
      <application pattern="^sh">{element}<start_sequence>0</start_sequence>
        <starting_strategy>CONFIG</starting_strategy><addresses>alpha, beta</addresses>
        <running_failure_strategy>CONTINUE</running_failure_strategy>
        <program pattern="web"><reference>optional</reference><addresses>beta</addresses></program>
        <program name="job"><wait_exit>true</wait_exit></program>
        <program name="tool"><start_sequence>0</start_sequence></program>
      </application></root>"""
    assert not warnings(text)
    rules = book(text)
    assert rules.application("shop").start_sequence == 0
    assert rules.application("shop").starting_strategy is StartingStrategy.CONFIG
    web, job, tool, other = (rules.process("shop", n) for n in ("web_1", "job", "tool", "other"))
    assert (web.required, web.addresses) == (False, ("beta",))
    assert (job.required, job.keeps_running) == (True, False)
    assert (tool.required, tool.keeps_running) == (False, False)
    assert (other.is_restarted, other.addresses) == (False, ("alpha", "beta"))


def test_failover_requires_only_the_programs_that_others_depend_on() -> None:
    rules = book(f"""<root><application name="shop">{TOGETHER}
        <program name="ready"><readiness tcp="80"/></program>
        <program name="alive"><liveness tcp="80"/></program>
        <program name="job"><wait_exit>true</wait_exit></program>
        <program name="early"><start_sequence>1</start_sequence></program>
        <program name="last"><start_sequence>2</start_sequence><requires>:db</requires></program>
        <program name="limited"><memory_limit>1GB</memory_limit></program>
        <program name="waived"><required>false</required><liveness tcp="80"/></program>
      </application>
      <application name="mail">{SPREAD}<requires>shop:queue</requires></application></root>""")
    for name in ("ready", "alive", "job", "early", "db", "queue"):
        assert rules.process("shop", name).required, name
    for name in ("last", "limited", "waived", "unlisted"):
        assert not rules.process("shop", name).required, name
    assert rules.process("shop", "unlisted").for_kind(ProgramKind.FLOATING_ADDRESS).required
    assert not rules.process("shop", "waived").for_kind(ProgramKind.FLOATING_ADDRESS).required


def test_summary_names_what_moves_an_application_and_recommends_a_missing_check() -> None:
    kinds = dict.fromkeys(("shop:web", "shop:worker", "shop:flower", "a:b"), ProgramKind.SERVER)
    checked = book(in_application(f'{TOGETHER}<program name="web"><liveness tcp="80"/></program>'))
    assert describe_moves(checked, kinds) == [
        "shop moves if its host fails or if web fails its liveness check, unless a program's "
        "failure would stop one that works without it (see move_after). "
        "flower and worker are restarted in place."
    ]
    kinds["shop:ip"] = ProgramKind.FLOATING_ADDRESS
    (unchecked,) = describe_moves(book(in_application(TOGETHER)), kinds)
    assert "if ip keeps failing" in unchecked
    assert "liveness check" in unchecked
    kinds["shop:web"] = kinds["shop:warmup"] = ProgramKind.ONE_SHOT
    (text,) = describe_moves(checked, kinds)
    assert "exit of warmup counts as a completion. With autorestart = false, a failure" in text
    assert "flower and worker are restarted in place" in text


def test_summary_promises_no_move_for_a_readiness_check() -> None:
    ready = book(in_application(f'{TOGETHER}<program name="web"><readiness tcp="80"/></program>'))
    (text,) = describe_moves(ready, {"shop:web": ProgramKind.SERVER})
    assert text.startswith("shop moves if its host fails or if web keeps failing. Hint: ")


def test_summary_promises_no_move_for_a_failing_program_with_never() -> None:
    rules = book(in_application(f"{TOGETHER}<move_after>never</move_after>"))
    assert describe_moves(rules, {"shop:web": ProgramKind.SERVER}) == [
        "shop moves if its host fails or is drained, but never for a failing program."
    ]


def test_explicit_distribution_overrides_together() -> None:
    rules = book(in_application(f"{TOGETHER}<distribution>SINGLE_NODE</distribution>"))
    assert rules.application("shop").distribution is Distribution.SINGLE_NODE


def test_unknown_failover_value_is_rejected_with_the_valid_ones() -> None:
    (error,) = errors_of(in_application("<failover>true</failover>"))
    assert "together or spread" in error


def test_copy_on_each_host_needs_spread() -> None:
    program = '<program name="log"><instances>each</instances></program>'
    (error,) = errors_of(in_application(TOGETHER + program))
    assert "spread" in error
    assert not book(in_application(SPREAD + program)).process("shop", "log").single


def test_preview_shows_failover_as_it_is_written() -> None:
    (line,) = changes(book(in_application("")), book(in_application(SPREAD)))
    assert "failover none -> spread" in line


def test_autostart_follows_the_most_specific_rule_in_the_file(tmp_path: Path) -> None:
    text = f"""\ufeff<?xml version="1.0" encoding="UTF-8"?><root>
      <application pattern="^s">{SPREAD}</application>
      <application pattern="^sto"/><application name="scan"/>
      <application name="stock">{TOGETHER}</application>
      <!-- <application name="mail">{TOGETHER}</application> --></root>"""
    (tmp_path / "rules.xml").write_text(text)
    found = read_group_rules({"rules_file": str(tmp_path / "rules.xml")})
    assert set(found) == set(book(text).group_rules)
    tracker = RunTracker("boot", lambda: 0)
    tracker.conditions.set_group_rules(found)
    groups = ("shop", "store", "scan", "stock", "mail", "supvisors_http")
    assert [each for each in groups if tracker.autostart(f"{each}:a")] == ["shop", "stock"]


def test_supervisord_does_not_expand_entities(tmp_path: Path) -> None:
    (tmp_path / "rules.xml").write_text('<!DOCTYPE root [<!ENTITY a "b">]><root>&a;</root>')
    with pytest.raises(ValueError, match="entities"):
        read_group_rules({"rules_file": str(tmp_path / "rules.xml")})
