"""Hooks: each happening of the site becomes one message to a URL or a command.

Must not touch: the HTTP server.
Tests: tests/web/.
"""
