"""The commands as callers see them: names, parameters, results, roles and routes.

Must not touch: what a command does (`supvisors.commands`); the door and clients load no core.
Tests: tests/api/.
"""
