"""Expansion of `%(name)s` in configuration values, without revealing the environment.

Supervisor expands a value with `text % names`, where `names` contains the whole environment.
Python reads the `% s` in `100% service` as a conversion without a name and replaces it with that
entire dictionary. Supervisor's error messages also list all names and quote the value.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

#: Matches every `%`. Width and precision have at most three digits, to bound the result's size.
_PERCENT: Final = re.compile(
    r"%(?:%|\((?P<name>[^()]+)\)[-+ #0]*[0-9]{0,3}(?:\.[0-9]{0,3})?[hlL]?[diouxXeEfFgGcrsa])?"
)
#: The expansion that gives each process of a program its own value.
PROCESS_NUM: Final = re.compile(r"%\(process_num\)[-+ #0]*[0-9]{0,3}(?:\.[0-9]{0,3})?[dis]")
#: The start of Supervisor's dictionary of names. Its quotes may have been escaped or removed.
_DICTIONARY: Final = r"(?s)(?<!\$)\{\\?'?(?:here|ENV_[^\s:']+)\\?'?:.*"
_KEY_VALUE_PAIRS: Final = r"(?s)(?<=key/value pairs) in value '.*?'(?= in section '|\Z)"


class ExpansionError(ValueError):
    """A value cannot be expanded. The message never quotes the value, which may be a secret.

    Attributes:
        option: `section.option`, or only the option where Supervisor does not give the section.
        problem: the cause.
        fix: the remedy, as a sentence without its full stop.
    """

    def __init__(self, option: str, problem: str, fix: str) -> None:
        super().__init__(f"{option}: {problem}. {fix}")
        self.option = option
        self.problem = problem
        self.fix = fix


def expand(text: str, names: Mapping[str, object], option: str) -> str:
    """Return `text` with `%%` and forms such as `%(name)s` or `%(name)02d` replaced.

    Raises:
        ExpansionError: `text` has any other `%`, an undefined name or an unsuitable conversion.
    """

    def replace(match: re.Match[str]) -> str:
        form = match[0]
        name = match["name"]
        if form == "%%":
            return "%"
        if name is None:
            problem = "a % is not part of an expansion such as %(here)s"
            raise ExpansionError(option, problem, "Write %% for a percent sign")
        if name not in names:
            fix = "Use a defined name, such as %(here)s, or %(ENV_X)s for an environment variable X"
            raise ExpansionError(option, f"{form} is not defined", fix)
        try:
            return form % {name: names[name]}
        except (TypeError, ValueError, OverflowError):
            problem = f"{form} uses a format that does not match the type of the value"
            raise ExpansionError(option, problem, f"Use %({name})s") from None

    return _PERCENT.sub(replace, text)


def expand_known(text: str, names: Mapping[str, object]) -> str:
    """Return `text` like `expand`, but with each `%` unchanged that `expand` would reject.

    A URL may thus have `%20`, and the agent can expand the `%(host)s` of a check later.
    """

    def replace(match: re.Match[str]) -> str:
        try:
            return expand(match[0], names, "")
        except ExpansionError:
            return match[0]

    return _PERCENT.sub(replace, text)


def with_process_num(text: str, process_num: int) -> str:
    """Return a text in which all other names have been expanded, for one process."""
    return PROCESS_NUM.sub(lambda form: form[0] % {"process_num": process_num}, text)


@contextlib.contextmanager
def strict_expansion(supervisor_options: Any) -> Iterator[None]:
    """Make the module `supervisor.options` use our `expand` for the duration of the block.

    Use this when we report the outcome of Supervisor's parser. Its messages quote expanded values
    in too many forms to remove the environment afterwards, and it has no setting for this.
    """
    original = supervisor_options.expand
    supervisor_options.expand = expand
    try:
        yield
    finally:
        supervisor_options.expand = original


def without_environment(text: str) -> str:
    """Return a message or value from Supervisor without the environment variables in it.

    supervisord reads its own options at startup, where `strict_expansion` does not apply, so a
    command that it quotes may contain the environment. It also quotes an invalid `environment`.
    """
    text = re.sub(_KEY_VALUE_PAIRS, " in the option environment", text)
    return re.sub(_DICTIONARY, "[environment omitted: write %% for % in supervisord.conf]", text)
