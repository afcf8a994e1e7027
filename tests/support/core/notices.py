"""Finds warnings by their code and subject, so that tests do not depend on their wording."""

from __future__ import annotations

from supvisors.core import ClusterView
from supvisors.domain.notice import Notice
from tests.support.messages import assert_mentions


def warned(view: ClusterView, code: str = "", subject: str = "") -> list[Notice]:
    """Return the warnings that have a code and a subject; '' matches any."""
    return [e for e in view.notices if code in ("", e.code) and subject in ("", e.subject)]


def assert_warns(view: ClusterView, code: str, *facts: str) -> None:
    """Assert that exactly one warning has a code, and that it mentions the facts in this order."""
    found = warned(view, code)
    assert len(found) == 1, f"expected one {code} in {view.notices}"
    assert_mentions(found[0], *facts)


def assert_only_warning(view: ClusterView, code: str, *facts: str) -> None:
    """Assert the same as `assert_warns`, and that there is no other warning."""
    assert len(view.notices) == 1, view.notices
    assert_warns(view, code, *facts)
