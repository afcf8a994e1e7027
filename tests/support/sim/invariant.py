"""The error that ends a simulation when membership, epochs or events go wrong."""

from __future__ import annotations


class InvariantError(AssertionError):
    """An invariant does not hold.

    Attributes:
        rule: names the invariant. It is the same for all runs that violate it.
    """

    def __init__(self, rule: str, what: str) -> None:
        super().__init__(f"{rule}: {what}")
        self.rule = rule
