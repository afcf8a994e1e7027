"""Serves this host's clients: runs their commands, and publishes events and alarms to them."""
