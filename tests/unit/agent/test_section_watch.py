"""How a director submits the rule options of new groups."""

from __future__ import annotations

import asyncio

from supvisors.agent.serving.command_runner import Reply
from supvisors.agent.stored_rules.section_rules import SectionWatch, StoredSections
from supvisors.domain.sections import GroupSections, Section
from tests.support.agent.tapserver import async_test

LOADED = {
    f"app{n}": (Section(f"group:app{n}", "a.conf", n, {"failover": ("together", n)}),)
    for n in range(20)
}


async def stored_batches(invalid: str) -> list[set[str]]:
    """Return the batches of groups that a master accepts if one group may be invalid."""
    accepted = []

    def store(groups: GroupSections, reply: Reply) -> None:
        if invalid in groups:
            reply(fault="INCORRECT_PARAMETERS", text="invalid")
        else:
            accepted.append(set(groups))
            reply(result=True)

    SectionWatch(store, lambda _name: True).adopt(LOADED, StoredSections())
    for _ in range(2 * len(LOADED)):
        await asyncio.sleep(0)
    return accepted


@async_test
async def test_new_groups_are_stored_in_one_change_of_the_rules() -> None:
    assert await stored_batches("") == [set(LOADED)]


@async_test
async def test_invalid_group_keeps_no_other_from_being_stored() -> None:
    batches = await stored_batches("app7")
    assert set().union(*batches) == set(LOADED) - {"app7"}
    assert len(batches) <= 5
