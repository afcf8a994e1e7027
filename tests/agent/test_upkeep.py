"""What is to be restarted, and what an older plugin cannot do."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from supvisors import __version__
from supvisors.agent.tap_frames import DoneFrame, HelloFrame
from supvisors.agent.upkeep import HostUpkeep, versions

OLDER = HelloFrame(3, "boot", 1, "alpha", "", {}, {})
NOW = __version__


@pytest.mark.parametrize(
    ("package", "plugin", "supervisor_package", "restart"),
    [
        (NOW, NOW, "4.3.0", ""),
        ("", NOW, "", ""),
        ("9.0", NOW, "4.3.0", "supervisord"),
        ("0.0.1", "0.0.1", "4.3.0", "agent"),
        (NOW, "0.0.1", "4.3.0", "supervisord"),
        (NOW, "", "4.3.0", "supervisord"),
        (NOW, NOW, "4.4.0", "supervisord"),
    ],
)
def test_what_is_to_be_restarted(
    package: str, plugin: str, supervisor_package: str, restart: str
) -> None:
    hello = replace(OLDER, plugin=plugin, supervisor="4.3.0")
    assert versions(hello, package, supervisor_package)["restart"] == restart


@pytest.mark.parametrize("verb", ["reread", "update", "progress", "check"])
def test_an_older_plugin_is_named(verb: str) -> None:
    async def older(verb: str, **_arguments: object) -> DoneFrame:
        return DoneFrame(1, "UNKNOWN_METHOD", f"UNKNOWN_METHOD: {verb}")

    done = asyncio.run(HostUpkeep(OLDER).perform(verb, "", older))
    assert done.fault == "FAILED"
    assert "older version of the plugin. Hint: restart supervisord" in done.text
