"""An index holds what a walk through all processes would find."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from supvisors.core.rulebook import NO_RULES
from supvisors.core.state.address_table import AddressTable
from supvisors.core.state.process_index import ProcessIndex
from supvisors.core.state.process_table import ProcessTable
from supvisors.model import ProcessInfo, ProcessRule, ProcessState
from tests.core.fixed_rules import FixedRules

RULES = FixedRules({"a:x": ProcessRule()})
INFOS = st.builds(
    ProcessInfo, st.sampled_from("ab"), st.sampled_from("xy"), st.sampled_from(ProcessState)
)
LISTS = st.lists(INFOS, unique_by=lambda info: info.namespec)


@given(st.lists(st.tuples(st.sampled_from(["alpha", "beta"]), LISTS | st.none() | st.booleans())))
def test_after_lists_losses_and_other_rules(
    steps: list[tuple[str, list[ProcessInfo] | bool | None]],
) -> None:
    addresses = AddressTable(["alpha", "beta"], "alpha")
    table = ProcessTable(addresses, RULES)
    index = ProcessIndex(table, lambda process: not process.present)
    for name, step in steps:
        if step is None:
            table.lose(addresses[name], 1)
        elif isinstance(step, bool):
            table.reread(RULES if step else NO_RULES)
        else:
            for process in table.replace(addresses[name], step):
                table.refresh(process)
        assert list(index) == [p for p in table if p.managed and not p.present]
