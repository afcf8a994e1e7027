"""Membership, election and failure detection; the desired state."""
