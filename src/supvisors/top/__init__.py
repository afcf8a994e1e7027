"""`supvisors top`: the whole site on the screen of a terminal.

Must not touch: the agent's insides; the HTTP door.
Invariants: old news is never shown as fresh; no update changes selection, filter or scroll.
Tests: tests/top/. For users: docs/top.md.
"""
