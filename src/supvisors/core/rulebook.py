"""The interface through which the core reads rules, whatever their source.

Unmanaged applications and their processes have the default rules (docs/internals/semantics.md,
section 9).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Final, Protocol

from supvisors.core.protocol.records import RulesRecord
from supvisors.domain.rules import ApplicationRule, ProcessRule
from supvisors.domain.runs import GroupRule

_NO_APPLICATION_RULE: Final = ApplicationRule()
_NO_PROCESS_RULE: Final = ProcessRule()


class RuleBook(Protocol):
    """Looks up rules by name. The application or process does not have to exist."""

    @property
    def applications(self) -> Iterable[str]:
        """The applications that the rules name. Use `is_managed` to include the patterns."""

    @property
    def patterns(self) -> Iterable[str]:
        """The regular expressions by which the rules match further applications."""

    @property
    def labels(self) -> Iterable[str]:
        """The labels that the rules use, without `@`."""

    @property
    def group_rules(self) -> Iterable[GroupRule]:
        """All names and patterns of applications, in the form that the plugin needs."""

    @property
    def has_fencing(self) -> bool:
        """Whether any rule has `failover` or `self_fence`."""

    def is_managed(self, application: str) -> bool:
        """Return whether a name or a pattern in the rules matches an application."""

    def application(self, name: str) -> ApplicationRule:
        """Return the rule of an application, the default when it is not managed."""

    def process(self, application: str, name: str) -> ProcessRule:
        """Return the rule of a process, the default when its application is not managed."""


def rule_of(rules: RuleBook, namespec: str) -> ProcessRule:
    """Return the rule of a process by its namespec."""
    application, _, name = namespec.partition(":")
    return rules.process(application, name)


class _NoRules:
    applications = ()
    patterns = ()
    labels = ()
    group_rules = ()
    has_fencing = False

    def is_managed(self, application: str) -> bool:
        return False

    def application(self, name: str) -> ApplicationRule:
        return _NO_APPLICATION_RULE

    def process(self, application: str, name: str) -> ProcessRule:
        return _NO_PROCESS_RULE


NO_RULES: Final[RuleBook] = _NoRules()
#: Returns the rules of a record, or None if they are invalid. It must be a pure function.
RulesParser = Callable[[RulesRecord], RuleBook | None]
#: Returns a record in which encoded sections, such as `Deployment.previous_rules`, replace those of
#: the same groups, or None if those rules would be invalid. It must be a pure function.
RulesRestorer = Callable[[RulesRecord, Sequence[str]], RulesRecord | None]


def is_automatic(application: ApplicationRule, process: ProcessRule) -> bool:
    """Return whether the rules start a process without an operator's command."""
    return application.start_sequence > 0 and process.start_sequence > 0
