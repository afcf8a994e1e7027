"""The machine under the agent: files, disks, descriptors, connections, the log.

Must not touch: what Supvisors is about.
Tests: tests/system/.
"""
