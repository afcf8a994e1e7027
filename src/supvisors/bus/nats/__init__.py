"""The engine for large sites: every agent has one connection, to one of some NATS servers.

Holds: `transport.py`, the bus on core NATS; `connection.py`, its one connection; `client.py`, the
library made safe; `jetstream.py`, the lease and the durable events; `subjects.py` and
`server_conf.py`, names and permissions.
Must not touch: ZeroMQ; liveness and meaning.
Tests: tests/contract/test_contract.py, tests/contract/test_hub.py.

This file, `subjects.py`, `server_conf.py` and `nkey.py` load without the extra `nats`.
"""
