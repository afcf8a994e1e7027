"""Tracks the processes and files of one supervisord, for both its plugin and its agent."""
