"""The `supvisors` command-line tool.

Every error is reported as one line on standard error, with a hint on how to fix it.
"""

from __future__ import annotations

import gc

#: Number of new objects that starts a garbage collection. Imports create nearly this many.
_GC_THRESHOLD = 100_000


def main() -> None:
    """Run the command given on the command line, and exit with its status."""
    # Imports create no garbage, but with the default threshold they cause dozens of collections.
    # The threshold is not set on import, because the client library loads this package into other
    # programs.
    gc.set_threshold(_GC_THRESHOLD)
    from supvisors.cli.application import run

    run()
