"""`supvisors version`."""

from __future__ import annotations

import json

from supvisors import __version__
from supvisors.cli.command_table import top_level
from supvisors.cli.remote.names import json_option


@top_level("Set up", 60)
@json_option
def version(as_json: bool = False) -> None:
    """Show the installed version of Supvisors.

    To see the versions that are running on all hosts, use 'supvisors cluster versions'.
    """
    print(json.dumps({"version": __version__}) if as_json else f"supvisors {__version__}")
