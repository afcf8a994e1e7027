"""Definitions of the public commands: names, parameters, results, roles and routes."""
