"""Converts Supervisor's configuration errors into problems with a location and a hint.

Supervisor's errors are plain text. Most of them repeat the invalid value, and some name the
section, so the option is found by searching for that value. If the search fails, the message is
reported without an option.
"""

from __future__ import annotations

import ast
import codecs
import configparser
import os
import re
from dataclasses import dataclass
from pathlib import Path
from typing import Final, TypeVar

from supvisors.cli.setup.supervisor_conf import ParsedConf, SupervisorError
from supvisors.config import ConfigProblem, locate_in_files
from supvisors.domain.sections import indented_options
from supvisors.plugin.config.config_hook import FACTORY
from supvisors.text.expansion import ExpansionError, expand, without_environment

FACTORY_OPTION: Final = "supervisor.rpcinterface_factory"
CTL_OPTION: Final = "supervisor.ctl_factory"
CTL_LINE: Final = f"{CTL_OPTION} = supvisors.supervisorctl:make_supvisors_controller_plugin"


@dataclass(frozen=True)
class Hint:
    """The fix to suggest for one kind of error message from Supervisor.

    Attributes:
        pattern: a regular expression that matches the message.
        text: the suggested fix.
        option: the option at fault, or '' if it must be derived from the message.
    """

    pattern: str
    text: str
    option: str = ""


#: The first matching entry applies. The last one matches every message.
HINTS: Final = (
    Hint(r"supvisors.* cannot be resolved within \[ctl", f"Use {CTL_LINE}", CTL_OPTION),
    Hint(f"does not specify a {CTL_OPTION}", f"Add {CTL_LINE}, or remove the section", CTL_OPTION),
    Hint("supvisors.* cannot be resolved", f"Use {FACTORY_OPTION} = {FACTORY}", FACTORY_OPTION),
    Hint(
        "cannot be resolved",
        "Correct the spelling, or install the module in Supervisor's Python environment",
    ),
    Hint("Invalid module name", "Use the form package.module:function", FACTORY_OPTION),  # in 4.2
    Hint("does not specify a command", "Add a line such as: command = /usr/bin/program", "command"),
    Hint(f"does not specify a {FACTORY_OPTION}", "Add this option to the section", FACTORY_OPTION),
    Hint("process_num", "Set process_name = %(program_name)s_%(process_num)02d", "process_name"),
    Hint("invalid literal for int", "Use a whole number; a size may end in KB, MB or GB"),
    Hint("not a valid boolean", "Use true or false"),
    Hint("'autorestart'", "Use true, false or unexpected"),
    Hint("logging level", "Use critical, error, warn, info, debug, trace or blather"),
    Hint("directory", "Create the directory, or correct the path"),
    Hint("Invalid user", "Use a user that exists on this host, or create this user"),
    Hint("Invalid name", "Remove spaces, colons and slashes from the name"),
    Hint("signal", "Use the name of a signal, such as TERM"),
    Hint("exit codes", "Use numbers from 0 to 255, separated by commas"),
    Hint("key/value", 'Use pairs such as NAME="value", separated by commas', "environment"),
    Hint("octal|chmod", "Use an octal number, such as 0700"),
    Hint("sockchown", "Use the form user:group", "chown"),
    Hint("port number|port value", "Use an address and port, such as 127.0.0.1:9001", "port"),
    Hint("no file value", "Add a line such as: file = %(here)s/supervisor.sock", "file"),
    Hint("incomplete authentication", "Set both username and password, or neither"),
    Hint("names unknown", "Add the missing section, or remove its name from the list", "programs"),
    Hint('"events" line', "Add a line such as: events = PROCESS_STATE", "events"),
    Hint(
        "Unknown event type",
        "Use one of the event types listed in Supervisor's documentation",
        "events",
    ),
    Hint("not include supervisord section", "Add a line: [supervisord]"),
    Hint("no files setting", "Add a line such as: files = conf.d/*.conf", "files"),
    Hint("", "Correct this error; it prevents supervisord from starting"),
)

_QUOTED = re.compile(r"""(['"])(.+?)\1""")
_BRACKETED = re.compile(r"\[(?P<section>[^\[\]]+)\]")
_UNITS = ("", "kb", "mb", "gb")
_SAVE_AS_UTF_8: Final = "Save the file as UTF-8 without a byte order mark (BOM)"
#: Options whose values are never shown.
_SECRET_OPTIONS = ("environment", "password")

_Error = TypeVar("_Error", bound=Exception)


def as_problems(raised: SupervisorError, reading: ParsedConf) -> list[ConfigProblem]:
    """Convert an error from Supervisor into one problem, or into one for each unparsable line."""
    parsing = _cause(raised.error, configparser.ParsingError)
    if parsing is not None:
        return _unreadable_lines(parsing)
    if (decoding := _cause(raised.error, UnicodeDecodeError)) is not None:
        return [_undecodable(reading.files[-1], decoding)]  # Supervisor has stopped at that file
    if (expansion := _cause(raised.error, ExpansionError)) is not None:
        message = expansion.problem
        fix = expansion.fix
        section, option = _unexpanded_option(expansion, raised, reading)
    else:
        message = without_environment(" ".join(map(str, raised.error.args)))
        hint = next(hint for hint in HINTS if re.search(hint.pattern, message))
        fix = hint.text
        section, option = _find_option(
            message, hint, _candidate_sections(message, raised, reading), reading
        )
    where = locate_in_files(*reading.files, section=section)

    # Supervisor's message about such a value does not always lead to its option.
    for above, value in _items(section, reading):
        is_suspect = above == option or (not option and above != "command")
        for name, _ in indented_options(above, value) if is_suspect else ():
            message = f"the indented line with {name} below it has become a part of its value"
            return [ConfigProblem(*where(above), above, "", message, "Remove the indent", section)]

    file, line = where(option)
    if line is None:
        file, line = where("")  # the option is not set, so point at the section
    value = "" if option in _SECRET_OPTIONS else dict(_items(section, reading)).get(option, "")
    return [ConfigProblem(file, line, option, value, message.rstrip(" ."), fix, section)]


def _cause(error: BaseException | None, kind: type[_Error]) -> _Error | None:
    """Return the original error of this kind, which Supervisor may have wrapped in another."""
    while error is not None and not isinstance(error, kind):
        error = error.__context__
    return error


def _unexpanded_option(
    error: ExpansionError, raised: SupervisorError, reading: ParsedConf
) -> tuple[str, str]:
    """Return the section and the option that failed to expand; the section may be ''."""
    for section in _candidate_sections("", raised, reading):
        for option in reading.parser.options(section):
            if error.option in (option, f"{section}.{option}"):
                return section, option
    return "", error.option


def _undecodable(file: str, error: UnicodeDecodeError) -> ConfigProblem:
    content = Path(file).read_bytes()
    line = content.count(b"\n", 0, content.find(error.object) + error.start) + 1
    encoding = error.encoding.upper()
    byte = error.object[error.start]
    problem = f"this line has the byte {byte:#x}, which is not valid {encoding}"
    hint = _SAVE_AS_UTF_8
    if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        problem = "the file begins with the byte order mark of UTF-16"
    elif encoding != "UTF-8":
        hint = "Supervisor reads its files in the encoding of the locale, so set LC_ALL=C.UTF-8"
    return ConfigProblem.in_file(file, line, problem, hint)


def _unreadable_lines(error: configparser.ParsingError) -> list[ConfigProblem]:
    if isinstance(error, configparser.MissingSectionHeaderError):
        if error.line.startswith("\N{BYTE ORDER MARK}"):
            problem = "the file begins with a byte order mark, which Supervisor cannot read"
            return [ConfigProblem.in_file(error.source, error.lineno, problem, _SAVE_AS_UTF_8)]

        problem = f"the line {error.line.strip()!r} comes before the first section header"
        hint = "Add a section header such as [supervisord] above it"
        return [ConfigProblem.in_file(error.source, error.lineno, problem, hint)]
    return [
        ConfigProblem.in_file(
            error.source,
            number,
            f"the line {_as_written(line)!r} is neither a section header nor an option",
            "Use the form option = value",
        )
        for number, line in error.errors
    ]


def _as_written(line: str) -> str:
    """Return a line of `ParsingError.errors`, which holds its repr before Python 3.13."""
    try:
        return str(ast.literal_eval(line)).strip()
    except (SyntaxError, ValueError):
        return line.strip()


def _candidate_sections(message: str, raised: SupervisorError, reading: ParsedConf) -> list[str]:
    """Return the sections that may have caused an error, preferring those the message names."""
    if reading.parser is None:
        return []
    named = [match["section"] for match in _BRACKETED.finditer(message)]
    known = [name for name in reading.parser.sections() if name.startswith(raised.sections)]
    return [name for name in known if name in named] or known


def _find_option(
    message: str, hint: Hint, sections: list[str], reading: ParsedConf
) -> tuple[str, str]:
    """Return the section and the option that a message refers to. Each is '' if it is unknown."""
    option = hint.option
    if len(sections) == 1 and option:
        return sections[0], option
    for mentions in (_mentions_value, _mentions_name):
        for section in sections:
            for name, value in _items(section, reading):
                if mentions(message, name, value):
                    return section, name
    quoted = [section for section in sections if _is_quoted(message, section.partition(":")[2])]
    left = quoted or sections
    return (left[0] if len(left) == 1 else ""), option


def _mentions_value(message: str, _name: str, value: str) -> bool:
    """Return whether the message contains the value, in quotes if the message has any quotes."""
    if _QUOTED.search(message):
        return any(_is_quoted(message, value.lower().removesuffix(unit)) for unit in _UNITS)
    return bool(value) and bool(re.search(rf"(^|[\s(]){re.escape(value)}($|[\s)])", message))


def _is_quoted(message: str, text: str) -> bool:
    return any(match[2].strip().lower() == text.lower() for match in _QUOTED.finditer(message))


def _mentions_name(message: str, name: str, _value: str) -> bool:
    return bool(re.search(rf"\b{re.escape(name)}\b", message))


def _items(section: str, reading: ParsedConf) -> list[tuple[str, str]]:
    """Return the options of a section and their values, expanded where possible."""
    if reading.parser is None or not reading.parser.has_section(section):
        return []
    names = {**reading.parser.expansions, "here": os.path.abspath(os.path.dirname(reading.file))}
    items = []
    for option, raw in reading.parser.items(section):
        try:
            items.append((option, expand(raw, names, option)))
        except ValueError:
            items.append((option, raw))
    return items
