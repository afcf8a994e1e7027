"""Identifies the user of a command. It is apart from `server.py`, which every command imports."""

from __future__ import annotations

import os
import pwd

from supvisors.api.roles import CALLER_NAME


def user_name() -> str:
    """Return the name of the user who runs this command, for the log of operator actions."""
    try:
        name = os.environ.get("SUDO_USER") or pwd.getpwuid(os.getuid()).pw_name
    except KeyError:
        name = ""
    return name if CALLER_NAME.fullmatch(name) else f"uid-{os.getuid()}"
