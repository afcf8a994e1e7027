"""Carries out the decisions of `reconcile()`. Read `orchestrator.py` first."""
