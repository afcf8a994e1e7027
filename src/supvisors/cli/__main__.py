"""Lets `python -m supvisors.cli` run the `supvisors` command."""

from supvisors.cli import main

main()
