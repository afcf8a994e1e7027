"""Describes the supervisord that this plugin runs in."""

from __future__ import annotations

import functools
import os
from dataclasses import replace

from supervisor.options import ServerOptions

from supvisors.plugin.config.config_hook import PATHS
from supvisors.supervision.instance import Instance, configured, owner_of, pid_namespace
from supvisors.supervision.pid_table import boot_id, start_time
from supvisors.supervision.state_dir import other_owner


def own_instance(options: ServerOptions) -> Instance:
    """Return the `Instance` that identifies this supervisord, given its `ServerOptions`."""
    return replace(
        _resolved_paths(options),
        has_fixed_addresses=options.supvisors.has_fixed_addresses,
        pid=os.getpid(),
        started=start_time(os.getpid()) or 0,
        boot=boot_id(),
        pid_namespace=pid_namespace(),
        runtime_directory=PATHS.directory,
        state_dir=options.supvisors.effective.get("state_dir", "").strip(),
        state_dir_option=options.supvisors.state_dir_option,
    )


@functools.lru_cache(maxsize=1)
def _resolved_paths(options: ServerOptions) -> Instance:
    """Follow the links once for each start or reload, because their file system may hang later."""
    # A relative path no longer leads to the file once supervisord has changed its directory.
    file: object = options.configfile
    name = os.path.basename(file) if isinstance(file, str) else ""
    conf = os.path.join(options.here or "", name)
    return configured(conf, options.pidfile, options.server_configs)


def state_dir_conflict(options: ServerOptions) -> str:
    """Return an error message if `state_dir` belongs to another supervisord, otherwise ''.

    An earlier run of this supervisord that is still exiting is no conflict here: its stopped
    programs are ours, and the agent waits for the directory.
    """
    instance = own_instance(options)
    owner = owner_of(instance.state_dir) if os.path.isabs(instance.state_dir) else None
    if owner is None or owner.is_earlier_run_of(instance):
        return ""
    found = other_owner(instance.state_dir, instance)
    return f"state_dir = {instance.state_dir!r}: {found[0]}. {found[1]}." if found else ""
