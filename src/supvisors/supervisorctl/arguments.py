"""Parses the arguments of our supervisorctl commands.

A command lists its parameters by name. A name in `FLAGS` is an option, and any other name is a
positional argument. An unrecognised argument causes an error that quotes it.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass


class UsageError(Exception):
    """The arguments of a command are invalid."""


@dataclass(frozen=True)
class Flag:
    """An option that begins with `--`.

    Attributes:
        usage: its syntax, such as `--bytes=NUMBER`.
        value: its default.
        read: converts the text after `=`; None for a switch, which inverts the default.
    """

    usage: str
    value: object
    read: Callable[[str], object] | None = None


def _strategy(text: str) -> str | int:
    return int(text) if text.isdigit() else text


FLAGS = {
    "wait": Flag("--nowait", value=True),
    "strategy": Flag("--strategy=STRATEGY", "", _strategy),
    "where": Flag("--host=HOST", "", str),
    "bytes": Flag("--bytes=NUMBER", 1600, int),
}
READ = {"conciliation_strategy": _strategy}
#: The optional positional arguments and their defaults. `arguments` takes the rest of the line.
OPTIONAL = {
    "arguments": "",
    "channel": "stdout",
    "conciliation_strategy": "",
}


def usage(params: str) -> str:
    """Return the usage text for a space-separated list of parameter names."""
    names = params.split()
    flags = [f"[{FLAGS[name].usage}]" for name in names if name in FLAGS]
    words = [_positional_usage(name) for name in names if name not in FLAGS]
    return " ".join([*flags, *words])


def read(params: str, line: str) -> tuple[str, list[object]]:
    """Parse a command's arguments; return its subject and the values for its XML-RPC method.

    The subject is the first positional argument, which is used in messages. It is '' if there is
    none.

    Args:
        params: the space-separated parameter names, in the order of the method.
        line: the text after the command name.

    Raises:
        UsageError: the arguments are invalid.
    """
    names = params.split()
    flags, line = _read_flags([name for name in names if name in FLAGS], line)
    words = _read_positionals([name for name in names if name not in FLAGS], line)
    subject = str(next(iter(words.values()), ""))
    return subject, [{**flags, **words}[name] for name in names]


def _positional_usage(name: str) -> str:
    return f"[<{name}>]" if name in OPTIONAL else f"<{name}>"


def _read_flags(names: list[str], line: str) -> tuple[dict[str, object], str]:
    """Parse the leading options; return the values of all options and the rest of the line."""
    values = {name: FLAGS[name].value for name in names}
    by_key = {FLAGS[name].usage.partition("=")[0]: name for name in names}
    line = line.strip()
    while line.startswith("--"):
        word, *rest = line.split(None, 1)
        line = rest[0] if rest else ""
        key, equals, text = word.partition("=")
        key = "--host" if key == "--address" else key
        if key not in by_key:
            raise UsageError(f"unknown option {key}")
        flag = FLAGS[by_key[key]]
        if bool(equals) != (flag.read is not None):
            raise UsageError(f"invalid option {word}. Hint: use {flag.usage}")
        try:
            values[by_key[key]] = flag.read(text) if flag.read is not None else not flag.value
        except ValueError as error:
            raise UsageError(f"{word}: {error}") from error
    return values, line


def _read_positionals(names: list[str], line: str) -> dict[str, object]:
    values: dict[str, object] = {}
    for name in names:
        limit = 0 if name == "arguments" else 1
        words = line.split(None, limit) if limit else [line.strip()]
        if not words and name not in OPTIONAL:
            raise UsageError(f"<{name}> is missing")
        word = words[0] if words else OPTIONAL[name]
        values[name] = READ[name](word) if name in READ else word
        line = words[1] if len(words) > 1 else ""
    if line:
        raise UsageError(f"unexpected argument '{line}'")
    return values
