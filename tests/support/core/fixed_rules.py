"""A rule book built from explicit rules, for tests."""

from __future__ import annotations

from collections.abc import Mapping

from supvisors.domain.rules import ApplicationRule, ProcessRule, is_label
from supvisors.domain.runs import GroupRule

_DEFAULT_APPLICATION = ApplicationRule()
_DEFAULT_PROCESS = ProcessRule()


class FixedRules:
    """Looks up rules by exact name.

    Args:
        processes: the process rules by namespec.
        applications: the application rules by name. An application is also managed if one of its
            processes has a rule.
        has_patterns: list the applications in `patterns` instead of in `applications`.
    """

    def __init__(
        self,
        processes: Mapping[str, ProcessRule] | None = None,
        applications: Mapping[str, ApplicationRule] | None = None,
        *,
        has_patterns: bool = False,
    ) -> None:
        self._processes = dict(processes or {})
        self._applications = dict(applications or {})
        for namespec in self._processes:
            self._applications.setdefault(namespec.partition(":")[0], ApplicationRule())
        self.applications = () if has_patterns else tuple(self._applications)
        self.patterns = tuple(f"^{name}$" for name in self._applications if has_patterns)
        self.group_rules = [
            GroupRule(f"^{name}$" if has_patterns else name, has_patterns, bool(rule.failover))
            for name, rule in self._applications.items()
        ]
        self.has_fencing = any(each.has_failover for each in self.group_rules) or any(
            rule.self_fence for rule in self._processes.values()
        )
        entries = {entry for rule in self._processes.values() for entry in rule.addresses}
        self.labels = sorted(entry[1:] for entry in entries if is_label(entry))

    def is_managed(self, application: str) -> bool:
        return application in self._applications

    def application(self, name: str) -> ApplicationRule:
        return self._applications.get(name, _DEFAULT_APPLICATION)

    def process(self, application: str, name: str) -> ProcessRule:
        return self._processes.get(f"{application}:{name}", _DEFAULT_PROCESS)
