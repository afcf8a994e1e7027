"""Reads `[supvisors]` and the rule options while Supervisor parses its configuration."""
