"""Tests which floating address the plugin reports for a command."""

from __future__ import annotations

from pathlib import Path

import pytest
from supervisor.options import ServerOptions

from supvisors.plugin.config.program_kind import floating_ip_of


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("python3 -m supvisors.floating_ip 192.0.2.50/24 eth0", "192.0.2.50"),
        ("/usr/bin/supvisors-ip '2001:DB8:0::50'", "2001:db8::50"),
        ("supvisors-ip --help", ""),
        ("ping 192.0.2.50", ""),
    ],
)
def test_floating_address_is_reported_in_its_normal_form(
    tmp_path: Path, command: str, expected: str
) -> None:
    conf = tmp_path / "supervisord.conf"
    conf.write_text(f"[supervisord]\n[program:ip]\ncommand = {command}\n")
    (group,) = ServerOptions().read_config(str(conf)).process_group_configs
    assert floating_ip_of(group.process_configs[0]) == expected
