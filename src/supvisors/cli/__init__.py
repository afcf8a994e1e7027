"""The command `supvisors`: words in, text out.

Invariants: whatever goes wrong is told in one line on standard error, with the cure.
"""

from __future__ import annotations

import gc

#: Number of new objects that starts a garbage collection. Imports create nearly this many.
_COLLECT_AFTER = 100_000


def main() -> None:
    """Run the command that the arguments name, and exit with its status."""
    # Imports create no garbage, but with the default threshold Typer's import causes about 30
    # collections, which take 10 ms. The threshold is not set on import, because the client
    # library loads this package into other programs.
    gc.set_threshold(_COLLECT_AFTER)
    from supvisors.cli.application import run

    run()
