"""Identifies a supervisord across its restarts, so that it finds its own files and no others.

Supervisor has no unique name for an instance: most keep the default `identifier`. Two instances can
share a configuration file (with different environments), and careless ones share a pid file. An
operator can also move any of these. So two records describe the same instance if they agree on at
least two of: the configuration file, the pid file, and the address of an HTTP server. The
file alone is enough if its addresses are fixed, because two instances could not share them.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass
from typing import Any, Final

from supvisors.files.reading import read_whole
from supvisors.files.releases import stable_path
from supvisors.supervision.pid_table import boot_id, start_time

#: The name of the record in `state_dir` and in the directory of a PID table.
OWNER_NAME: Final = "owner.json"
_BYTES_MAX: Final = 64 * 1024


@dataclass(frozen=True, slots=True)
class Instance:
    """The paths, addresses and process details that identify one supervisord.

    Attributes:
        conf, pidfile, servers: the configuration file, the pid file and the HTTP server addresses.
            Each lists all known spellings, starting with the configured one.
        pid: 0 if the record comes from a configuration file and not from a process.
        started: the start time of the process, in clock ticks since boot.
        boot, pid_namespace: the machine boot and the PID namespace in which `pid` is valid.
        runtime_directory: the directory of its sockets.
        state_dir: the directory that its agent uses, or '' for none.
        state_dir_option: the option as written, before expansion; '' for the default.
        has_fixed_addresses: the addresses in `servers` depend on nothing but the file.
    """

    conf: list[str]
    pidfile: list[str]
    servers: list[str]
    pid: int = 0
    started: int = 0
    boot: str = ""
    pid_namespace: int = 0
    runtime_directory: str = ""
    state_dir: str = ""
    state_dir_option: str = ""
    has_fixed_addresses: bool = False

    def is_same(self, other: Instance) -> bool:
        """Return whether both describe the same supervisord installation, even across restarts."""
        is_same_file = self.conf[-1] == other.conf[-1]  # the last spelling has links resolved
        if is_same_file and self.has_fixed_addresses and other.has_fixed_addresses:
            return True
        pairs = (
            (self.conf, other.conf),
            (self.pidfile, other.pidfile),
            (self.servers, other.servers),
        )
        return sum(not set(ours).isdisjoint(theirs) for ours, theirs in pairs) >= 2

    def is_earlier_run_of(self, other: Instance) -> bool:
        """Return whether this is the supervisord `other` as it was before a restart.

        A matching supervisord that is still running on other addresses is a separate instance.
        """
        can_coexist = not self.has_fixed_addresses and set(self.servers).isdisjoint(other.servers)
        return self.is_same(other) and not (can_coexist and self.is_running())

    def is_same_process(self, other: Instance) -> bool:
        """Return whether both records come from one run of supervisord."""
        ours = (self.pid, self.started, self.boot, self.pid_namespace)
        return ours == (other.pid, other.started, other.boot, other.pid_namespace)

    def is_visible(self) -> bool:
        """Return False if the process may be running in another PID namespace."""
        return self.boot != boot_id() or self.pid_namespace == pid_namespace()

    def is_running(self) -> bool:
        """Return whether the process is known to be running."""
        is_here = (self.boot, self.pid_namespace) == (boot_id(), pid_namespace())
        return is_here and start_time(self.pid) == self.started

    def to_json(self) -> str:
        return json.dumps(asdict(self))


def configured(
    conf: str,
    pidfile: str,
    servers: Iterable[Mapping[str, Any]],
    *,
    has_fixed_addresses: bool = False,
) -> Instance:
    """Return the `Instance` that a configuration describes, without details of a process.

    Args:
        servers: Supervisor's `server_configs`.
    """
    addresses: list[str] = []
    for server in servers:
        if "file" in server:  # a unix socket
            addresses += _spellings(server["file"])
        else:
            addresses.append(f"{server['host']}:{server['port']}")
    return Instance(
        _spellings(conf), _spellings(pidfile), addresses, has_fixed_addresses=has_fixed_addresses
    )


def _spellings(path: str) -> list[str]:
    given = os.path.abspath(path)
    if "\0" in given:  # no file has such a name, and looking it up raises ValueError
        return [given]
    real = os.path.realpath(given)
    return list(dict.fromkeys((given, stable_path(given).path, stable_path(real).path)))


def from_json(text: str | bytes) -> Instance | None:
    """Parse the JSON description of a supervisord; return None if it is invalid."""
    try:
        instance = Instance(**json.loads(text))
    except (ValueError, TypeError, RecursionError):
        return None
    types = {name: type(value) for name, value in asdict(Instance([], [], [])).items()}
    if not all(type(getattr(instance, name)) is kind for name, kind in types.items()):
        return None
    paths: tuple[object, ...] = (*instance.conf, *instance.pidfile, *instance.servers)
    is_valid = all(isinstance(path, str) and "\0" not in path for path in paths)
    return instance if is_valid and instance.conf else None


def owner_of(directory: str) -> Instance | None:
    """Return the supervisord named in a directory's owner file, or None without a valid file."""
    try:
        return from_json(read_whole(os.path.join(directory, OWNER_NAME), _BYTES_MAX))
    except (OSError, ValueError):
        return None


def pid_namespace() -> int:
    """Return the number of this process's PID namespace, or 0 if the kernel has none."""
    try:
        return os.stat("/proc/self/ns/pid").st_ino
    except OSError:
        return 0
