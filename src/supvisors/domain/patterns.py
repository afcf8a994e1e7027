"""Regular expressions whose matching time is bounded.

Patterns are matched in the agent's event loop, against names that other hosts choose. Python's
matcher backtracks, so both the form of a pattern and the length of a name are limited.
"""

from __future__ import annotations

import bisect
import math
import re
import warnings
from collections.abc import Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import Final, Generic, TypeVar

#: The process groups of Supvisors itself. Only supervisord manages them, and no rule matches them.
OWN_GROUPS: Final = {
    "supvisors": "the Supvisors agent",
    "supvisors_http": "the HTTP server of Supvisors",
}
LENGTH_MAX: Final = 1_000
#: The most combinations of alternatives and optional parts that a pattern may have.
CHOICES_MAX: Final = 1_000
#: The longest name that can match, by the number of `*`, `+` and `{` in the pattern. Each of them
#: multiplies the worst matching time by the length of the name.
NAME_LENGTHS_MAX: Final = (1_000, 1_000, 255, 100)
REPETITIONS_MAX: Final = len(NAME_LENGTHS_MAX) - 1
#: The most steps for one name, which the plainest pattern with three repetitions needs.
_STEPS_MAX: Final = math.comb(NAME_LENGTHS_MAX[-1] + 4, 4)
#: A step stands for one attempt to match this many tokens.
_TOKENS_PER_STEP: Final = 20
#: A pattern is rejected if it could need more steps for a name of this length.
NAME_LENGTH_MIN: Final = 64
#: The most names whose best pattern is remembered. Other hosts can report any number of names.
CACHED_NAMES_MAX: Final = 50_000
HINT: Final = (
    "Use a Python regular expression without backreferences or repeated groups, and with at most "
    rf"{REPETITIONS_MAX} of *, + and {{, for example: ^web_\d+$"
)

#: Splits a valid expression into escapes, sets, comments, openings of groups and single characters.
_TOKEN: Final = re.compile(
    r"\\[0-7]{3}|\\.|\[\^?\]?(?:\\.|[^]\\])*\]|\(\?#(?:\\.|[^)\\])*\)"
    r"|\(\?(?:P=|\(|[aiLmsu]*x)?|[*+?]\??|.",
    re.DOTALL,
)
_BACKREFERENCE: Final = re.compile(r"\\[1-9]|\(\?P=|\(\?\(")
_Value = TypeVar("_Value")


class PatternError(ValueError):
    """A pattern is invalid, or could be too slow. The message gives the reason; see also `HINT`."""


@dataclass(frozen=True, slots=True)
class Pattern:
    """A regular expression that `compile_pattern` has accepted."""

    _regex: re.Pattern[str]
    _name_length_max: int

    def matched_length(self, name: str) -> int | None:
        """Return the length of the first match anywhere in a name, or None if there is none."""
        match = self._regex.search(name) if len(name) <= self._name_length_max else None
        return None if match is None else len(match[0])

    def matches(self, name: str) -> bool:
        """Return whether the pattern matches anywhere in a name."""
        return self.matched_length(name) is not None

    def matches_whole(self, name: str) -> bool:
        """Return whether the pattern matches a name from its first to its last character."""
        return len(name) <= self._name_length_max and self._regex.fullmatch(name) is not None


class Matcher(Generic[_Value]):
    """Finds the pattern that matches the longest text in a name, and caches the result.

    Of patterns that match equally long texts, the first in alphabetical order wins.
    """

    def __init__(self, values: Mapping[str, _Value]) -> None:
        self._patterns = [(compile_pattern(text), values[text]) for text in sorted(values)]
        self._cached = lru_cache(maxsize=CACHED_NAMES_MAX)(self._search)

    def find(self, name: str) -> _Value | None:
        """Return the value of the best pattern for a name, or None if no pattern matches."""
        return self._cached(name) if self._patterns else None

    def _search(self, name: str) -> _Value | None:
        best = None
        longest = -1
        for pattern, value in self._patterns:
            length = pattern.matched_length(name)
            if length is not None and length > longest:
                best = value
                longest = length
        return best


@lru_cache(maxsize=1024)
def compile_pattern(text: str) -> Pattern:
    """Return the compiled form of a Python regular expression.

    Raises:
        PatternError: the text is not a regular expression, or matching it could be too slow.
    """
    if len(text) > LENGTH_MAX:
        raise PatternError(f"the regular expression is longer than {LENGTH_MAX} characters")
    try:
        # Python warns about valid sets such as `[[a]`, whose meaning it may change one day.
        with warnings.catch_warnings(action="ignore"):
            regex = re.compile(text)
    except (re.error, ValueError, OverflowError, RecursionError) as error:
        raise PatternError(f"not a valid regular expression ({error})") from error
    tokens = [token for token in _TOKEN.findall(text) if not token.startswith("(?#")]
    if reason := _why_slow(text, tokens):
        raise PatternError(f"matching could be too slow, because the regular expression {reason}")
    return Pattern(regex, _name_length_max(text, tokens))


def _repetitions(text: str) -> int:
    return sum(map(text.count, "*+{"))


def _why_slow(text: str, tokens: list[str]) -> str:
    """Return why matching a valid regular expression could take too long, or ''."""
    for previous, token in zip(["", *tokens], tokens, strict=False):
        if _BACKREFERENCE.fullmatch(token):
            return "has a backreference"
        if previous == ")" and token[0] in "*+{":
            return "has a repeated group"
        if token.startswith("(?") and token.endswith("x"):
            return "uses the flag x, which can hide a repeated group"
    if _repetitions(text) > REPETITIONS_MAX:
        return f"has more than {REPETITIONS_MAX} of *, + and {{"
    if sum(_choices(tokens)) > CHOICES_MAX:
        return f"has more than {CHOICES_MAX} combinations of alternatives and optional parts"
    if _name_length_max(text, tokens) < NAME_LENGTH_MIN:
        return "is too complex for its number of *, + and {; begin it with ^, or split it"
    return ""


def _name_length_max(text: str, tokens: list[str]) -> int:
    """Return the length of the longest name that an expression matches within `_STEPS_MAX`.

    In the worst case, the matcher tries every choice for every way to divide the name among the
    repetitions and the text before the match.
    """
    choices = _choices(tokens)
    is_anchored = tokens[:1] == ["^"] and len(choices) == 1
    parts = _repetitions(text) + (not is_anchored)
    weight = sum(choices) * math.ceil(len(tokens) / _TOKENS_PER_STEP)
    lengths = range(1, NAME_LENGTHS_MAX[_repetitions(text)] + 1)
    return bisect.bisect(lengths, _STEPS_MAX, key=lambda n: weight * math.comb(n + parts, parts))


def _choices(tokens: list[str]) -> list[int]:
    """Return the most ways through the `|` and `?` of each top-level alternative."""
    # For each open group, the number of ways through each of its alternatives so far.
    groups = [[1]]
    for token in tokens:
        if token[0] == "(":
            groups.append([1])
        elif token == ")":
            ways = sum(groups.pop())
            groups[-1][-1] *= ways
        elif token == "|":
            groups[-1].append(1)
        elif token[0] == "?":
            groups[-1][-1] *= 2
    return groups[0]
