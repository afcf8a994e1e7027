"""Checks the addresses and the rules of the programs that run `supvisors-ip`."""

from collections.abc import Iterator

from supvisors.cli.setup.places import problem_at
from supvisors.cli.setup.supervisor_conf import ParsedConf
from supvisors.config import ConfigProblem, Settings
from supvisors.daemon.host_addresses import owners_of
from supvisors.domain.runs import ProgramKind
from supvisors.domain.sections import ADDRESS_PROCESS, ADDRESS_SECTION
from supvisors.plugin.config.program_kind import floating_ip_of, kind_of
from supvisors.rules import ClusterRules
from supvisors.rules.validation import host_address_error


def floating_ip_errors(reading: ParsedConf, settings: Settings) -> Iterator[ConfigProblem]:
    """Yield an error for each floating address of a host that `validate_rules` does not find."""
    addresses = {name: ip for name, each in reading.configs.items() if (ip := floating_ip_of(each))}
    owners = owners_of(addresses.values(), settings)
    listed = {entry.host for entry in settings.addresses}

    for process, ip in addresses.items():
        if ip not in owners:
            continue
        error = host_address_error(owners[ip])
        if reading.sections[process] != ADDRESS_SECTION:
            yield problem_at(reading, reading.sections[process], "command", *error, ip)
        elif ip not in listed:
            own = reading.rule_sections[process.partition(":")[0]][0]
            yield problem_at(reading, own.header, "floating_address", *error, ip)


def floating_ip_warnings(reading: ParsedConf, rules: ClusterRules) -> Iterator[ConfigProblem]:
    """Yield a warning if an address could be on two hosts, or on another host than its service."""
    for process, config in reading.configs.items():
        group, _, name = process.partition(":")
        if kind_of(config) is not ProgramKind.FLOATING_ADDRESS or name == ADDRESS_PROCESS:
            continue
        section = reading.sections[process]
        rule = rules.process(group, name)
        if not (rule.self_fence or rule.suspends):
            problem = f"{process} has no self_fence, so two hosts hold its address in a partition"
            hint = "Set self_fence to auto in the rules of its application"
            yield problem_at(reading, section, "command", problem, hint)
        if not rules.application(group).is_colocated or reading.processes.get(group) == (name,):
            problem = f"{process} is not kept with a service, so its address may be on another host"
            hint = "Put both in one group, and set its failover to together"
            yield problem_at(reading, section, "command", problem, hint)
