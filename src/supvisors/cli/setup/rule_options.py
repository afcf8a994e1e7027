"""Warns about rule options that have no effect, because Supervisor ignores unknown options."""

from __future__ import annotations

from collections.abc import Iterator

from supvisors.cli.setup.places import problem_at
from supvisors.cli.setup.supervisor_conf import ParsedConf
from supvisors.config import ConfigProblem
from supvisors.domain.sections import similar_option
from supvisors.rules.ignored_options import unread_problem


def ignored_option_warnings(reading: ParsedConf) -> Iterator[ConfigProblem]:
    """Yield a warning for each rule option that is misspelled, misplaced or without `failover`."""
    if reading.errors:
        return  # a group that Supervisor has rejected would seem to have no `failover`

    for option in reading.unread_options:
        if problem := unread_problem(option):
            yield problem
        if problem or option.continues:
            continue
        hint = (
            f"If you meant {similar_option(option.name)}, correct the spelling. Ignore this if "
            "another plugin reads it"
        )
        yield problem_at(reading, option.header, option.name, "this option is unknown", hint)
