"""Finds the applications with `failover` in the rules files, before the agent has started.

Supervisor's `autostart` does not wait for the agent. Only the agent validates the rules.
"""

from __future__ import annotations

import glob
import os
from collections.abc import Mapping
from typing import Final
from xml.etree import ElementTree

from supvisors.domain.runs import GroupRule
from supvisors.files.reading import opened

#: The agent rejects a larger file.
BYTES_MAX: Final = 1024 * 1024


def read_group_rules(options: Mapping[str, str]) -> list[GroupRule]:
    """Return the `<application>` elements of the files that the options of `[supvisors]` name.

    Raises:
        OSError, ValueError, SyntaxError: a file is unreadable or malformed.
    """
    paths = [path for each in options.get("rules_files", "").split() for path in glob.glob(each)]
    rules = []
    for path in filter(os.path.isfile, (options.get("rules_file", "").strip(), *paths)):
        with opened(path) as stream:
            text = stream.read(BYTES_MAX).decode()
        if "<!ENTITY" in text or "\0" in text:
            raise ValueError("entities could exhaust the memory of supervisord")
        for node in ElementTree.fromstring(text).iterfind("application"):
            has_failover = node.find("failover") is not None
            name = node.get("name", "")
            rules.append(GroupRule(name or node.get("pattern", ""), not name, has_failover))
    return rules
