"""Expands the options of a hook with the variables of its `environment_file`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from supvisors.domain.sections import ENVIRONMENT_FILE
from supvisors.plugin.config.expanded_options import expand_options
from supvisors.plugin.environment.reading import Content

#: The options and variables of all hooks reach the HTTP server in one variable of 128 KiB.
VARIABLES_LENGTH_MAX: Final = 16 * 1024


def hook_fields(
    written: Mapping[str, str], names: Mapping[str, object], content: Content
) -> dict[str, Any]:
    """Return the `options`, the `problems` and the `environment` of a hook's section.

    Args:
        names: the other expansions, which a variable of the file overrides.
    """
    variables = dict(content.values)
    problem = content.problem and f"{content.problem}; {content.hint}"
    if sum(map(len, (*variables, *variables.values()))) > VARIABLES_LENGTH_MAX:
        variables = {}
        problem = "the file has more than 16 KiB of variables; give the hook a file of its own"

    own = {f"ENV_{name}": value for name, value in variables.items()}
    options, problems = expand_options(written, {**names, **own})

    # A password may contain the sign with which the template's own variables begin.
    if "template" in written:
        literal = {name: value.replace("$", "$$") for name, value in own.items()}
        options |= expand_options({"template": written["template"]}, {**names, **literal})[0]

    if problem:
        problems[ENVIRONMENT_FILE] = problem
    return {"options": options, "problems": problems, "environment": variables}
