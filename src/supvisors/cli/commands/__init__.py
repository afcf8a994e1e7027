"""The commands of `supvisors`, one module for each subject.

Must not touch: how an agent is reached (`cli/remote/`).
Tests: tests/cli/.
"""
