"""Keeps the cluster's stored rules in step with the rules files and with Supervisor's files."""
