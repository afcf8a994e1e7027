"""Connects `reconcile()` to the cluster: builds its input, and carries out and shows its result."""
