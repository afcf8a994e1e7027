"""Finds warnings by their code and subject, so that tests do not depend on their wording."""

from __future__ import annotations

from supvisors.core import ClusterView
from supvisors.domain.notice import Notice


def warned(view: ClusterView, code: str = "", subject: str = "") -> list[Notice]:
    """Return the warnings that have a code and a subject; '' matches any."""
    return [e for e in view.notices if code in ("", e.code) and subject in ("", e.subject)]
