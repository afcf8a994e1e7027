"""Removes the texts from `%(ENV_x)s` from a check, before it becomes part of the cluster's rules.

Every host and every backup has those rules. The master needs only the kind and the times of a
check, and each host runs the complete one from its own section.
"""

from __future__ import annotations

import re
import shlex
from typing import Final

from supvisors.domain.sections import HIDDEN_TEXT, check_arguments

#: The server of a valid URL, and the rest. The server is this host, and is no secret.
_URL: Final = re.compile(r"(?i)(https?://[^/?#]*)([!-~]*)")


def shared_check(expanded: str, written: str) -> str:
    """Return a check with `HIDDEN_TEXT` for each path, header or log text that uses a variable.

    Args:
        expanded: the value of `readiness` or `liveness`.
        written: the same, in which the environment variables are not expanded.
    """
    if expanded == written:
        return expanded
    try:
        arguments = check_arguments(expanded)
    except ValueError:
        return expanded  # the agent rejects an invalid check, and does not send it to other hosts
    return shlex.join(_shared_argument(argument, written) for argument in arguments)


def _shared_argument(argument: str, written: str) -> str:
    name, _, value = argument.partition("=")
    if value in written:
        return argument

    if name == "log":
        return f"log={HIDDEN_TEXT}"
    if name == "header" and ":" in value:
        return f"header={value.partition(':')[0]}:{HIDDEN_TEXT}"
    if name == "http" and (url := _URL.fullmatch(value)) and url[2] not in written:
        return f"http={url[1]}/{HIDDEN_TEXT}"

    # A port, a time or the name of a section.
    return argument
