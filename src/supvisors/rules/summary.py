"""Describes in plain words what an application with `failover` starts, and which faults move it."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from functools import partial
from typing import Final, Protocol

from supvisors.domain.name_lists import listed, with_verb
from supvisors.domain.permits import Fencing
from supvisors.domain.rules import ApplicationRule, ProcessRule
from supvisors.domain.runs import FENCE_MARGIN, ProgramKind, StartMode
from supvisors.domain.sections import StartModes

#: A sentence names at most this many programs.
NAMES_MAX: Final = 6
_listed: Final = partial(listed, shown=NAMES_MAX - 1)


class _Rules(Protocol):
    def application(self, name: str) -> ApplicationRule: ...

    def process(self, application: str, name: str) -> ProcessRule: ...


def describe_moves(rules: _Rules, kinds: Mapping[str, ProgramKind]) -> list[str]:
    """Return a few sentences for each application with `failover` or `self_fence`.

    Args:
        kinds: the kind of each process, by namespec.
    """
    groups: dict[str, dict[str, ProcessRule]] = {}
    one_shots: dict[str, list[str]] = defaultdict(list)
    fenced: dict[str, list[int]] = defaultdict(list)
    for namespec, kind in sorted(kinds.items()):
        group, _, name = namespec.partition(":")
        if self_fence_s := rules.process(group, name).self_fence:
            fenced[group].append(self_fence_s)
        if rules.application(group).failover:
            rule = rules.process(group, name).for_kind(kind)
            groups.setdefault(group, {})[name] = rule
            if rule.keeps_running and rule.is_one_shot(kind):
                one_shots[group].append(name)
    moves = [_describe(n, rules.application(n), each, one_shots[n]) for n, each in groups.items()]
    return moves + [
        f"A host stops the self-fenced programs of {group} after {min(times_s)} s without contact "
        f"with the directors. If that host fails, they can start elsewhere after about "
        f"{max(times_s) * FENCE_MARGIN:.0f} s."
        for group, times_s in fenced.items()
    ]


def describe_suspensions(
    rules: _Rules,
    namespecs: Collection[str],
    unsuspendable: Collection[str],
    fencing: Fencing,
    fence_s: int,
) -> Iterator[str]:
    """Yield the sentences that say what a host does with its programs when it is cut off.

    Args:
        unsuspendable: the programs that a signal cannot suspend.
        fence_s: their default `self_fence`.
    """
    suspended: dict[str, None] = {}
    stopped = []
    in_vain = []
    for namespec in sorted(namespecs) if fencing is not Fencing.NONE else ():
        group, _, name = namespec.partition(":")
        rule = rules.process(group, name)
        if not rule.suspends or rule.is_pinned:
            continue
        if namespec not in unsuspendable or fencing is Fencing.CONFIRMATION:
            suspended[group] = None
        elif rule.is_suspension_explicit:
            in_vain.append(namespec)
        else:
            stopped.append(namespec)

    if suspended and fencing is Fencing.CONFIRMATION:
        yield (
            f"If a host vanishes, the programs of {_listed(list(suspended), 'and')} move only "
            "after 'supvisors resume --confirm-off HOST', because they may still run there. "
            "Hint: use three directors, or set self_fence = 0 if a second copy does no harm."
        )
    elif suspended:
        yield (
            "A host that is cut off from the directors suspends the programs of "
            f"{_listed(list(suspended), 'and')} before another host replaces them."
        )
    if stopped:
        yield (
            f"{_listed(stopped, 'and')} cannot be suspended, because a signal does not reach the "
            f"work of a command such as docker, ssh or sudo. So self_fence is auto: a host stops "
            f"such a program after {fence_s} s without contact with the directors."
        )
    if in_vain:
        yield (
            f"{_listed(in_vain, 'and')} may run twice, because self_fence = suspend does not reach "
            "the work of a command such as docker, ssh or sudo. Hint: use auto."
        )


def describe_starts(rules: _Rules, modes: StartModes) -> list[str]:
    """Return the lines of a preview that say which programs with `failover` start by themselves."""
    single: list[str] = []
    replicated: list[str] = []
    by_command = []
    for group, programs in sorted(modes.items()):
        application = rules.application(group)
        if not application.failover:
            continue
        for name, mode in sorted(programs.items()):
            if mode is StartMode.SCHEDULED:
                continue
            rule = rules.process(group, name).for_start_mode(mode)
            if rule.start_sequence > 0 and application.start_sequence > 0:
                automatic = single if rule.single else replicated
                automatic.append(f"{group}:{name}")
            elif not rule.schedule:
                by_command.append(f"{group}:{name}")

    # Every host prints these lines, which must not read as if each started a copy.
    lines = (
        ("start automatically: {} (one copy in the cluster; standbys start nothing)", single),
        ("start automatically: {} (one copy on each allowed host)", replicated),
        ("start only by command: {}", by_command),
    )
    return [text.format(", ".join(names)) for text, names in lines if names]


def _describe(
    name: str, rule: ApplicationRule, programs: Mapping[str, ProcessRule], one_shots: list[str]
) -> str:
    """Return the sentences that say when one application moves."""
    restarted = [program for program in programs.values() if program.is_restarted]
    if not restarted:
        if all(program.schedule for program in programs.values()):
            return (
                f"{name} has only scheduled jobs. Each run starts on a host that is available then."
            )
        return f"{name} does not move, because its failure strategy restarts no program."

    if not any(program.single for program in restarted):
        return f"{name} has a copy on each allowed host, which is restarted in place."

    if rule.move_after is None:
        text = f"{name} moves if its host fails or is drained, but never for a failing program."
    elif rule.is_colocated:
        text = _describe_colocated(name, programs, one_shots)
    else:
        text = f"Each process of {name} moves alone, if its host fails or if it keeps failing."

    # A server with `autorestart = false` is a one-shot program too, which may be a surprise.
    if one_shots:
        text += f" An expected exit of {_listed(one_shots, 'or')} counts as a completion."
    if any(not programs[each].is_restart_explicit for each in one_shots):
        text += " With autorestart = false, a failure is not retried either."

    if rule.move_after is not None and not any(each.liveness for each in programs.values()):
        text += " Hint: give its main program a liveness check, so that a hang moves it too."
    return text


def _describe_colocated(
    name: str, programs: Mapping[str, ProcessRule], one_shots: list[str]
) -> str:
    """Return the faults that move a whole application, and the programs that do not move it."""
    restarted = [
        key
        for key, program in programs.items()
        if program.is_restarted and (program.is_restart_explicit or key not in one_shots)
    ]
    required = [key for key in restarted if programs[key].required]
    optional = [key for key in restarted if not programs[key].required]

    faults = ["if its host fails"]

    # A readiness check ends once it has passed, so it does not notice a later hang.
    if checked := [key for key in required if programs[key].liveness]:
        faults.append(f"if {_listed(checked, 'or')} fails its liveness check")
    if unchecked := [key for key in required if not programs[key].liveness]:
        faults.append(f"if {_listed(unchecked, 'or')} keeps failing")
    if not required:
        faults.append("if none of its programs works")
    text = f"{name} moves {_listed(faults, 'or')}"

    services = [key for key, program in programs.items() if program.is_service]
    if required and len(services) > 1 and programs[required[0]].spares_others:
        text += ", unless a program's failure would stop one that works without it (see move_after)"
    text += "."

    # If an application's only program fails, none of its programs works, so it does move.
    if optional and len(programs) > 1:
        text += f" {with_verb(optional, join=_listed)} restarted in place."
    return text
