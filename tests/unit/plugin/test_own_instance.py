"""How supervisord describes itself to each new agent."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from supervisor.options import ServerOptions

from supvisors.plugin.config.expanded_options import ExpandedOptions
from supvisors.plugin.config.own_instance import own_instance


def load(conf: Path) -> Any:
    options = ServerOptions()
    options.realize(["-c", str(conf)])
    options.supvisors = ExpandedOptions()
    return options


def test_links_are_followed_only_at_a_start_or_reload(tmp_path: Path) -> None:
    """Otherwise a file system that hangs would block supervisord when its agent restarts."""
    link = tmp_path / "supervisord.conf"
    first = tmp_path / "first.conf"
    first.write_text("[supervisord]\n")
    link.symlink_to(first)
    options = load(link)
    at_start = own_instance(options)

    first.replace(link)
    assert own_instance(options) == at_start
    assert own_instance(load(link)) != at_start
