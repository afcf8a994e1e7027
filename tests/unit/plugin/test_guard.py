"""The guard keeps the plugin's exceptions from reaching supervisord.

It counts and logs them by function, limits repeated tracebacks, and prevents forged log entries.
"""

from __future__ import annotations

import functools
from pathlib import Path
from typing import Any

import pytest

from supvisors import plugin
from supvisors.plugin.guard import Guard
from tests.support.messages import internal_errors


def fail(text: str = "boom") -> int:
    raise RuntimeError(text)


@pytest.fixture
def guard(logger: Any) -> Guard:
    guard = Guard()
    guard.log_to(logger)
    return guard


def test_wrapper_passes_arguments_and_result_through() -> None:
    def difference(minuend: int, *, subtrahend: int) -> int:
        return minuend - subtrahend

    guarded = Guard().wrap(difference, 0)
    assert guarded(5, subtrahend=3) == 2
    assert guarded.__name__ == "difference"


def test_exception_is_logged_and_the_default_is_returned(guard: Guard, logger: Any) -> None:
    assert guard.wrap(fail, 7)("the disk is gone") == 7
    assert guard.failures == {"fail": 1}
    logged = logger.getvalue().decode()
    (entry,) = internal_errors(logged)
    assert entry.startswith("CRIT supvisors: ")
    assert "in fail;" in entry
    assert "Traceback" in logged
    assert "RuntimeError: the disk is gone" in logged


def test_errors_are_counted_by_function(guard: Guard) -> None:
    class Outer:
        def method(self) -> None:
            raise ValueError

    guard.wrap(fail, 0)()
    guard.wrap(fail, 0)()
    guard.wrap(Outer().method, None)()
    prefix = "test_errors_are_counted_by_function.<locals>."
    assert guard.failures == {"fail": 2, f"{prefix}Outer.method": 1}


def test_an_error_before_there_is_a_logger_is_logged_once_there_is_one(logger: Any) -> None:
    """The first errors can only happen while supervisord reads its configuration."""
    guard = Guard()
    for _ in range(Guard.TRACEBACKS_LOGGED + 20):
        assert guard.wrap(fail, None)("too early") is None
    guard.log_to(logger)
    guard.log_to(logger)
    assert guard.failures == {"fail": Guard.TRACEBACKS_LOGGED + 20}
    assert logger.getvalue().decode().count("RuntimeError: too early") == Guard.TRACEBACKS_LOGGED


def test_repeated_error_is_counted_but_no_longer_logged_after_a_limit(
    guard: Guard, logger: Any
) -> None:
    guarded = guard.wrap(fail, 0)
    for _ in range(Guard.TRACEBACKS_LOGGED + 20):
        guarded()
    logged = logger.getvalue().decode()
    assert logged.count("Traceback") == Guard.TRACEBACKS_LOGGED
    assert logged.count("are counted but not logged") == 1
    assert logged.rindex("are counted but not logged") > logged.rindex("CRIT")
    assert guard.failures["fail"] == Guard.TRACEBACKS_LOGGED + 20


def test_one_repeated_error_does_not_hide_another(guard: Guard, logger: Any) -> None:
    for _ in range(Guard.TRACEBACKS_LOGGED + 1):
        guard.wrap(fail, 0)("the first")
    guard.wrap(int, 0)("the other")
    assert "the other" in logger.getvalue().decode()


@pytest.mark.parametrize("text", ["100% of %(memory)s", "{braces}", "caf\xe9", "\udc80 lone"])
def test_exception_with_special_characters_is_handled(guard: Guard, text: str) -> None:
    assert guard.wrap(fail, 0)(text) == 0


def test_a_percent_sign_is_logged_as_it_is(guard: Guard, logger: Any) -> None:
    guard.wrap(fail, 0)("100% of %(memory)s")
    assert "RuntimeError: 100% of %(memory)s" in logger.getvalue().decode()


def test_a_callable_without_a_name_of_its_own_is_guarded_too(guard: Guard) -> None:
    assert guard.wrap(functools.partial(fail, "boom"), 3)() == 3
    assert sum(guard.failures.values()) == 1


FORGED = "a wish\n2026-01-01 00:00:00,000 CRIT forged\x1b[2J"


def test_log_message_is_escaped_to_one_printable_line(guard: Guard, logger: Any) -> None:
    guard.log("warn", FORGED)
    (line,) = logger.getvalue().decode().splitlines()
    assert line == f"WARN supvisors: {FORGED}".replace("\n", "␊").replace("\x1b", "␛")
    guard.detach_logger()
    guard.log("warn", "nobody hears it")
    assert b"nobody" not in logger.getvalue()


def test_exception_text_cannot_forge_a_log_entry(guard: Guard, logger: Any) -> None:
    guard.wrap(fail, None)(FORGED)
    first, *others = logger.getvalue().decode().splitlines()
    assert first.startswith("CRIT supvisors: ")
    assert all(line.startswith("  ") for line in others)
    assert "\x1b" not in first + "".join(others)


def test_the_plugin_writes_to_the_log_through_the_guard_alone() -> None:
    package = Path(plugin.__file__).parent
    assert [
        path.name
        for path in sorted(package.glob("*.py"))
        if "options.logger" in path.read_text("utf-8") and path.name != "__init__.py"
    ] == []
