"""Parses and evaluates `operational_status`, which defines when an application is operational.

The grammar is:

    formula = term {"or" term}
    term    = factor {"and" factor}
    factor  = "not" factor | "(" formula ")" | ("all" | "any") "(" operand ")" | operand
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import lru_cache
from typing import Final, Literal

from supvisors.domain.patterns import compile_pattern

LENGTH_MAX: Final = 1000
NESTING_MAX: Final = 20
#: A quoted operand, a word, or any other single character.
_TOKEN: Final = re.compile(r"""'(?:[^'\\]|\\.)*+'|"(?:[^"\\]|\\.)*+"|\w+|\S""")
_QUOTES: Final = "'\""


@dataclass(frozen=True, slots=True)
class _Operand:
    text: str
    needs_all: bool


@dataclass(frozen=True, slots=True)
class _Operation:
    operator: Literal["not", "and", "or"]
    arguments: tuple[_Operand | _Operation, ...]


_Node = _Operand | _Operation


@dataclass(frozen=True, slots=True)
class Formula:
    """A parsed formula. `operands` has the process names and patterns in it, without quotes."""

    root: _Node
    operands: tuple[str, ...]


@lru_cache(maxsize=256)
def parse_formula(text: str) -> Formula:
    """Parse a formula. This does not check that its operands are valid patterns.

    Raises:
        ValueError: with the reason why the text is not a formula.
    """
    if len(text) > LENGTH_MAX:
        raise ValueError(f"the formula is longer than {LENGTH_MAX} characters")
    parser = _Parser(text)
    root = parser.formula(0)
    parser.expect("", "and, or, or the end")
    return Formula(root, tuple(dict.fromkeys(parser.operands)))


class _Parser:
    """A recursive descent parser. The empty token stands for the end of the text."""

    def __init__(self, text: str) -> None:
        self._tokens: Iterator[str] = iter(_TOKEN.findall(text))
        self._token = next(self._tokens, "")
        self.operands: list[str] = []

    def formula(self, depth: int) -> _Node:
        terms = [self._term(depth)]
        while self._accept("or"):
            terms.append(self._term(depth))
        return terms[0] if len(terms) == 1 else _Operation("or", tuple(terms))

    def expect(self, token: str, description: str) -> None:
        if not self._accept(token):
            raise self._error(description)

    def _term(self, depth: int) -> _Node:
        factors = [self._factor(depth)]
        while self._accept("and"):
            factors.append(self._factor(depth))
        return factors[0] if len(factors) == 1 else _Operation("and", tuple(factors))

    def _factor(self, depth: int) -> _Node:
        if depth > NESTING_MAX:
            raise ValueError(f"the formula has more than {NESTING_MAX} levels of nesting")
        first = self._token
        node: _Node
        if self._accept("not"):
            return _Operation("not", (self._factor(depth + 1),))
        if self._accept("("):
            node = self.formula(depth + 1)
        elif self._accept("all") or self._accept("any"):
            self.expect("(", f"a parenthesis after {first}")
            node = self._operand(needs_all=first == "all")
        else:
            return self._operand(needs_all=True)
        self.expect(")", "a closing parenthesis")
        return node

    def _operand(self, *, needs_all: bool) -> _Operand:
        token = self._token
        if len(token) <= 1 or token[0] not in _QUOTES:
            raise self._error("a process name or pattern between two quotes")
        self._accept(token)
        # As in a Python string, other backslashes stay, so '\d' and '\\d' are the same pattern.
        text = re.sub(r"""\\([\\'"])""", r"\1", token[1:-1])
        self.operands.append(text)
        return _Operand(text, needs_all)

    def _accept(self, token: str) -> bool:
        if self._token != token:
            return False
        self._token = next(self._tokens, "")
        return True

    def _error(self, expected: str) -> ValueError:
        return ValueError(f"expected {expected}, but found {self._token or 'the end'}")


class FormulaTally:
    """The value of one application's formula, which is updated as its processes change.

    It keeps counters for each operand, so the cost of a change does not depend on the number of
    processes. A name is matched against the patterns only once.

    Attributes:
        text: a formula whose operands are valid patterns.
    """

    def __init__(self, text: str) -> None:
        self.text = text
        self._formula = parse_formula(text)
        self._values: dict[str, bool] = {}
        self._operands_of: dict[str, tuple[str, ...]] = {}
        #: For each operand, the number of matching processes that are false and that are true.
        self._counts = {operand: [0, 0] for operand in self._formula.operands}

    def set(self, process: str, value: bool | None) -> None:
        """Record whether a process is true, or with None that it no longer exists."""
        operands = self._operands_of.pop(process, None)
        if operands is None:
            operands = tuple(
                each for each in self._counts if compile_pattern(each).matches_whole(process)
            )
        else:
            before = self._values.pop(process)
            for operand in operands:
                self._counts[operand][before] -= 1
        if value is not None:
            self._values[process] = value
            self._operands_of[process] = operands
            for operand in operands:
                self._counts[operand][value] += 1

    @property
    def is_true(self) -> bool:
        return self._evaluate(self._formula.root)

    def _evaluate(self, node: _Node) -> bool:
        if isinstance(node, _Operation):
            values = map(self._evaluate, node.arguments)
            if node.operator == "not":
                return not next(values)
            return all(values) if node.operator == "and" else any(values)
        if node.text in self._values:
            return self._values[node.text]
        false_count, true_count = self._counts[node.text]
        return true_count > 0 and not (node.needs_all and false_count > 0)
