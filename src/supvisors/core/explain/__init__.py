"""Describes the state and the decisions of the core to operators, without changing them."""
