"""The configuration file of the hosts, which Supervisor's parser and the plugin's hook read."""

from __future__ import annotations

import functools
from dataclasses import dataclass, replace
from types import SimpleNamespace
from typing import Final

from supervisor.options import ProcessGroupConfig, ServerOptions, UnhosedConfigParser

from supvisors.plugin.config.config_hook import PYTHON_COMMAND
from supvisors.plugin.config.definitions import attach_digests
from supvisors.plugin.config.rule_sections import attach_sections
from tests.support.sim.releases import Version

STORE: Final = "shop:store"
WEB: Final = "shop:web"
WORKERS: Final = "shop:worker_0", "shop:worker_1"
JOB: Final = "shop:report"
SHOP: Final = STORE, WEB, *WORKERS, JOB
#: The processes whose command differs in each release.
RELEASED: Final = WEB, *WORKERS, JOB

_TEXT: Final = """
[group:shop]
programs = store, web, worker, report

[program:store]
command = /usr/bin/store
readiness = tcp=6379 within=10

[program:web]
command = /srv/shop/{release}/web
requires = :store
readiness = tcp=8000 within=10

[program:worker]
command = /srv/shop/{release}/worker
process_name = worker_%(process_num)d
numprocs = 2
requires = :store

[program:report]
command = /srv/shop/{release}/report
requires = :store
schedule = 30 2 * * *
autostart = false
startsecs = 0

[program:blog]
command = /srv/blog/blog
failover = together
expected_loading = 30
"""


@dataclass(frozen=True)
class Release(Version):
    """The content of the file, and of the directory that its commands name.

    Attributes:
        options: the header, name and value of each further option. A later one replaces an earlier.
        lacks_web: the web server's executable has not been copied.
    """

    options: tuple[tuple[str, str, str], ...] = ()
    lacks_web: bool = False

    def with_option(self, header: str, name: str, value: str) -> Release:
        return replace(self, options=(*self.options, (header, name, value)))

    def next(self) -> Release:
        """Return a working release with other commands and the same options."""
        return Release(self.number + 1, options=self.options)


@functools.cache
def parsed(release: Release) -> dict[str, ProcessGroupConfig]:
    """Return the groups of a release by name, with their rule options and digests."""
    options = ServerOptions()
    options.configfile = "supervisord.conf"
    options.configroot = SimpleNamespace(supervisord=SimpleNamespace(environment={}))

    parser = UnhosedConfigParser()
    parser.read_string(_TEXT.format(release=release.number))
    for header, name, value in release.options:
        parser.set(header, name, value)

    groups = options.process_groups_from_parser(parser)
    attach_sections(options, parser, groups, PYTHON_COMMAND)
    attach_digests(options, groups)
    return {group.name: group for group in groups}
