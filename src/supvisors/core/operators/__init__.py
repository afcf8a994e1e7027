"""Handles operators' requests, by executing them on this agent or forwarding them to the master."""
