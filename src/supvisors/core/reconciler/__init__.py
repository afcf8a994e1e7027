"""The pure function that decides every start and stop; see docs/internals/reconciler.md.

Read `model.py` for its input and result, and then `reconcile.py`, which calls the other modules.
"""
