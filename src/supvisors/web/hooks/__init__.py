"""Hooks: each happening of the site becomes one message to a URL or a command."""
