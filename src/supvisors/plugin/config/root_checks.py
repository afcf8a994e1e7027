"""Lists the check commands that would run as root without `allow_root`, for the agent."""

from __future__ import annotations

import os
from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING, Any

from supervisor.options import ProcessGroupConfig

from supvisors.plugin.config.config_hook import allows_root, check_command
from supvisors.plugin.config.rule_sections import check_commands_of

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor


def loaded_groups(supervisord: Supervisor) -> list[ProcessGroupConfig]:
    """Return the definitions in use, which a reread does not change."""
    return [group.config for group in supervisord.process_groups.values()]


def has_other_users(groups: Iterable[ProcessGroupConfig]) -> bool:
    """Return whether any program has a `user` other than root."""
    return any(config.uid for group in groups for config in group.process_configs)


def new_root_checks(supervisord: Supervisor, changed: Collection[str]) -> list[dict[str, Any]]:
    """Return those that an update would affect, with the fields of the agent's `RootCheck`."""
    groups = supervisord.options.process_group_configs
    is_mixed = has_other_users(groups)
    # The first program of another user affects the checks of all groups.
    if not is_mixed or has_other_users(loaded_groups(supervisord)):
        groups = [each for each in groups if each.name in changed]

    found: dict[tuple[str, str, str], dict[str, Any]] = {}
    for group in groups:
        for config in group.process_configs:
            if os.geteuid() if config.uid is None else config.uid:
                continue

            directory = config.directory or ""
            path = (config.environment or {}).get("PATH", os.environ.get("PATH", os.defpath))
            sections = check_commands_of(config)
            for name in (each for each in sections if not allows_root(sections[each])):
                found[name, directory, path] = {
                    "namespec": f"{group.name}:{config.name}",
                    "name": name,
                    "argv": check_command(sections, name)[0],
                    "directory": directory,
                    "search_path": path,
                    "has_other_users": is_mixed,
                }
    return list(found.values())
