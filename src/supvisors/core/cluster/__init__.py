"""Cluster membership, master election, failure detection and the desired state."""
