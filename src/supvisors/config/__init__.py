"""Parses the options of `[supvisors]` into immutable settings.

All errors are reported together, each with its file, option, value and a hint. Unknown options are
errors (docs/internals/semantics.md, section 10).
"""

from supvisors.config.addresslist import AddressEntry, HostFacts, leaves_loopback
from supvisors.config.digests import digests, shared_options
from supvisors.config.locate import Where, locate, locate_in_files
from supvisors.config.problem import ConfigError, ConfigProblem
from supvisors.config.settings import Settings, parse_settings
from supvisors.config.table import BUS_PORT_OFFSETS, EVENT_HOST, OPTIONS, PROBE_PORT_OFFSET, Option
from supvisors.domain.rules import ConciliationStrategy, StartingStrategy

__all__ = [
    "BUS_PORT_OFFSETS",
    "EVENT_HOST",
    "OPTIONS",
    "PROBE_PORT_OFFSET",
    "AddressEntry",
    "ConciliationStrategy",
    "ConfigError",
    "ConfigProblem",
    "HostFacts",
    "Option",
    "Settings",
    "StartingStrategy",
    "Where",
    "digests",
    "leaves_loopback",
    "locate",
    "locate_in_files",
    "parse_settings",
    "shared_options",
]
