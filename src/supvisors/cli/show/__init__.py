"""How results read on a terminal.

Must not touch: where results come from.
Tests: tests/cli/.
"""
