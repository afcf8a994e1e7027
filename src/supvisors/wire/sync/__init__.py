"""The synchroniser of clients: everything that happens, in order and without holes.

Must not touch: sockets, clocks, threads.
Tests: tests/wire/. Other languages are held to the same transcripts: wire/vectors/sync/.
"""
