"""Prints the manual page supvisors(1), which is generated from the help of the command line."""

from __future__ import annotations

import sys
from collections.abc import Iterator

from supvisors import __version__
from tools.command_reference import CommandHelp, command_groups, main_command

FILES = {
    "/etc/supervisor/supervisord.conf": "The configuration of Debian's supervisord.",
    "/usr/lib/supvisors/bin/python": "A Python that can import the Supvisors client library.",
    "/usr/share/doc/supvisors-ng/": "The documentation, and examples of systemd units.",
}


def _escape(text: str) -> str:
    """Return text in which roff finds no escape sequence and no request."""
    text = text.replace("\\", r"\e").replace("-", r"\-").replace("'", r"\(aq")
    text = "".join(each if each.isascii() else rf"\[u{ord(each):04X}]" for each in text)
    return "\n".join(rf"\&{line}" if line.startswith(".") else line for line in text.split("\n"))


def _body(command: CommandHelp) -> Iterator[str]:
    for paragraph in command.paragraphs:
        text = _escape(paragraph.text)
        yield f".PP\n.RS 2\n.nf\n{text}\n.fi\n.RE" if paragraph.is_preformatted else f".PP\n{text}"
    for alias in command.aliases:
        yield f".PP\nAlias: {_escape(alias)}."
    for syntax, text in (*command.arguments, *command.options):
        yield _item(syntax, text)


def _item(term: str, text: str) -> str:
    return f".TP\n\\fB{_escape(term)}\\fR\n{_escape(text)}"


def source(date: str) -> str:
    """Return the page in roff, with a date in the form YYYY-MM-DD."""
    main = main_command()
    parts = [
        f'.TH SUPVISORS 1 {date} "supvisors-ng {__version__}" "User Commands"',
        ".nh\n.ad l",  # no hyphenation, so that options can be copied
        ".SH NAME\nsupvisors \\- manage a cluster of Supervisor instances",
        f".SH SYNOPSIS\n{_escape(main.usage)}",
        ".SH DESCRIPTION",
        *_body(main),
    ]
    for title, commands in command_groups().items():
        parts.append(f'.SH "{_escape(title.upper())}"')
        for command in commands:
            parts += [f'.SS "{_escape(command.usage)}"', *_body(command)]
    parts += [".SH FILES", *(_item(path, text) for path, text in FILES.items())]
    parts.append('.SH "SEE ALSO"\n.BR supervisord (1),\n.BR supervisorctl (1)')
    return "\n".join(parts) + "\n"


if __name__ == "__main__":
    sys.stdout.write(source(sys.argv[1]))
