"""Fuzzes the `[supvisors]` section, as read by Supervisor's parser and the plugin.

The result must be settings, or single-line configuration errors that each name the option.
"""

from __future__ import annotations

import configparser
import random
from pathlib import Path
from typing import Final

from supervisor.options import UnhosedConfigParser

from supvisors.config import OPTIONS, ConfigError, HostFacts, parse_settings
from supvisors.config.locate import locate
from supvisors.plugin.config_hook import SECTION, collect
from tests.fuzz.target import FuzzTarget, mutate

VALUES: Final = (
    *("alpha", "<alpha>127.0.0.1:65001, <beta>[::1]:65011", "alpha, beta, gamma", "true", "off"),
    *("0", "1", "65002", "-1", "99999999999999999999", "1e3", "50MB", "\u0661"),
    *("%(here)s/x", "%(ENV_HOME)s", "%(x", "%", "%%", "/x", "x/../y", "nobody", "info"),
    *("LESS_LOADED", "STOP", "\x1b[2J", "a\n  b", "; x", "# y", "=", ":", "'", ""),
)
HOST: Final = HostFacts(("alpha", "localhost"), ("127.0.0.1",))


class Options(FuzzTarget):
    """Parses one random section per step."""

    def __init__(self, rng: random.Random, directory: Path) -> None:
        super().__init__(rng, directory)
        self._names = [option.name for option in OPTIONS]

    def try_input(self) -> str:
        rng = self.rng
        names = rng.sample(self._names, rng.randint(0, 6))
        text = f"[{SECTION}]\n" + "".join(f"{n} = {rng.choice(VALUES)}\n" for n in names)
        if rng.random() < 0.5:
            data = text.encode()
            text = mutate(data, [data], rng, [v.encode() for v in VALUES]).decode(errors="replace")
        self.last_input = text
        parser = UnhosedConfigParser()
        try:
            parser.read_string(text)
        except (configparser.Error, ValueError):  # supervisord refuses such a file
            return "no configuration"
        collected = collect(parser, "a.conf", "/etc", {"ENV_HOME": "/x"})
        try:
            parse_settings(
                collected.options,
                collected.problems,
                where=lambda option: ("a.conf", locate(text, SECTION, option)),
                identifier=rng.choice(("alpha", "supervisor", "\u00e9")),
                host=HOST,
            )
        except ConfigError as error:
            for problem in error.problems:
                assert str(problem).isprintable(), str(problem)
            return "mistakes"
        return "settings"
