"""Parser for the key files that an operator collects from many hosts.

Each host controls what it prints, including line breaks and the name that it claims. The collecting
loop therefore prefixes every line with `from=HOST`, and such a line may only give the key of HOST.

A file without prefixes does not show which host printed a line. It is accepted so that the output
of one trusted host can be imported. In case it is the joined output of several hosts after all, a
host must not be able to hide another host's line: the format has no comments, and lines that have
run together are rejected. A forged line then conflicts with the real one.
"""

from __future__ import annotations

import sys
from collections.abc import Collection
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from supvisors.client.errors import CommandError

_PREFIX: Final = "from="
#: Begins the line of a user that is not a host. The operator adds such lines, so they have no
#: `from=` prefix, and a host whose output is prefixed cannot forge them.
ROLE_PREFIX: Final = "role="
UNBOUND_WARNING: Final = (
    "the input lines do not record which host printed them. If they come from several hosts, a "
    "compromised host may have supplied a false key for another host"
)
#: The shell filter that adds the prefix. Unlike sed, awk also terminates an unfinished last line.
_ADD_PREFIX: Final = """awk -v host=$host '{print "from=" host, $0}'"""


@dataclass(frozen=True, slots=True)
class KeyLine:
    """One line of a key file.

    Attributes:
        where: the file, the line number and the source host, for error messages.
        name: the host that the key is for.
        value: the text after the name; not validated, and possibly empty.
    """

    where: str
    name: str
    value: str


@dataclass(frozen=True, slots=True)
class KeyFile:
    """The parsed lines of a file of public keys that were collected from many hosts.

    Attributes:
        is_bound: every line has a `from=HOST` prefix that matches the host that it names.
        role_lines: the lines for NATS users that are not hosts, such as an operator. They begin
            with `ROLE_PREFIX`, and their `name` is the user's role.
    """

    lines: list[KeyLine]
    is_bound: bool
    role_lines: list[KeyLine] = field(default_factory=list)


def collect_hint(command: str) -> str:
    """Return advice on how to collect the output of `command` from all hosts."""
    return (
        f"collect the keys with: for host in $HOSTS; do ssh $host {command} | {_ADD_PREFIX}; done"
    )


def file_label(file: str) -> str:
    """Return the name of a key file for error messages."""
    return "standard input" if file == "-" else file


def read_key_file(
    file: str, known_names: Collection[str], hint: str, *, allows_roles: bool = False
) -> KeyFile:
    """Read a key file, or standard input if `file` is `-`.

    Args:
        known_names: the host names in the local configuration.
        hint: the fix to suggest in error messages.
        allows_roles: accept lines that begin with `ROLE_PREFIX`.

    Raises:
        CommandError: the file is unreadable or empty, or a line may be forged.
    """
    label = file_label(file)
    try:
        data = sys.stdin.buffer.read() if file == "-" else Path(file).read_bytes()
    except OSError as error:
        raise CommandError(f"cannot read {label}: {error.strerror}", hint) from error
    # Split only where awk does. With splitlines(), a host could begin an unprefixed line with "\r".
    texts = enumerate(data.decode(errors="replace").split("\n"), 1)
    rows = {f"{label}, line {number}": text.strip() for number, text in texts if text.strip()}
    role_lines = [
        KeyLine(where, *_split_word(rows.pop(where).removeprefix(ROLE_PREFIX)))
        for where in list(rows)
        if allows_roles and rows[where].startswith(ROLE_PREFIX)
    ]
    if not rows:
        raise CommandError(f"{label} contains no keys of hosts", hint)
    if any(text.startswith(_PREFIX) for text in rows.values()):
        lines = [_parse_prefixed_line(where, text, hint) for where, text in rows.items()]
        return KeyFile(lines, True, role_lines)
    lines = [_parse_plain_line(where, text, hint) for where, text in rows.items()]
    _reject_joined_lines(lines, known_names, hint)
    return KeyFile(lines, False, role_lines)


def _split_word(text: str) -> tuple[str, str]:
    first, *rest = text.split(maxsplit=1) or [""]
    return first, "".join(rest)


def _parse_plain_line(where: str, text: str, hint: str) -> KeyLine:
    if text.startswith("#"):
        problem = (
            "comments are not allowed, because a host could use one to hide another host's key"
        )
        raise CommandError(f"{where}: {problem}", hint)
    return KeyLine(where, *_split_word(text))


def _parse_prefixed_line(where: str, text: str, hint: str) -> KeyLine:
    if not text.startswith(_PREFIX):
        raise CommandError(
            f"{where}: the prefix from=HOST is missing, but other lines have it", hint
        )
    prefix, printed = _split_word(text)
    source = prefix.removeprefix(_PREFIX)
    name, value = _split_word(printed)
    if name != source:
        # The claimed name is not quoted: it is untrusted text, and could be a misplaced secret.
        raise CommandError(
            f"{where}: {source} printed a line that does not begin with its own name",
            "check that the from= prefix of this line is the name that the host has in the "
            f"cluster. If the prefix is correct, {source} may be compromised: inspect {source} for "
            "tampering, and collect the keys again from the other hosts only",
        )
    return KeyLine(f"{where} (from {source})", name, value)


def _reject_joined_lines(lines: list[KeyLine], known_names: Collection[str], hint: str) -> None:
    """Raise `CommandError` if a line looks like two lines that were joined to hide a host's key.

    If a malicious host prints a forged line for `ops`, and then `x` without a newline, the real
    line `ops KEY` becomes `xops KEY`. This is detected because a word other than the last one on
    the line ends with a host name from the file.
    """
    names = {line.name for line in lines}
    for line in lines:
        endings = [word[at:] for word in line.value.split()[:-1] for at in range(len(word))]
        if line.name not in known_names:
            endings += [line.name[at:] for at in range(1, len(line.name))]
        if not names.isdisjoint(endings):
            problem = (
                "this may be two joined lines (a newline is missing), so the key in the second "
                "line would be ignored"
            )
            raise CommandError(f"{line.where}: {problem}", hint)
