"""Parses the XML rules files and Supervisor's rule options into an immutable `ClusterRules`.

Invalid input raises a single `ConfigError` that lists all errors, each with its file, line,
element, value and a hint (docs/internals/semantics.md, section 9).
"""

from __future__ import annotations

import glob
import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Final

from supvisors.config import ConfigError, ConfigProblem, Settings, Where
from supvisors.domain.sections import NO_SECTIONS, GroupSections
from supvisors.rules.cluster_rules import ClusterRules
from supvisors.rules.diagnostics import Diagnostics, in_file_order
from supvisors.rules.lint import lint_rules
from supvisors.rules.self_fence import auto_s
from supvisors.rules.table import BYTES_MAX

__all__ = [
    "NO_XML",
    "ClusterRules",
    "combine_files",
    "find_files",
    "lint_rules",
    "parse_files",
    "parse_rules",
    "read_configured_files",
    "read_file",
]

#: Stands for the rules files of a cluster that has none.
NO_XML: Final = {"no rules file": b"<root/>"}
_SCHEMA_HINT: Final = "Correct the element so that it matches the schema rules.xsd"


def read_file(path: str) -> bytes:
    """Return the content of a rules file, or enough of it to find that it is too large."""
    with open(path, "rb") as stream:
        return stream.read(BYTES_MAX + 1)


def find_files(settings: Settings) -> list[str]:
    """Return the path in `rules_file`, or the sorted files that `rules_files` matches now."""
    if settings.rules_file is not None:
        return [settings.rules_file]
    paths = sorted(path for pattern in settings.rules_files for path in _matches(pattern))
    return list({os.path.realpath(path): path for path in paths}.values())


def _matches(pattern: str) -> list[str]:
    return [path for path in glob.glob(pattern) if os.path.isfile(path)]


def read_configured_files(settings: Settings, where: Where) -> dict[str, bytes]:
    """Return the content of each of this host's rules files, by path. There may be none.

    Args:
        where: locates the options `rules_file` and `rules_files`, for errors.

    Raises:
        ConfigError: a file is unreadable, or a glob matches no file.
    """
    option = "rules_files" if settings.rules_files else "rules_file"
    failures = {
        pattern: "this glob matches no file"
        for pattern in settings.rules_files
        if not _matches(pattern)
    }
    files = {}
    for path in find_files(settings):
        try:
            files[path] = read_file(path)
        except OSError as error:
            failures[path] = f"cannot read the rules file ({error.strerror})"
    if failures:
        hint = "Check the path, and that the agent's user can read the file"
        raise ConfigError(
            tuple(
                ConfigProblem(*where(option), option, path, problem, hint, is_temporary=True)
                for path, problem in failures.items()
            )
        )
    return files


def parse_rules(
    data: bytes, file: str, addresses: Sequence[str] | None
) -> tuple[ClusterRules, tuple[ConfigProblem, ...]]:
    """Parse the contents of a single rules file; see `parse_files`."""
    return parse_files({file: data}, addresses)


def parse_files(
    files: Mapping[str, bytes],
    addresses: Sequence[str] | None,
    settings: Settings | None = None,
    more_errors: Callable[[ClusterRules], Iterable[ConfigProblem]] = lambda _: (),
    sections: GroupSections = NO_SECTIONS,
) -> tuple[ClusterRules, tuple[ConfigProblem, ...]]:
    """Parse one or more files as one set of rules, and return the rules and any warnings.

    Args:
        files: the content of each file, by the name to show in messages.
        addresses: the valid host names, or None to accept any name.
        settings: supplies the other names that `supvisors_list` gives the hosts, and the
            timeouts for the `self_fence` `auto`.
        more_errors: if the files have errors, it examines their valid part, so that the caller's
            own errors are reported in the same run.
        sections: further rules from Supervisor's files. They are not part of `ClusterRules.text`,
            and override the applications of the same names there.

    Raises:
        ConfigError: with all errors, sorted by file and line.
    """
    # Imported here, so that an agent without rules does not load the XML parser.
    from supvisors.rules import reader, rule_set
    from supvisors.rules.resolve import check_references, resolve
    from supvisors.rules.sections import application_element, floating_addresses, without_overridden

    name = ", ".join(files)
    diagnostics = Diagnostics(name)
    try:
        combined = rule_set.combine(files, addresses, settings, diagnostics)
    except ConfigError as error:
        broken = {problem.file for problem in error.problems}
        if others := {file: data for file, data in files.items() if file not in broken}:
            # A broken file may define models and aliases, so unknown names are not errors here.
            root = rule_set.combine(others, None, None, diagnostics).root
            resolve(reader.read(root, None, diagnostics), name, diagnostics)
        raise ConfigError(in_file_order((*error.problems, *diagnostics.problems))) from error
    more = (application_element(*each, diagnostics) for each in sections.items() if each[1])
    from_xml, overridden = without_overridden(combined.root, sections, diagnostics)
    root = replace(combined.root, children=(*from_xml, *more))
    declarations = reader.read(root, addresses, diagnostics)
    check_references(declarations, diagnostics)
    rules = resolve(declarations, name, diagnostics)
    if not diagnostics.problems:
        # The reader should find every schema violation, and has better messages. The schema is
        # authoritative, though, so report anything that the reader has missed.
        for line, reason in combined.schema_errors:
            diagnostics.add_error(line, "", reason, _SCHEMA_HINT)
    if diagnostics.problems:
        problems = (*diagnostics.problems, *more_errors(rules))
        raise ConfigError(in_file_order(problems), tuple(diagnostics.warnings))
    if settings is not None:
        rules = replace(rules, auto_fence_s=auto_s(settings))
    floating = tuple(floating_addresses(sections))
    rules = replace(rules, text=combined.text, overridden=overridden, floating_addresses=floating)
    return rules, tuple(diagnostics.warnings)


def combine_files(
    files: Mapping[str, bytes], addresses: Sequence[str] | None, settings: Settings
) -> bytes:
    """Return the `ClusterRules.text` that `parse_files` would, without validating the rules.

    Raises:
        ConfigError: some files are not XML.
    """
    from supvisors.rules import rule_set

    return rule_set.combine(files, addresses, settings, Diagnostics("")).text
