"""Parses a `[supvisors]` section for a fixed host."""

from __future__ import annotations

from supvisors.config import (
    OPTIONS,
    ConfigProblem,
    HostFacts,
    Settings,
    parse_settings,
)

HOST = HostFacts(("alpha", "localhost"), ("127.0.0.1", "192.0.2.7"))
FILE = "/etc/supervisord.conf"
LINES = {option.name: number for number, option in enumerate(OPTIONS, start=10)}


def parse(
    options: dict[str, str],
    problems: dict[str, str] | None = None,
    identifier: str = "supervisor",
    host: HostFacts = HOST,
) -> tuple[Settings, tuple[ConfigProblem, ...]]:
    return parse_settings(
        options,
        problems or {},
        where=lambda option: (FILE, LINES.get(option)),
        identifier=identifier,
        host=host,
    )
