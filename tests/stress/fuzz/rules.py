"""Fuzzes the parser of rules files.

The result must be rules, or single-line errors that each name the file.
"""

from __future__ import annotations

import random
from contextlib import suppress
from pathlib import Path
from typing import Final

from supvisors.config import ConfigError
from supvisors.rules import ClusterRules, parse_files, parse_rules
from supvisors.rules.migrate import migrate_rules
from tests.stress.fuzz.target import FuzzTarget, mutate
from tests.support.rules.harness import ADDRESSES, FILE, check
from tests.support.tree import ROOT

EXAMPLE: Final = ROOT / "examples" / "rules.xml"
WORDS: Final = (
    b"<root>|</root>|<application name='shop'>|</application>|<program name='web'>|</program>|"
    b"<model name='m'>|</model>|<reference>m</reference>|<alias name='a'>alpha</alias>|<|>|/>|&|"
    b"&#0;|&#55296;|&amp;|<!--|-->|<![CDATA[|]]>|<?x|?>|<!DOCTYPE root>|xmlns:x='y'|\0|\xff|*|#|-1|"
    b"<programs>|</programs>|<pattern name='w'>|</pattern>|<identifiers>x, alpha:1</identifiers>|@|"
    b"<distributed>0</distributed>|<requires>:web, shop</requires>|<readiness tcp='1'/>|<after/>|"
    b"%(host)s|%(process_num)02d|%|[::1]|:|(|)|not |any(|'|\\|GB|<instances>each</instances>|"
    b"<starting_strategy>LOCAL</starting_strategy>|_NODE|SHUTDOWN|RESTART|https| |<reference/>|"
    b"99999999999999999999|" + b"<program>" * 500
).split(b"|")
#: The syntax that the example does not use, in the current and in the classic spelling.
OTHER_SEEDS: Final = (
    rb"""<root><alias name="a">beta, b</alias><alias name="b">@gpu</alias>
<model name="m"><liveness watchdog="9"/><memory_limit>2GB</memory_limit></model>
<application pattern="^shop_\d+$"><distribution>SINGLE_NODE</distribution>
<starting_strategy>LESS_LOADED_NODE</starting_strategy>
<running_failure_strategy>SHUTDOWN</running_failure_strategy>
<addresses>#, a</addresses><requires>store</requires>
<operational_status>'db' and not (any('w.*') or all("x"))</operational_status>
<program name="db"><readiness tcp="%(host)s:54%(process_num)02d" within="9"/>
<reference>m</reference></program>
<program pattern="w"><readiness log="up"/><requires>:db, store:x</requires>
<liveness http="http://[::1]:80/a%20b" period="2" timeout="1" failures="2"/></program>
</application><application name="store"><program name="x"><readiness notify="true"/>
<liveness exec="ping"/></program></application></root>""",
    b"""<root><alias name="a">beta, console</alias><model name="m"><required>1</required></model>
<application name="old"><distributed>false</distributed><identifiers>a</identifiers>
<start_sequence>1</start_sequence><programs><!-- c --><program name="db">
<identifiers>@, a</identifiers><reference>m</reference></program></programs>
<pattern name="w"><start_sequence>2</start_sequence><reference>m 2</reference></pattern>
</application><alias name="a b">a</alias><model name="m 2"><identifiers>a b</identifiers>
<reference>none</reference></model></root>""",
)


class Rules(FuzzTarget):
    """Parses and migrates one mutated rules file per step, alone and with a second file."""

    def __init__(self, rng: random.Random, directory: Path) -> None:
        super().__init__(rng, directory)
        whole = EXAMPLE.read_bytes()
        parts = [b"<application" + part for part in whole.split(b"<application")[1:]]
        self._seeds = [whole, *(b"<root>" + part.partition(b"</root>")[0] for part in parts)]
        self._seeds += OTHER_SEEDS * 2

    def try_input(self) -> str:
        data = self.rng.choice(self._seeds)
        data += b"" if data.rstrip().endswith(b"</root>") else b"</root>"
        self.last_input = data = mutate(data, self._seeds, self.rng, WORDS)
        rules = check(data)
        with suppress(ConfigError):
            migrate_rules(data, FILE, None, is_lowest_first=True)
        if rules is None:
            with suppress(ConfigError):
                parse_files({FILE: data}, ADDRESSES, more_errors=_look_up_programs)
            return "mistakes"
        _check_stored_form(rules)
        second = b"<root><alias name='a'>gamma</alias><model name='m'/></root>"
        with suppress(ConfigError):
            rules = parse_files({FILE: data, "second.xml": second}, ADDRESSES)[0]
        _check_stored_form(rules)
        return "rules"


def _look_up_programs(valid_part: ClusterRules) -> tuple[()]:
    """Use the valid part of invalid rules, as `supvisors check` does to find further errors."""
    for group in ("shop", "shop_1", "store", "old"):
        for name in ("db", "web", "x"):
            valid_part.process(group, name)
    return ()


def _check_stored_form(rules: ClusterRules) -> None:
    """Check that a host which receives the rules, and knows no host names, gets the same digest."""
    assert parse_rules(rules.text, FILE, None)[0].digest == rules.digest
