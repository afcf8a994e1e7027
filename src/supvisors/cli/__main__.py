"""`python -m supvisors.cli` is the command `supvisors`.

Must not touch: anything else.
Tests: tests/cli/.
"""

from supvisors.cli import main

main()
