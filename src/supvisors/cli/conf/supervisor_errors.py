"""What Supervisor says of a configuration, in the words of a mistake with its cure.

Supervisor's errors are sentences. Most repeat the wrong value, and some name the section, so
the option is found by looking for that value; where that fails, the sentence stands alone.
"""

from __future__ import annotations

import ast
import configparser
import os
import re
from dataclasses import dataclass
from typing import Final, TypeVar

from supvisors.cli.conf.supervisor_conf import ConfReading, SupervisorComplaint
from supvisors.config import ConfigProblem, locate_in_files
from supvisors.plugin.config_hook import FACTORY
from supvisors.shared.expansion import ExpansionError, expand, without_environment

FACTORY_OPTION: Final = "supervisor.rpcinterface_factory"
CTL_OPTION: Final = "supervisor.ctl_factory"
CTL_LINE: Final = f"{CTL_OPTION} = supvisors.supervisorctl:make_supvisors_controller_plugin"


@dataclass(frozen=True)
class Hint:
    """What to do about words of Supervisor.

    Attributes:
        words: pattern of the words.
        option: which option it is about, '' where the words or the value tell.
    """

    words: str
    text: str
    option: str = ""


#: The first one that fits holds.
CURES: Final = (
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
    Hint("codec can't decode", "Save the file as UTF-8"),
    Hint("", "Correct this error; it prevents supervisord from starting"),
)

_QUOTED = re.compile(r"""(['"])(.+?)\1""")
_BRACKETED = re.compile(r"\[(?P<section>[^\[\]]+)\]")
_UNITS = ("", "kb", "mb", "gb")
#: Options whose values are never shown.
_SECRET_OPTIONS = ("environment", "password")

_Error = TypeVar("_Error", bound=Exception)


def as_problems(complaint: SupervisorComplaint, reading: ConfReading) -> list[ConfigProblem]:
    """Return a complaint of Supervisor as lines for the operator, mostly one."""
    parsing = _cause(complaint.error, configparser.ParsingError)
    if parsing is not None:
        return _unreadable_lines(parsing)
    if (expansion := _cause(complaint.error, ExpansionError)) is not None:
        words = expansion.problem
        fix = expansion.fix
        section, option = _unexpanded_option(expansion, complaint, reading)
    else:
        words = without_environment(" ".join(map(str, complaint.error.args)))
        hint = next(hint for hint in CURES if re.search(hint.words, words))
        fix = hint.text
        section, option = _blamed(words, hint, _sections(words, complaint, reading), reading)
    where = locate_in_files(*reading.files, section=section)
    file, line = where(option)
    if line is None:
        file, line = where("")  # the option is missing there
    value = "" if option in _SECRET_OPTIONS else dict(_items(section, reading)).get(option, "")
    return [ConfigProblem(file, line, option, value, words.rstrip(" ."), fix, section)]


def _cause(error: BaseException | None, kind: type[_Error]) -> _Error | None:
    """Return the original error of this kind, which Supervisor may have wrapped in another."""
    while error is not None and not isinstance(error, kind):
        error = error.__context__
    return error


def _unexpanded_option(
    error: ExpansionError, complaint: SupervisorComplaint, reading: ConfReading
) -> tuple[str, str]:
    """Return the section and the option that failed to expand; the section may be ''."""
    for section in _sections("", complaint, reading):
        for option in reading.parser.options(section):
            if error.option in (option, f"{section}.{option}"):
                return section, option
    return "", error.option


def _unreadable_lines(error: configparser.ParsingError) -> list[ConfigProblem]:
    if isinstance(error, configparser.MissingSectionHeaderError):
        problem = f"the line {error.line.strip()!r} comes before the first section header"
        hint = "Add a section header such as [supervisord] above it"
        return [ConfigProblem(error.source, error.lineno, "", "", problem, hint, "")]
    return [
        ConfigProblem(
            error.source,
            number,
            "",
            "",
            f"the line {_as_written(line)!r} is neither a section header nor an option",
            "Use the form option = value",
            "",
        )
        for number, line in error.errors
    ]


def _as_written(line: str) -> str:
    """Return a line of `ParsingError.errors`, which holds its repr before Python 3.13."""
    try:
        return str(ast.literal_eval(line)).strip()
    except (SyntaxError, ValueError):
        return line.strip()


def _sections(words: str, complaint: SupervisorComplaint, reading: ConfReading) -> list[str]:
    """Return the sections that a complaint may be about: those it names, if it does."""
    if reading.parser is None:
        return []
    named = [match["section"] for match in _BRACKETED.finditer(words)]
    known = [name for name in reading.parser.sections() if name.startswith(complaint.sections)]
    return [name for name in known if name in named] or known


def _blamed(words: str, hint: Hint, sections: list[str], reading: ConfReading) -> tuple[str, str]:
    """Return section and option that the words are about, '' for what they do not tell."""
    option = hint.option
    if len(sections) == 1 and option:
        return sections[0], option
    for is_meant in (_is_value, _is_name):
        for section in sections:
            for name, value in _items(section, reading):
                if is_meant(words, name, value):
                    return section, name
    quoted = [section for section in sections if _is_quoted(words, section.partition(":")[2])]
    left = quoted or sections
    return (left[0] if len(left) == 1 else ""), option


def _is_value(words: str, _name: str, value: str) -> bool:
    """Tell whether the words repeat a value, in quotes where they quote anything."""
    if _QUOTED.search(words):
        return any(_is_quoted(words, value.lower().removesuffix(unit)) for unit in _UNITS)
    return bool(value) and bool(re.search(rf"(^|[\s(]){re.escape(value)}($|[\s)])", words))


def _is_quoted(words: str, text: str) -> bool:
    return any(match[2].strip().lower() == text.lower() for match in _QUOTED.finditer(words))


def _is_name(words: str, name: str, _value: str) -> bool:
    return bool(re.search(rf"\b{re.escape(name)}\b", words))


def _items(section: str, reading: ConfReading) -> list[tuple[str, str]]:
    """Return the options of a section with their values, expanded where that can be done."""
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
