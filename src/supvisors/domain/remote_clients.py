"""Recognises the commands that SIGSTOP cannot suspend. The plugin imports this module."""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence
from typing import Final

#: The commands whose work is done by a process that is not their descendant.
REMOTE_CLIENTS: Final = frozenset({"docker", "docker-compose", "podman", "nerdctl", "ssh"})

_SHELLS: Final = frozenset({"sh", "bash", "dash", "ash", "ksh", "zsh"})
#: The commands that run the rest of their line, each with its options that take a value.
_WRAPPERS: Final = {
    "command": "",
    "env": "-u -C --unset --chdir",
    "exec": "-a",
    "nice": "-n --adjustment",
    "nohup": "",
    "sudo": "-u -g -C -D -h -p -R -T --user --group --chdir",
}
_ASSIGNMENT: Final = re.compile(r"\w+=")
_SCRIPT_OPTION: Final = re.compile(r"-[a-z]*c[a-z]*")


def obstacle_to_suspension(command: str, *, is_root: bool) -> str:
    """Return the name of the command that keeps a program from being suspended, or ''.

    Args:
        is_root: supervisord runs as root, so it may also signal what `sudo` starts.
    """
    try:
        return _obstacle(shlex.split(command), is_root)
    except ValueError:  # Supervisor or the shell reports the invalid quoting
        return ""


def _obstacle(words: Sequence[str], is_root: bool) -> str:
    with_value: Sequence[str] = ()
    remaining = iter(words)
    for word in remaining:
        name = word.rpartition("/")[2]
        if word in with_value:
            next(remaining, "")
        elif word.startswith("-") or _ASSIGNMENT.match(word):
            continue
        elif name in REMOTE_CLIENTS or (name == "sudo" and not is_root):
            return name
        elif name in _WRAPPERS:
            with_value = _WRAPPERS[name].split()
        elif name in _SHELLS and any(map(_SCRIPT_OPTION.fullmatch, remaining)):
            return _obstacle(_last_command(next(remaining, "")), is_root)
        else:
            break
    return ""


def _last_command(script: str) -> list[str]:
    """Return the words of a script's last pipeline. Earlier commands only prepare the service."""
    lexer = shlex.shlex(script.replace("\n", ";"), posix=True, punctuation_chars=True)
    lexer.whitespace_split = True
    commands: list[list[str]] = [[]]
    for word in lexer:
        if word in (";", "&&"):
            commands.append([])
        else:
            commands[-1].append(word)
    return next(filter(None, reversed(commands)), [])
