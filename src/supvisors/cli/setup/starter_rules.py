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
  Supvisors rules. Most applications (Supervisor groups) do not need this file.

  To put one under failover, so that the cluster runs exactly one copy of it:

    1. On each host that may run it, add 'failover = together' to its [group:NAME] section, or
       to [program:NAME] if it has no group. The value 'spread' distributes its programs instead.
    2. Run 'supvisors cluster update'.

  Programs without rules remain under the control of their own supervisord.

  If you need patterns or models, write an <application> element below instead, and run
  'supvisors rules apply'. Always do that on the same host: the command updates the rules that all
  hosts use, but not their copies of this file.

  'supvisors check' lists the programs whose rules prevent a failover, and
  'supvisors what-if loss HOST' shows what the loss of a host would do.
-->
<root>

"""
_END: Final = "</root>"


def starter_rules(groups: Sequence[str]) -> bytes:
    """Return a rules file with a disabled failover rule for each group."""
    rules = map(_disabled_rule, groups or ["myapp"])
    return f"{_HEAD}{''.join(rules)}{_END}\n".encode()


def _disabled_rule(group: str) -> str:
    rule = f"<application name={_quoted(group)}><failover>together</failover></application>"
    return f"  <!--\n  {rule}\n  -->\n\n"


def _quoted(name: str) -> str:
    """Quote a name as an XML attribute value, avoiding `--`, which XML comments cannot contain."""
    return quoteattr(name).replace("--", "-&#45;")
