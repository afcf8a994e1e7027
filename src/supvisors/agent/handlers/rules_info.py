"""Commands that return the rules of applications and processes.

The keys are the element names of a rules file (semantics, section 9). Every key is present: an
element that the file omits is returned with its effective value.
"""

from __future__ import annotations

from dataclasses import replace

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import CommandContext, Strategies
from supvisors.api import results
from supvisors.domain.model import ProcessStatus
from supvisors.domain.rules import ApplicationRule, Check, ProcessRule
from supvisors.domain.runs import hide_url_secrets
from supvisors.rules.checks import attributes_of
from supvisors.rules.table import size_text


def get_application_rules(context: CommandContext, name: str) -> results.NamedApplicationRule:
    """Return the rule of an application, and whether the application is managed."""
    lookup.application(context.view, name)
    return {
        "application_name": name,
        "managed": context.rules.is_managed(name),
        "source": context.rules_checker.source_of(name) if context.rules_checker else "",
        **of_application(context.rules.application(name), context.strategies),
    }


def get_process_rules(context: CommandContext, named: str) -> list[results.NamedProcessRule]:
    """Return the rules of processes, each with whether its application is managed."""
    return [_process_rule(context, status) for status in lookup.processes(context.view, named)]


def _process_rule(context: CommandContext, status: ProcessStatus) -> results.NamedProcessRule:
    application = status.application_name
    name = status.process_name
    return {
        "application_name": application,
        "process_name": name,
        "managed": context.rules.is_managed(application),
        **of_process(context.process_rule(application, name), context.strategies),
    }


def of_application(rule: ApplicationRule, strategies: Strategies) -> results.ApplicationRuleBody:
    """Return an application rule as a dict whose keys are the element names of the rules file."""
    return {
        "start_sequence": rule.start_sequence,
        "stop_sequence": rule.stop_rank,
        "starting_strategy": (rule.starting_strategy or strategies.starting).name,
        "starting_failure_strategy": rule.starting_failure_strategy.name,
        "running_failure_strategy": rule.running_failure_strategy.name,
        "restart_limit": results.NO_LIMIT if rule.restart_limit is None else rule.restart_limit,
        "self_fence": rule.self_fence,
        "distribution": rule.distribution.name,
        "addresses": list(rule.addresses),
        "operational_status": rule.operational_status,
        "failover": str(rule.failover or ""),
        "move_after": results.NO_LIMIT if rule.move_after is None else rule.move_after,
        "requires": list(rule.requires),
    }


def of_process(rule: ProcessRule, strategies: Strategies) -> results.ProcessRuleBody:
    """Return a process rule as a dict whose keys are the element names of the rules file."""
    return {
        "addresses": list(rule.addresses),
        "instances": "one" if rule.single else "each",
        "required": rule.required,
        "start_sequence": rule.start_sequence,
        "stop_sequence": rule.stop_rank,
        "wait_exit": rule.wait_exit,
        "expected_loading": rule.expected_loading,
        "starting_failure_strategy": rule.starting_failure_strategy.name,
        "running_failure_strategy": rule.running_failure_strategy.name,
        "restart_limit": results.NO_LIMIT if rule.restart_limit is None else rule.restart_limit,
        "extra_args": (rule.extra_args or strategies.extra_args).value,
        "self_fence": rule.self_fence,
        "readiness": _attributes(rule.readiness, "readiness"),
        "liveness": _attributes(rule.liveness, "liveness"),
        "memory_limit": size_text(rule.memory_limit_bytes) if rule.memory_limit_bytes else "",
        "apart": rule.apart,
        "schedule": rule.schedule,
        "timezone": rule.timezone,
        "suspends": rule.suspends,
        "requires": list(rule.requires),
    }


def _attributes(check: Check | None, element: str) -> dict[str, str | int | bool]:
    if check is None:
        return {}
    return attributes_of(replace(check, target=hide_url_secrets(check.target)), element)
