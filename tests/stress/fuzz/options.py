"""Fuzzes `[supvisors]` and `[supvisors_check:NAME]`, as read by Supervisor's parser and the plugin.

The result must be settings, or single-line configuration errors that each name the option.
"""

from __future__ import annotations

import configparser
import random
from pathlib import Path
from typing import Final

from supervisor.options import UnhosedConfigParser

from supvisors.config import OPTIONS, ConfigError, HostFacts, parse_settings
from supvisors.config.classic import ClassicContext
from supvisors.config.locate import CLASSIC_NAMES, locate
from supvisors.plugin.config.config_hook import (
    CHECK_PREFIX,
    PLUGIN_SECTION,
    SECTION,
    check_command,
    collect,
    collect_checks,
)
from tests.stress.fuzz.target import FuzzTarget, mutate

VALUES: Final = (
    *("alpha", "<alpha>127.0.0.1:65001, <beta>[::1]:65011", "alpha, beta, gamma", "true", "off"),
    *("0", "1", "65002", "-1", "99999999999999999999", "1e3", "50MB", "\u0661"),
    *("%(here)s/x", "%(ENV_HOME)s", "%(x", "%", "%%", "/x", "x/../y", "nobody", "info"),
    *("LESS_LOADED", "STOP", "\x1b[2J", "a\n  b", "; x", "# y", "=", ":", "'", ""),
    *("<alpha>localhost:9001:, localhost::7000,", "alpha, Alpha:9002", "LIST, TIMEOUT", "AUTO"),
)
CLASSIC_OPTIONS: Final = (
    *(name for names in CLASSIC_NAMES.values() for name in names),
    *("event_link", "synchro_options", "disabilities_file", "multicast_ttl", "stats_histo"),
)
HOST: Final = HostFacts(("alpha", "localhost"), ("127.0.0.1",))


class Options(FuzzTarget):
    """Parses one random section per step."""

    def __init__(self, rng: random.Random, directory: Path) -> None:
        super().__init__(rng, directory)
        self._names = [*(option.name for option in OPTIONS), *CLASSIC_OPTIONS]

    def try_input(self) -> str:
        rng = self.rng
        text = rng.choice(("", "[inet_http_server]\nport = :9001\n"))
        for section in (SECTION, PLUGIN_SECTION):
            names = rng.sample(self._names, rng.randint(0, 3))
            text += f"[{section}]\n" + "".join(f"{n} = {rng.choice(VALUES)}\n" for n in names)
        text += f"[{CHECK_PREFIX}ping]\ncommand = {rng.choice(VALUES)}\n"
        if rng.random() < 0.5:
            data = text.encode()
            text = mutate(data, [data], rng, [v.encode() for v in VALUES]).decode(errors="replace")
        self.last_input = text
        parser = UnhosedConfigParser()
        try:
            parser.read_string(text)
        except (configparser.Error, ValueError):  # supervisord refuses such a file
            return "no configuration"
        checks = collect_checks(parser, "a.conf", "/etc", {"ENV_HOME": "/x"})
        argv, reason = check_command(checks, "ping")
        assert bool(argv) != bool(reason)
        collected = collect(parser, "a.conf", "/etc", {"ENV_HOME": "/x"})
        try:
            parse_settings(
                collected.options,
                collected.problems,
                where=lambda option: ("a.conf", locate(text, SECTION, option)),
                identifier=rng.choice(("alpha", "supervisor", "\u00e9")),
                host=HOST,
                classic=ClassicContext(**collected.classic),
            )
        except ConfigError as error:
            for problem in error.problems:
                assert str(problem).isprintable(), str(problem)
            return "mistakes"
        return "settings"
