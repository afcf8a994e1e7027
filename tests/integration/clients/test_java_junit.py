"""Runs the JUnit tests of the Java client through Maven."""

from __future__ import annotations

import pytest

from tests.support.client.builds import run
from tests.support.client.java import MAVEN, build

pytestmark = pytest.mark.needs("java")


def test_junit_tests_pass() -> None:
    build()
    run(*MAVEN, "surefire:test", "-DfailIfNoTests")
