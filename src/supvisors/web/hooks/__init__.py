"""Hooks, which send notifications about the cluster to a URL or a command."""
