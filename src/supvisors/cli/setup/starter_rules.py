"""The text of the rules file that `supvisors init` writes.

The user's own programs appear only in comments, because some may be meant to run on every host.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final
from xml.sax.saxutils import quoteattr

_HEAD: Final = """\
<?xml version="1.0" encoding="UTF-8"?>
<!--
  Supvisors rules. Edit them on one host only: 'supvisors rules apply' updates the rules that all
  hosts use, but not their copies of this file.

  Supvisors starts, stops and moves only the applications (Supervisor groups) that are named here.
  All other programs remain under the control of their own supervisord.

  To put a program under failover, so that the cluster runs exactly one copy of it:

    1. Define it in Supervisor's configuration on each host that may run it.
    2. Add an <application> element below, or remove the comment markers around one.
       The value 'together' keeps its programs on one host, and 'spread' distributes them.
    3. Run 'supvisors rules apply'. If copies already run on several hosts, it prints the
       command that keeps one.

  'supvisors check' lists the programs whose rules prevent a failover, and
  'supvisors what-if loss HOST' shows what the loss of a host would do.
-->
<root>

"""
EXAMPLE_RULES: Final = """\
  <!-- The example application. Both programs run on one host, and the database starts first. -->
  <application name="example">
    <failover>together</failover>
    <program name="example_web">
      <start_sequence>2</start_sequence>
    </program>
  </application>

"""
_END: Final = "</root>"


def starter_rules(groups: Sequence[str]) -> bytes:
    """Return a rules file with a disabled failover rule for each group."""
    rules = map(_disabled_rule, groups or ["myapp"])
    return f"{_HEAD}{''.join(rules)}{_END}\n".encode()


def with_example(rules: bytes) -> bytes:
    """Return a rules file with the example application added at its end."""
    before, end, after = rules.rpartition(_END.encode())
    return before + EXAMPLE_RULES.encode() + end + after


def _disabled_rule(group: str) -> str:
    rule = f"<application name={_quoted(group)}><failover>together</failover></application>"
    return f"  <!--\n  {rule}\n  -->\n\n"


def _quoted(name: str) -> str:
    """Quote a name as an XML attribute value, avoiding `--`, which XML comments cannot contain."""
    return quoteattr(name).replace("--", "-&#45;")
