"""The state that an agent keeps over restarts, in `state_dir`.

Must not touch: what a register means. The journal and the keys have packages of their own.
Tests: tests/state/.
"""
