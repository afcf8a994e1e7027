"""Reports the errors of a start, stop or restart in terms of command-line options.

The errors of the API name parameters. Each of these has an option with the same name.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from supvisors.api.table import exclusive_pair
from supvisors.client.errors import CommandError


@contextmanager
def naming_options(**values: object) -> Iterator[None]:
    """Reject options that cannot be combined, and name the given ones if the agent rejects them.

    Args:
        values: the value of each option, which is false or empty if the option was not given.
    """
    given = [name for name, value in values.items() if value]
    if pair := exclusive_pair(**dict.fromkeys(given, True)):
        text = f"--{pair[0]} cannot be combined with --{pair[1]}"
        raise CommandError(text, fault="INCORRECT_PARAMETERS")
    try:
        yield
    except CommandError as error:
        if error.fault == "ALREADY_STARTED" and "args" in given:
            raise CommandError(f"cannot use --args: {error}", fault=error.fault) from error
        if error.fault == "INCORRECT_PARAMETERS" and given:
            options = " with ".join(f"--{name}" for name in given)
            raise CommandError(f"cannot use {options}: {error}", fault=error.fault) from error
        raise
