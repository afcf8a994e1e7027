"""The `-c` option, which selects the supervisord that a command works with."""

from __future__ import annotations

from typing import Annotated

import typer

ConfOption = Annotated[
    str | None,
    typer.Option("-c", "--conf", metavar="CONF", help="Path of supervisord.conf."),
]
