"""The news of processes: from the local tap, and from the streams of peers.

Must not touch: what is done because of a change.
Tests: tests/core/ingest/.
"""
