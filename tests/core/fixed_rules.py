"""A rule book built from explicit rules, for tests."""

from __future__ import annotations

from collections.abc import Mapping

from supvisors.model import ApplicationRule, ProcessRule, is_label

_DEFAULT_APPLICATION = ApplicationRule()
_DEFAULT_PROCESS = ProcessRule()


class FixedRules:
    """Looks up rules by exact name.

    Args:
        processes: the process rules by namespec.
        applications: the application rules by name. An application is also managed if one of its
            processes has a rule.
    """

    def __init__(
        self,
        processes: Mapping[str, ProcessRule] | None = None,
        applications: Mapping[str, ApplicationRule] | None = None,
    ) -> None:
        self._processes = dict(processes or {})
        self.applications = dict(applications or {})
        for namespec in self._processes:
            self.applications.setdefault(namespec.partition(":")[0], ApplicationRule())
        self.patterns = ()
        entries = {entry for rule in self._processes.values() for entry in rule.addresses}
        self.labels = sorted(entry[1:] for entry in entries if is_label(entry))

    def is_managed(self, application: str) -> bool:
        return application in self.applications

    def application(self, name: str) -> ApplicationRule:
        return self.applications.get(name, _DEFAULT_APPLICATION)

    def process(self, application: str, name: str) -> ProcessRule:
        return self._processes.get(f"{application}:{name}", _DEFAULT_PROCESS)
