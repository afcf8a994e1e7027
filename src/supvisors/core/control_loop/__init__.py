"""Builds the input of `reconcile()` from the cluster's state, and calls it after each change."""
