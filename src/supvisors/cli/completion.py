"""Prints and installs the script with which a shell completes our commands."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Final, NamedTuple

import click
from click.shell_completion import get_completion_class

from supvisors.client.errors import CommandError


class _Installation(NamedTuple):
    """The place of a shell's script, and the line that loads it. Paths begin in the home."""

    script: str
    startup_file: str = ""
    startup_line: str = ""


_SHELLS: Final = {
    "bash": _Installation(
        ".bash_completions/supvisors.sh", ".bashrc", "source ~/.bash_completions/supvisors.sh"
    ),
    "zsh": _Installation(
        ".zfunc/_supvisors", ".zshrc", "fpath+=~/.zfunc; autoload -Uz compinit; compinit"
    ),
    "fish": _Installation(".config/fish/completions/supvisors.fish"),
}


def script(command: click.Command, variable: str) -> str:
    """Return the script for the user's shell, which calls us with `variable` set."""
    completer = get_completion_class(_shell())
    assert completer is not None
    return completer(command, {}, "supvisors", variable).source()


def install(text: str) -> Path:
    """Save the script where the user's shell loads it, and return its path."""
    installation = _SHELLS[_shell()]
    path = Path.home() / installation.script
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        if installation.startup_file:
            _append_once(Path.home() / installation.startup_file, installation.startup_line)
    except OSError as error:
        raise CommandError(
            f"cannot write {error.filename or path} ({error.strerror})",
            "print the script with --show-completion, and save it elsewhere",
        ) from error
    return path


def _shell() -> str:
    name = Path(os.environ.get("SHELL", "")).name
    if name not in _SHELLS:
        raise CommandError(
            f"there is no completion for the shell '{name}', which the variable SHELL names",
            f"set SHELL to one of {', '.join(_SHELLS)} for this command",
        )
    return name


def _append_once(path: Path, line: str) -> None:
    with path.open("a+b") as file:
        file.seek(0)
        if line.encode() not in file.read().splitlines():
            file.write(f"\n{line}\n".encode())
