"""The text of the rules file that `supvisors init` writes.

The user's own programs appear only in comments. If the rules named a program that supervisord
starts on every host, its copies would be in conflict as soon as a second host joined.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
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

    1. Give each host that may run it the same [program:NAME] section, with autostart = false.
       Otherwise every supervisord starts its own copy, and Supvisors reports a conflict.
    2. Run 'supvisors cluster update'. It stops the programs whose sections you changed.
    3. Add an <application> element below, or remove the comment markers around one.
    4. Run 'supvisors rules apply' and confirm the changes.
       If 'supvisors status' still shows the program as STOPPED, run 'supvisors start NAME'.

  'supvisors check' lists the programs whose rules prevent a failover, and
  'supvisors what-if loss HOST' shows what the loss of a host would do.
-->
<root>

  <!-- A program that refers to this model starts automatically on one host. If that host is
       lost or shut down, or the program keeps failing there, Supvisors starts it on another
       host. The attempts continue until the program works or you stop it. -->
  <model name="failover">
    <start_sequence>1</start_sequence>
    <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
  </model>

"""
EXAMPLE_RULES: Final = """\
  <!-- The example application. If either program fails or its host is lost, both start again,
       the database first. -->
  <application name="example">
    <start_sequence>1</start_sequence>
    <running_failure_strategy>RESTART_APPLICATION</running_failure_strategy>
    <program name="example_db">
      <start_sequence>1</start_sequence>
      <required>true</required>
    </program>
    <program name="example_web">
      <start_sequence>2</start_sequence>
    </program>
  </application>

"""
_END: Final = "</root>"


def starter_rules(groups: Mapping[str, Sequence[str]]) -> bytes:
    """Return a rules file with a disabled failover rule for each group and its processes."""
    rules = [_disabled_rule(*each) for each in (groups or {"myapp": ["myapp"]}).items()]
    return f"{_HEAD}{''.join(rules)}{_END}\n".encode()


def with_example(rules: bytes) -> bytes:
    """Return a rules file with the example application added at its end."""
    before, end, after = rules.rpartition(_END.encode())
    return before + EXAMPLE_RULES.encode() + end + after


def _disabled_rule(group: str, processes: Sequence[str]) -> str:
    lines = [f"<application name={_quoted(group)}>", "  <start_sequence>1</start_sequence>"]
    lines += [
        f"  <program name={_quoted(name)}><reference>failover</reference></program>"
        for name in processes
    ]
    return "".join(f"  {line}\n" for line in ("<!--", *lines, "</application>", "-->")) + "\n"


def _quoted(name: str) -> str:
    """Quote a name as an XML attribute value, avoiding `--`, which XML comments cannot contain."""
    return quoteattr(name).replace("--", "-&#45;")
