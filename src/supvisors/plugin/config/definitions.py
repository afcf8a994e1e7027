"""Identifies the definition of a group by a digest, which stays equal across reloads and reboots.

A digest covers commands and environments, so it could confirm the guess of a password. Only
directors and commands of the role `admin` may receive one. It covers no value in an environment
file, but only the time at which that file was written.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from typing import Final

from supervisor.options import ProcessGroupConfig, ServerOptions

from supvisors.domain.digests import joined
from supvisors.plugin.config.rule_sections import rule_values
from supvisors.plugin.environment.program_environment import environment_of, has_same_files
from supvisors.supervision.run_directory import CONTROL_SOCKET_VARIABLE, TAP_VARIABLE

DIGEST_LENGTH: Final = 16
#: The socket paths of the agent and the HTTP server, which each supervisord chooses at random.
_SOCKET_VARIABLES: Final = (TAP_VARIABLE, CONTROL_SOCKET_VARIABLE)


def attach_digests(options: ServerOptions, groups: Iterable[ProcessGroupConfig]) -> None:
    """Store the result of `digest_of` in groups that have just been parsed.

    It cannot be computed later, because Supervisor replaces `AUTO` with the name of a new log file.
    """
    # Supervisor adds these variables to each program only after it has created the groups.
    shared_environment = _canonical(options.configroot.supervisord.environment)

    for group in groups:
        rule_options = sorted(rule_values(group).items())
        text = ascii([_canonical(group), shared_environment, rule_options])
        group.supvisors_digest = hashlib.sha256(text.encode()).hexdigest()[:DIGEST_LENGTH]


def digest_of(group: ProcessGroupConfig | None) -> str:
    """Return the digest of a group, or '' for an absent one; see `domain/digests.py`."""
    if group is None:
        return ""

    environments = filter(None, map(environment_of, group.process_configs))
    versions = {each.version for files in environments for each in files.loaded.values()}
    files = hashlib.sha256(ascii(sorted(versions)).encode()).hexdigest()[:DIGEST_LENGTH]
    return joined(getattr(group, "supvisors_digest", ""), files if versions else "")


def is_same(one: ProcessGroupConfig | None, other: ProcessGroupConfig | None) -> bool:
    """Return whether two groups have the same options and environment files, or are absent."""
    if one is None or other is None:
        return one is other
    if one != other or rule_values(one) != rule_values(other):
        return False
    return all(map(has_same_files, one.process_configs, other.process_configs))


def _canonical(value: object) -> object:
    """Return the content of a configuration object in a form that is equal after every reboot."""
    if isinstance(value, list):
        return sorted(ascii(_canonical(each)) for each in value)
    if isinstance(value, dict):
        return sorted(item for item in value.items() if item[0] not in _SOCKET_VARIABLES)
    if isinstance(value, type) or callable(value):
        return getattr(value, "__qualname__", type(value).__qualname__)
    if not hasattr(value, "__dict__"):
        return value

    # Our own attributes hold file names and line numbers, which a new comment would change.
    names = [name for name in vars(value) if name != "options" and not name.startswith("supvisors")]
    return [(name, _canonical(getattr(value, name))) for name in sorted(names)]
