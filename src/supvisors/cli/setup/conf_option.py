"""The `-c` option, which selects a command's supervisord, and the values of `--web`."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

import typer


class Web(StrEnum):
    """Where the web UI is served."""

    LOOPBACK = "loopback"
    NETWORK = "network"
    OFF = "off"


ConfOption = Annotated[
    str | None,
    typer.Option("-c", "--conf", metavar="CONF", help="Path of supervisord.conf."),
]
