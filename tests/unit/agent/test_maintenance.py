"""Which component needs a restart after an upgrade."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from supvisors import __version__
from supvisors.agent.supervisord.maintenance import versions
from supvisors.agent.supervisord.tap_frames import HelloFrame

HELLO = HelloFrame(3, "boot", 1, "alpha", "", {}, {})
NOW = __version__


@pytest.mark.parametrize(
    ("package", "plugin", "supervisor_package", "restart"),
    [
        (NOW, NOW, "4.3.0", ""),
        ("", NOW, "", ""),
        ("9.0", NOW, "4.3.0", "supervisord"),
        ("0.0.1", "0.0.1", "4.3.0", "agent"),
        (NOW, "0.0.1", "4.3.0", "supervisord"),
        (NOW, NOW, "4.4.0", "supervisord"),
    ],
)
def test_version_check_names_the_component_that_needs_a_restart(
    package: str, plugin: str, supervisor_package: str, restart: str
) -> None:
    hello = replace(HELLO, plugin=plugin, supervisor="4.3.0")
    assert versions(hello, package, supervisor_package)["restart"] == restart
