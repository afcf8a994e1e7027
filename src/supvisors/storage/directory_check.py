"""Checks `state_dir` and the log file, for both the agent and `supvisors check`.

It is an error if keys are missing although agents or event clients connect over the network, or if
a user other than root and the agent's own can modify the directory.
"""

from __future__ import annotations

import os
import pwd
from collections.abc import Iterator
from dataclasses import dataclass

from supvisors.config import ConfigProblem, Settings, Where, leaves_loopback
from supvisors.files.exposure import Exposure, account, exposed, user_name
from supvisors.keys import Keys, KeysError, KeyStore

OPTION = "state_dir"
_SET_HINT = "Set an absolute path, for example: state_dir = %(here)s/state"
LOST_KEY_HINT = (
    "If this host has lost its state_dir, restore it, or join the cluster again as described in "
    "docs/operations.md#rejoining-after-a-loss-of-state. Run 'supvisors keys init --force' only "
    "if the cluster has no other host"
)


@dataclass(frozen=True, slots=True)
class StateDir:
    """The result of checking `state_dir`.

    Attributes:
        keys: the agent's keys, or None if it communicates without encryption.
        faults: the errors that prevent the agent from starting.
        warnings: the problems that do not.
    """

    keys: Keys | None
    faults: tuple[ConfigProblem, ...]
    warnings: tuple[ConfigProblem, ...]


def inspect_state_dir(settings: Settings, where: Where, agent: int | None = None) -> StateDir:
    """Load the keys from `state_dir`, and return them with the problems that were found.

    Args:
        where: returns the file and line of an option.
        agent: the agent's user ID, or None to infer it.
    """

    path = settings.state_dir or ""
    need = _why_keys_required(settings)

    def config_problem(problem: str, hint: str) -> ConfigProblem:
        return ConfigProblem(*where(OPTION), OPTION, path, problem, hint)

    if not path:
        hint = f"{_SET_HINT}; then run 'supvisors keys init'"
        problem = f"it is not set, but keys are stored in state_dir, and {need}"
        faults = [config_problem(problem, hint)] if need else []
        return StateDir(None, tuple(faults), ())
    exposure = exposed(path, {_agent_uid(settings, path) if agent is None else agent})
    if exposure is not None:
        problem = _describe(exposure, path, "tamper with the agent's keys and saved state")
        return StateDir(None, (config_problem(problem, exposure.hint),), ())
    warnings = [config_problem(*words) for words in _write_access_problems(settings, path)]
    try:
        keys = _keys(path, settings)
    except KeysError as error:
        fault = config_problem(f"{error.file}: {error.problem}", error.hint)
        return StateDir(None, (fault,), tuple(warnings))
    if keys is None:
        problem = f"there is no key in {KeyStore(path).own_path}, but {need}"
        hint = LOST_KEY_HINT if settings.require_keys else "Run 'supvisors keys init'"
        faults = [config_problem(problem, hint)] if need else []
        return StateDir(None, tuple(faults), tuple(warnings))
    warnings += [config_problem(*words) for words in _peer_key_problems(settings, keys)]
    return StateDir(keys, (), tuple(warnings))


def check_logfile(
    settings: Settings, where: Where, agent: int | None = None
) -> tuple[ConfigProblem, ...]:
    """Return an error if other users could redirect the log file to another file.

    The arguments are those of `inspect_state_dir`.
    """
    path = settings.logfile
    if path is None:
        return ()
    users = {_agent_uid(settings, os.path.dirname(path)) if agent is None else agent}
    exposure = exposed(path, users, to_groups=False)
    if exposure is None:
        return ()
    risk = "make the agent overwrite any file that its user can write to"
    problem = _describe(exposure, path, risk)
    return (ConfigProblem(*where("logfile"), "logfile", path, problem, exposure.hint),)


def _describe(exposure: Exposure, path: str, risk: str) -> str:
    problem = f"{exposure.problem}, so other users could {risk}"
    return problem if exposure.path == path else f"{exposure.path}: {problem}"


def _why_keys_required(settings: Settings) -> str:
    """Return why this configuration requires keys, or '' if it does not."""
    far = [str(entry) for entry in settings.known if leaves_loopback(entry)]
    if far and len(settings.known) > 1 and not settings.servers:
        return f"agents need keys to communicate over the network (with {', '.join(far)})"
    if settings.event_host is not None:
        return f"event clients on {settings.event_host} (event_host) must authenticate with keys"
    return "require_keys is set" if settings.require_keys else ""


def _keys(path: str, settings: Settings) -> Keys | None:
    store = KeyStore(path)
    if not store.has_own():
        return None
    keys = store.load()
    user = _user(settings)
    if user is not None and user.pw_uid not in (0, os.stat(store.own_path).st_uid):
        raise KeysError(
            store.own_path,
            f"it does not belong to {user.pw_name}, the user that the agent runs as",
            f"Run 'chown -R {user.pw_name} {path}'",
        )
    return keys


def _peer_key_problems(settings: Settings, keys: Keys) -> Iterator[tuple[str, str]]:
    """Yield a problem and a hint for each missing or invalid key of a peer or client."""
    yield from keys.problems
    peers = [entry.name for entry in settings.known if entry != settings.local]
    lacking = [name for name in peers if name not in keys.peers and not settings.servers]
    if lacking:
        yield (
            f"there is no key for {', '.join(lacking)}, so the agent cannot connect to them",
            "For each host, run 'supvisors keys show' on that host, then 'supvisors keys add "
            "ADDRESS KEY' here",
        )
    if settings.event_host is not None and not keys.clients:
        yield (
            "no client key is configured, so no event client can connect on "
            f"{settings.event_host} (event_host)",
            "Run 'supvisors keys client make FILE' on the client's machine, then 'supvisors keys "
            "client add NAME KEY' here with the key that it prints",
        )


def _write_access_problems(settings: Settings, path: str) -> Iterator[tuple[str, str]]:
    """Yield a problem and a hint if the agent's user cannot write to `path`."""
    nearest = path
    while not os.path.lexists(nearest) and nearest != os.path.dirname(nearest):
        nearest = os.path.dirname(nearest)
    user = _user(settings)
    name = user.pw_name if user else user_name(os.geteuid())
    if not os.path.isdir(nearest):
        problem = f"{nearest} is not a directory"
        hint = "Set the path of a directory"
    elif _may_write(nearest, user):
        return
    else:
        problem = f"user {name} cannot write to {nearest}"
        hint = f"Run 'chown -R {name} {nearest}'"
        if nearest != path:
            hint = f"Create {path}, and make {name} its owner"
    yield (
        f"{problem}, so saved state, such as which hosts are fenced, is lost when the agent "
        "restarts, and there is no event journal",
        hint,
    )


def _user(settings: Settings) -> pwd.struct_passwd | None:
    """Return the account in the `user` option, or None if it is unset or does not exist."""
    if settings.user is None:
        return None
    try:
        return account(settings.user)
    except KeyError:
        return None


def _agent_uid(settings: Settings, path: str) -> int:
    """Infer the agent's user ID, which may differ from that of the user running the check."""
    if (user := _user(settings)) is not None:
        return user.pw_uid
    try:
        return os.stat(path).st_uid
    except OSError:
        return os.geteuid()


def _may_write(path: str, user: pwd.struct_passwd | None) -> bool:
    if user is None or user.pw_uid == os.geteuid():
        return os.access(path, os.W_OK | os.X_OK, effective_ids=True)
    if user.pw_uid == 0:
        return True
    info = os.stat(path)
    if info.st_uid == user.pw_uid:
        wanted = 0o300
    elif info.st_gid in os.getgrouplist(user.pw_name, user.pw_gid):
        wanted = 0o030
    else:
        wanted = 0o003
    return info.st_mode & wanted == wanted
