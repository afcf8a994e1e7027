"""Checks the credential files with which an agent authenticates to the NATS servers.

A secret that other users can read or replace is rejected. The agent and `supvisors check` share
these checks, so they report the same messages.
"""

from __future__ import annotations

import importlib.util
import os
import re
import stat
from collections.abc import Iterator
from typing import Final
from urllib.parse import urlsplit

from supvisors.config import AddressEntry, ConfigProblem, Settings, Where, leaves_loopback
from supvisors.files.installation import extra_hint
from supvisors.files.reading import read_whole

LIBRARIES: Final = ("nats", "nkeys")
SEED: Final = re.compile(rb"^SU[A-Z2-7]{56}\s*$", re.M)
FILE_BYTES_MAX: Final = 64 * 1024
_CREATE_HINT: Final = "Run 'supvisors keys nats --init' to create it"


def nats_problems(settings: Settings, where: Where) -> Iterator[ConfigProblem]:
    """Yield the configuration errors that prevent the agent from using NATS."""

    def config_problem(option: str, value: str, problem: str, hint: str) -> ConfigProblem:
        return ConfigProblem(*where(option), option, value, problem, hint)

    servers = ",".join(settings.servers)
    if missing := [name for name in LIBRARIES if importlib.util.find_spec(name) is None]:
        problem = f"NATS mode requires Python packages that are not installed: {', '.join(missing)}"
        yield config_problem("cluster", servers, problem, f"To add them, {extra_hint('nats')}")
    hosts = [urlsplit(server).hostname or "" for server in settings.servers]
    is_remote = any(leaves_loopback(AddressEntry(host, host)) for host in hosts)
    if is_remote and settings.cluster_credentials is None and settings.cluster_cert is None:
        problem = (
            "without a credential, anyone who can reach these servers could send commands to the "
            "cluster"
        )
        hint = "Set cluster_credentials = %(here)s/nats.nk, and run 'supvisors keys nats --init'"
        yield config_problem("cluster", servers, problem, hint)
    for option in ("cluster_credentials", "cluster_key", "cluster_cert", "cluster_ca"):
        path = getattr(settings, option)
        if path is not None and (fault := _file_problem(option, path)) is not None:
            is_unreadable = not os.access(path, os.R_OK)  # a secret may be delivered after boot
            yield ConfigProblem(*where(option), option, path, *fault, is_temporary=is_unreadable)


def _file_problem(option: str, path: str) -> tuple[str, str] | None:
    """Return the problem with a credential file and a hint, or None if the file is usable."""
    is_credential = option == "cluster_credentials"
    try:
        mode = os.stat(path).st_mode
        content = read_whole(os.path.realpath(path), FILE_BYTES_MAX)
    except OSError as error:
        if option == "cluster_ca" and os.path.isfile(path) and os.access(path, os.R_OK):
            return None  # a CA bundle may exceed the size limit
        is_missing = is_credential and isinstance(error, FileNotFoundError)
        hint = _CREATE_HINT if is_missing else "Choose a file that the agent's user can read"
        return f"it cannot be read ({error.strerror})", hint
    if mode & 0o077 and (is_credential or option == "cluster_key"):
        return (
            f"other users can read it (mode {stat.S_IMODE(mode):04o})"
        ), f"Run 'chmod 600 {path}'"
    if is_credential and SEED.search(content) is None:
        return (
            "it contains no NATS user nkey seed (secret key)",
            f"Use a .creds file, or delete this file. {_CREATE_HINT}",
        )
    return None
