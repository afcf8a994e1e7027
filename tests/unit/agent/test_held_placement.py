"""The rules that apply during an update keep the placement of the existing programs."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.agent.handlers.context import CheckedRules
from supvisors.agent.stored_rules.rules_source import RulesSource
from supvisors.core.protocol.records import NO_STORED_RULES, RulesRecord
from supvisors.domain.rules import ProcessRule
from supvisors.domain.runs import ProgramKind
from supvisors.domain.sections import Section
from supvisors.rules import ClusterRules
from tests.support.settings import parse

HOSTS = {"address_list": "<a>192.0.2.1, <b>192.0.2.2, <c>192.0.2.3"}
Options = dict[str, dict[str, str]]


class Update:
    """An update of the group shop, which has the program web. The key '' stands for the group."""

    def __init__(self, before: Options, after: Options) -> None:
        settings = parse(HOSTS, identifier="a")[0]
        self._source = RulesSource(lambda: settings, ClusterRules(), NO_STORED_RULES)
        self._source.set_stored(replace(self._check(before).record, timestamp=1))
        self._checked = self._check(after)

    def _check(self, written: Options) -> CheckedRules:
        written = {**written, "": {"failover": "spread", **written.get("", {})}}
        kinds = dict.fromkeys({"web", *written} - {""}, ProgramKind.SERVER)

        sections = []
        for name, values in sorted(written.items()):
            options = {option: (value, 2) for option, value in values.items()}
            header = f"program:{name}" if name else "group:shop"
            sections.append(Section(header, "shop.conf", 1, options, name, kinds=kinds))

        files = {"a": {"shop": tuple(sections)}}
        checked = self._source.check_sections(files, {"shop": ["web"]}, set(), is_adoption=False)
        assert checked is not None
        return checked

    def during(self, name: str = "web") -> ProcessRule:
        return self._rule(self._checked.interim or self._checked.record, name)

    def after_success(self) -> ProcessRule:
        assert self._checked.interim is not None
        final = self._source.restore(self._checked.interim, [self._checked.final_sections])
        assert final is not None
        assert final.digest == self._checked.record.digest
        return self._rule(final, "web")

    def _rule(self, record: RulesRecord, name: str) -> ProcessRule:
        rules = self._source.parse(record)
        assert rules is not None
        return rules.process("shop", name)


@pytest.mark.parametrize(
    ("before", "after", "field", "old", "new"),
    [
        ({}, {"web": {"instances": "each"}}, "single", True, False),
        ({"": {"addresses": "a"}}, {"": {"addresses": "b"}}, "addresses", ("a",), ("b",)),
        ({"web": {"addresses": "a"}}, {"": {"addresses": "b"}}, "addresses", ("a",), ("b",)),
        ({"web": {"loading": "5"}}, {"web": {"expected_loading": "9"}}, "expected_loading", 5, 9),
        ({"": {"self_fence": "20"}}, {}, "self_fence", 20, 0),
        ({"web": {"self_fence": "20"}}, {}, "self_fence", 20, 0),
        ({"web": {"self_fence": "20"}}, {"web": {"self_fence": "60"}}, "self_fence", 20, 60),
    ],
)
def test_a_new_placement_applies_only_after_the_success(
    before: Options, after: Options, field: str, old: object, new: object
) -> None:
    update = Update(before, after)
    assert getattr(update.during(), field) == old
    assert getattr(update.after_success(), field) == new


@pytest.mark.parametrize("section", ["", "web"])
def test_a_program_is_suspended_until_the_success_of_the_update_that_ends_that(
    section: str,
) -> None:
    update = Update({}, {section: {"self_fence": "0"}})
    assert update.during().suspends
    assert not update.after_success().suspends


def test_other_options_and_those_of_a_new_program_apply_at_once() -> None:
    web = {"instances": "each", "requires": ":cache"}
    update = Update({}, {"web": web, "cache": {"instances": "each", "addresses": "b"}})

    assert (update.during().single, update.during().requires) == (True, (":cache",))
    assert (update.during("cache").single, update.during("cache").addresses) == (False, ("b",))


@pytest.mark.parametrize("before", [{}, {"": {"self_fence": "60"}}])
def test_a_stronger_self_fence_applies_at_once(before: Options) -> None:
    assert Update(before, {"": {"self_fence": "20"}}).during().self_fence == 20
