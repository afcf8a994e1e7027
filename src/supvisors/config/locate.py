"""Finds the file and line at which an option is set, for error messages.

The result agrees with Supervisor's parser (`configparser`) for every file that it accepts. If an
option is set more than once, the last occurrence applies.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Callable

from supvisors.config.problem import PLUGIN_SECTION, SECTION

#: The names that classic Supvisors has for current options.
CLASSIC_NAMES = {
    "address_list": ("supvisors_list",),
    "labels": ("stereotypes",),
    "core": ("core_identifiers", "force_synchro_if"),
    "statistics": ("stats_enabled",),
}
#: Maps an option's name to its file and line. The line is None if the option is not set.
Where = Callable[[str], tuple[str, int | None]]

_SECTION = re.compile(r"\[(?P<section>.+)\]")
_OPTION = re.compile(r"(?P<option>.*?)\s*[=:]")
_COMMENT = re.compile(r"(^|\s)[;#]")


def locate(text: str, section: str, option: str = "") -> int | None:
    """Return the 1-based line number of an option's last occurrence, or None if there is none.

    Without `option`, return the line number of the section header.
    """
    found = None
    current = ""
    option_indent: int | None = None
    for number, line in enumerate(text.split("\n"), start=1):
        comment = _COMMENT.search(line)
        content = (line[: comment.start()] if comment else line).strip()
        if not content:
            continue
        indent = len(line) - len(line.lstrip())
        if option_indent is not None and indent > option_indent:
            continue  # continues the value above
        if header := _SECTION.match(content):
            current = header["section"]
            option_indent = None
            if current == section and not option:
                found = number
        elif match := _OPTION.match(content):
            option_indent = indent
            if current == section and match["option"].lower() == option:
                found = number
    return found


def locate_in_files(*files: str, section: str = SECTION) -> Where:
    """Return a function that locates the options of a section. It reads the files on first use.

    An option of `[supvisors]` is also found in `[rpcinterface:supvisors]`, and by its classic name.

    Args:
        files: the main file, followed by the included files in the order in which they are read.
    """

    @functools.cache
    def texts() -> dict[str, str]:
        return {file: text for file in files if (text := _read(file)) is not None}

    def where(option: str) -> tuple[str, int | None]:
        places = [(section, option)]
        if section == SECTION and option:
            names = (option, *CLASSIC_NAMES.get(option, ()))
            places = [(each, name) for name in names for each in (SECTION, PLUGIN_SECTION)]
        for place in places:
            for file, text in reversed(texts().items()):
                if line := locate(text, *place):
                    return file, line
        return (files[0] if files else ""), None

    return where


def _read(file: str) -> str | None:
    """Return the text of a file, or None on an error, which Supervisor's parser already reports."""
    try:
        with open(file, encoding="utf-8", errors="replace") as stream:
            return stream.read()
    except OSError:
        return None
