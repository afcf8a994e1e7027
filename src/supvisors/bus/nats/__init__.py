"""The engine for large clusters, in which every agent connects to one of several NATS servers.

`transport.py` is the bus on core NATS. `connection.py` keeps the agent connected, with the help of
`server_pool.py` and `member_connection.py`. `client.py` is a single connection, and `overrides.py`
has the workarounds for nats-py. `jetstream.py` stores the lease and the events. `subjects.py` and
`server_conf.py` define names and permissions.

This file, `subjects.py`, `server_conf.py` and `nkey.py` load without the extra `nats`.
"""
