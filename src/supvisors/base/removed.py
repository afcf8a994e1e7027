"""The names that version 2.0 has removed from the APIs, and their replacements."""

from __future__ import annotations

from typing import Final

REPLACEMENTS: Final = {
    "command": {"get_board": "get_summary", "reload_rules": "apply_rules"},
    "route": {
        "/api/v1/board": "/api/v1/summary",
        "/api/v1/happenings": "/api/v1/cluster/history",
        "/api/v1/rules/reload": "/api/v1/rules/apply",
        "/api/v1/site/invite": "/api/v1/cluster/invite",
        "/api/v1/site/remove": "/api/v1/cluster/remove",
        "/api/v1/site/restart": "/api/v1/cluster/restart",
        "/api/v1/site/shutdown": "/api/v1/cluster/shutdown",
    },
    "header": {"board": "summary", "happening": "history"},
    "supervisorctl command": {"sboard": "ssummary"},
}


def removal_message(kind: str, name: str) -> str:
    """Return the error message for a removed name, or '' if the name was not removed."""
    if replacement := REPLACEMENTS.get(kind, {}).get(name):
        return f"the {kind} {name} was removed in Supvisors 2.0. Hint: use {replacement}"
    return ""
