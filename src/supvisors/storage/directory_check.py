"""Checks of `state_dir` and of the log file, in the same words for agent and `supvisors check`.

Invariants: agents and events that leave loopback have keys, or there is a fault. Nobody but root
and the agent's user may change what lies there, or there is a fault.
"""

from __future__ import annotations

import os
import pwd
from collections.abc import Iterator
from dataclasses import dataclass

from supvisors.config import ConfigProblem, Settings, Where, leaves_loopback
from supvisors.keys import Keys, KeysError, KeyStore
from supvisors.shared.exposure import exposed

OPTION = "state_dir"
_SET = "Set an absolute path, for example: state_dir = %(here)s/state"


@dataclass(frozen=True, slots=True)
class StateDir:
    """The result of examining `state_dir`.

    Attributes:
        keys: those that the agent uses, None when it talks in the clear.
        faults: why the agent cannot serve.
        warnings: what an operator should look at.
    """

    keys: Keys | None
    faults: tuple[ConfigProblem, ...]
    warnings: tuple[ConfigProblem, ...]


def examine(settings: Settings, where: Where, agent: int | None = None) -> StateDir:
    """Return the keys of a configuration, and what is wrong with its `state_dir`.

    Args:
        where: option -> file and line.
        agent: as which user the agent runs; None where that is not known for sure.
    """

    def mistake(option: str, value: str, problem: str, hint: str) -> ConfigProblem:
        file, line = where(option)
        return ConfigProblem(file, line, option, value, problem, hint)

    path = settings.state_dir or ""
    need = _need(settings)
    if not path:
        hint = f"{_SET}; then run 'supvisors keys init'"
        faults = (
            [
                mistake(
                    OPTION, "", f"it is not set, but keys are stored in state_dir, and {need}", hint
                )
            ]
            if need
            else []
        )
        return StateDir(None, tuple(faults), ())
    exposure = exposed(path, {_agent(settings, path) if agent is None else agent})
    if exposure is not None:
        problem = (
            f"{exposure.problem}, so other users could tamper with the agent's keys and saved state"
        )
        if exposure.path != path:
            problem = f"{exposure.path}: {problem}"
        return StateDir(None, (mistake(OPTION, path, problem, exposure.hint),), ())
    warnings = [mistake(OPTION, path, *words) for words in _no_writing(settings, path)]
    try:
        keys = _keys(path, settings)
    except KeysError as error:
        fault = mistake(OPTION, path, f"{error.file}: {error.problem}", error.hint)
        return StateDir(None, (fault,), tuple(warnings))
    if keys is None:
        problem = f"there is no key in {KeyStore(path).own_path}, but {need}"
        hint = "Run 'supvisors keys init'"
        faults = [mistake(OPTION, path, problem, hint)] if need else []
        return StateDir(None, tuple(faults), tuple(warnings))
    warnings += [mistake(OPTION, path, *words) for words in _others(settings, keys)]
    return StateDir(keys, (), tuple(warnings))


def examine_logfile(
    settings: Settings, where: Where, agent: int | None = None
) -> tuple[ConfigProblem, ...]:
    """Return what lets others choose the file on which the agent writes; arguments as `examine`."""
    path = settings.logfile
    if path is None:
        return ()
    users = {_agent(settings, os.path.dirname(path)) if agent is None else agent}
    exposure = exposed(path, users, to_groups=False)
    if exposure is None:
        return ()
    problem = (
        f"{exposure.problem}, so other users could make the agent overwrite any file that its "
        "user can write to"
    )
    if exposure.path != path:
        problem = f"{exposure.path}: {problem}"
    file, line = where("logfile")
    return (ConfigProblem(file, line, "logfile", path, problem, exposure.hint),)


def _need(settings: Settings) -> str:
    """Return why there must be keys, '' when there need be none."""
    far = [str(entry) for entry in settings.known if leaves_loopback(entry)]
    if far and len(settings.known) > 1 and not settings.servers:
        return f"agents need keys to communicate over the network (with {', '.join(far)})"
    if settings.event_host is not None:
        return f"event clients on {settings.event_host} (event_host) must authenticate with keys"
    return ""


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


def _others(settings: Settings, keys: Keys) -> Iterator[tuple[str, str]]:
    """Yield problem and cure for each key of others that is missing or wrong."""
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


def _no_writing(settings: Settings, path: str) -> Iterator[tuple[str, str]]:
    """Yield problem and cure when the agent's user cannot write there."""
    nearest = path
    while not os.path.lexists(nearest) and nearest != os.path.dirname(nearest):
        nearest = os.path.dirname(nearest)
    user = _user(settings)
    name = user.pw_name if user else _own_name()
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
    """Return the user that the option names, None when there is none such."""
    if settings.user is None:
        return None
    try:
        if settings.user.isdigit():
            return pwd.getpwuid(int(settings.user))
        return pwd.getpwnam(settings.user)
    except KeyError:
        return None


def _agent(settings: Settings, path: str) -> int:
    """Return as whom the agent will run: whoever checks a file need not be who runs supervisord."""
    if (user := _user(settings)) is not None:
        return user.pw_uid
    try:
        return os.stat(path).st_uid
    except OSError:
        return os.geteuid()


def _own_name() -> str:
    try:
        return pwd.getpwuid(os.geteuid()).pw_name
    except KeyError:
        return str(os.geteuid())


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
