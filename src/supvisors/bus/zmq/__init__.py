"""The bus of real hosts: ZeroMQ between every two agents.

Must not touch: what is said; whether a peer lives.
Tests: tests/contract/.
"""
