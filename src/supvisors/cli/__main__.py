"""`python -m supvisors.cli` is the command `supvisors`."""

from supvisors.cli import main

main()
