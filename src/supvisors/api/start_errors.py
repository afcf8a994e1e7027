"""Derives from the check of a host's configuration whether that host could start again."""

from __future__ import annotations

from supvisors.api.results import CheckBody


def start_errors(check: CheckBody) -> list[str]:
    """Return the errors that would keep supervisord or its agent from starting.

    Version 3.0.0b3 does not distinguish them, so all errors of such a host count.
    """
    errors = [each["text"] for each in check["findings"] if each["severity"] == "fault"]
    return check.get("start_errors", errors)
