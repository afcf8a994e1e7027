"""The names that the options of a program or group can expand, which are those of `command`."""

from __future__ import annotations

import platform
import re
from contextlib import suppress
from typing import Final

from supervisor.datatypes import dict_of_key_value_pairs
from supervisor.options import ServerOptions, UnhosedConfigParser

from supvisors.text.expansion import PROCESS_NUM, expand_known

#: Stands for a `%(process_num)d` while `environment` is split, which needs quotes around a `%`.
_PLACEHOLDER: Final = "__process_num_{}__"


def fixed_names(
    options: ServerOptions, parser: UnhosedConfigParser, header: str, group: str
) -> dict[str, object]:
    """Return the names of a section, apart from `process_num` and the environment variables."""
    names: dict[str, object] = {
        "here": options.here,
        "host_node_name": platform.node(),
        "group_name": group,
        "program_name": header.partition(":")[2].strip(),
    }
    with suppress(ValueError):  # a group's section may have any text there
        names["numprocs"] = int(parser.saneget(header, "numprocs", "1", expansions=names))
    return names


def variable_names(
    options: ServerOptions, parser: UnhosedConfigParser, header: str, group: str
) -> dict[str, str]:
    """Return the value of each `ENV_NAME` in a section. A `%(process_num)d` in it is kept."""
    written = parser.get(header, "environment", fallback="")
    if not written or header.startswith("group:"):
        return options.environ_expansions

    forms = PROCESS_NUM.findall(written)
    written = PROCESS_NUM.sub(lambda form: _PLACEHOLDER.format(forms.index(form[0])), written)
    names = fixed_names(options, parser, header, group) | options.environ_expansions
    try:
        variables = dict_of_key_value_pairs(expand_known(written, names))
    except ValueError:  # an unquoted `%(process_num)x` must not cost all groups their options
        return options.environ_expansions

    placeholder = re.compile(_PLACEHOLDER.format("([0-9]+)"))
    return options.environ_expansions | {
        f"ENV_{name}": placeholder.sub(lambda found: forms[int(found[1])], value)
        for name, value in variables.items()
    }
