"""The section `[supvisors]`: any text, as Supervisor's parser and the plugin read it.

The promise: supervisord reads its configuration, and the agent finds settings, or mistakes that
each name the option, on one line.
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
from tests.fuzz.door import HttpServer, bend

VALUES: Final = (
    *("alpha", "<alpha>127.0.0.1:65001, <beta>[::1]:65011", "alpha, beta, gamma", "true", "off"),
    *("0", "1", "65002", "-1", "99999999999999999999", "1e3", "50MB", "\u0661"),
    *("%(here)s/x", "%(ENV_HOME)s", "%(x", "%", "%%", "/x", "x/../y", "nobody", "info"),
    *("LESS_LOADED", "STOP", "\x1b[2J", "a\n  b", "; x", "# y", "=", ":", "'", ""),
)
HOST: Final = HostFacts(("alpha", "localhost"), ("127.0.0.1",))


class Options(HttpServer):
    """See the card."""

    def __init__(self, chance: random.Random, directory: Path) -> None:
        super().__init__(chance, directory)
        self._names = [option.name for option in OPTIONS]

    def turn(self) -> str:
        chance = self.chance
        names = chance.sample(self._names, chance.randint(0, 6))
        text = f"[{SECTION}]\n" + "".join(f"{n} = {chance.choice(VALUES)}\n" for n in names)
        if chance.random() < 0.5:
            data = text.encode()
            text = bend(data, [data], chance, [v.encode() for v in VALUES]).decode(errors="replace")
        self.given = text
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
                identifier=chance.choice(("alpha", "supervisor", "\u00e9")),
                host=HOST,
            )
        except ConfigError as error:
            for mistake in error.mistakes:
                assert str(mistake).isprintable(), str(mistake)
            return "mistakes"
        return "settings"
