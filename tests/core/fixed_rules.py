"""Rules that a test writes out one by one."""

from __future__ import annotations

from collections.abc import Mapping

from supvisors.model import ApplicationRule, ProcessRule

_DEFAULT_APPLICATION = ApplicationRule()
_DEFAULT_PROCESS = ProcessRule()


class FixedRules:
    """Rules by name.

    Args:
        processes: by namespec.
        applications: by name. One is also managed when a process of it has a rule.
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

    def is_managed(self, application: str) -> bool:
        return application in self.applications

    def application(self, name: str) -> ApplicationRule:
        return self.applications.get(name, _DEFAULT_APPLICATION)

    def process(self, application: str, name: str) -> ProcessRule:
        return self._processes.get(f"{application}:{name}", _DEFAULT_PROCESS)
