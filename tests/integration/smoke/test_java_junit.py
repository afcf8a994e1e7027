"""Runs the JUnit tests of the Java client through Maven."""

from __future__ import annotations

import pytest

from tests.integration.clients.test_java import MAVEN, build
from tests.support.client.builds import run

pytestmark = pytest.mark.needs("java")


def test_junit_tests_pass() -> None:
    build()
    run(*MAVEN, "surefire:test", "-DfailIfNoTests")
