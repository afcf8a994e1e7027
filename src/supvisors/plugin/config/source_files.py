"""Records which files define each group, so that an update can recognise a damaged copy.

Supervisor treats an included file that is empty or unreadable like one without programs. Loading
it would remove them.
"""

from __future__ import annotations

import glob
import os
import platform
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Final

from supervisor.options import ProcessGroupConfig, ServerOptions, UnhosedConfigParser

from supvisors.plugin.config.rule_sections import check_commands_of
from supvisors.text.expansion import expand

_HEADER: Final = re.compile(r"^\s*\[([^]\n]+)\]", re.MULTILINE)


def attach_files(
    options: ServerOptions, parser: UnhosedConfigParser, groups: Iterable[ProcessGroupConfig]
) -> None:
    """Store the result of `files_of` in groups that have just been parsed.

    `options.supvisors_files` gets each file that exists, with a phrase such as "is empty" if it has
    no content, and otherwise with ''.
    """
    options.supvisors_files = {}

    # Supervisor knows only the first file of a section, but later ones may add options to it.
    by_header: defaultdict[str, set[str]] = defaultdict(set)
    for path in filter(os.path.isfile, _paths(options, parser)):
        try:
            with open(path, encoding="utf-8-sig", errors="replace") as stream:
                text = stream.read()
        except OSError as error:
            options.supvisors_files[path] = f"cannot be read ({error.strerror})"
            continue

        options.supvisors_files[path] = "" if text.strip() else "is empty"
        for header in _HEADER.findall(text):
            by_header[header.replace(" ", "")].add(path)

    for group in groups:
        headers = (each.replace(" ", "") for each in _headers(group))
        group.supvisors_files = frozenset(path for each in headers for path in by_header[each])


def files_of(group: ProcessGroupConfig | None) -> frozenset[str]:
    """Return the files that had a section of a group when it was last read."""
    return getattr(group, "supvisors_files", frozenset())


def _paths(options: ServerOptions, parser: UnhosedConfigParser) -> Iterator[str]:
    """Yield the main file, and the files that `[include]` matches."""
    main = os.path.abspath(str(options.configfile))
    yield main

    names = {"here": options.here, "host_node_name": platform.node(), **options.environ_expansions}
    for pattern in expand(parser.get("include", "files", fallback=""), names, "files").split():
        yield from glob.glob(os.path.join(os.path.dirname(main), pattern))


def _headers(group: ProcessGroupConfig) -> Iterator[str]:
    yield f"group:{group.name}"
    yield f"program:{group.name}"  # with `numprocs = 0`, no process names it
    if group.name in ("supvisors", "supvisors_http"):  # the plugin generates their sections
        yield from ("supvisors", "rpcinterface:supvisors")
    for config in group.process_configs:
        yield config.supvisors_section
        yield from (f"supvisors_check:{name}" for name in check_commands_of(config))
