"""The check that an update passes before it stops anything. Its preview makes the same check."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import Final, Literal, NamedTuple

from supvisors.agent.handlers.context import CommandContext
from supvisors.api.results import RereadBody
from supvisors.core.explain.dry_run import try_update
from supvisors.core.explain.predicted_update import PlannedUpdate
from supvisors.core.explain.unfitness import explain_defect
from supvisors.core.rulebook import RuleBook, is_automatic, rule_of
from supvisors.domain.model import application_of
from supvisors.domain.name_lists import first_names
from supvisors.domain.notice import wait_exit_missing
from supvisors.domain.runs import MISSING_FILES, Defect, ProgramKind

#: A result has at most this many refusals.
REFUSALS_MAX: Final = 10
_ListKey = Literal["restarts", "stops", "dropped", "new", "failing"]
_TWO_UPDATES: Final = "deploy the new definitions first, and change {option} in a second update"


class Findings(NamedTuple):
    """The reasons to refuse an update, and by host the findings that are only warnings."""

    refusals: list[str]
    warnings: dict[str, list[str]]


class UpdateCheck:
    """Finds out whether an update would leave a program down, or run it under the wrong rules.

    Args:
        bodies: by host, what it has found in its files.
        rules: those that apply once the update has succeeded.
        were_failing: by host, the programs whose failure would be no deterioration.
    """

    def __init__(
        self,
        context: CommandContext,
        bodies: Mapping[str, RereadBody],
        rules: RuleBook,
        were_failing: Mapping[str, tuple[str, ...]],
    ) -> None:
        self._context = context
        self._bodies = bodies
        self._rules = rules
        self._were_failing = were_failing
        self._restarted = {name for body in bodies.values() for name in body["restarts"]}
        self._loaded = self._restarted.union(*(body["new"] for body in bodies.values()))

    def run(self) -> Findings:
        """Return the findings. This takes a snapshot, so it belongs in a `Computation`."""
        outcome = try_update(self._context.snapshot, self._planned_update())
        refusals = [*self._mixed_changes(), *outcome.problems, *self._disabled_programs()]
        refusals += self._unclear_requirements()
        refusals += self._lost_standbys()

        starts = {
            (each.namespec, each.address) for each in outcome.commands if each.action == "start"
        }
        warnings: dict[str, list[str]] = {}
        for host, body in self._bodies.items():
            for namespec, defect in _defects(body).items():
                problem, fix = explain_defect(
                    defect, body.get("defect_details", {}).get(namespec, "")
                )
                would_start = (namespec, host) in starts or self._starts_unplaced(namespec, host)

                if would_start and not self._is_excused(namespec, host, defect):
                    refusals.append(
                        f"{namespec} could not start on {host} with its new definition, because "
                        f"{problem}. Hint: {fix}"
                    )
                else:
                    text = f"{namespec} may not start with its new definition, because {problem}"
                    warnings.setdefault(host, []).append(text)

        for host, text in self._taken_addresses():
            warnings.setdefault(host, []).append(text)

        return Findings(refusals=list(dict.fromkeys(refusals))[:REFUSALS_MAX], warnings=warnings)

    # --- changes that cannot be ordered ----------------------------------------------------

    def _mixed_changes(self) -> Iterator[str]:
        """Yield a refusal for each new definition that comes with a rule which must not wait."""
        old = self._context.rules
        for namespec in sorted(self._restarted):
            group, _, name = namespec.partition(":")
            was_single = old.is_managed(group) and old.process(group, name).single
            is_single = self._rules.is_managed(group) and rule_of(self._rules, namespec).single
            hosts = {each.address for each in self._context.infos(namespec)}

            # A program that runs on one host anyway can get its first rules with a release.
            copies = sum(namespec in body["restarts"] for body in self._bodies.values())
            is_adopted = not old.application(group).failover and (was_single or copies == 1)

            if old.application(group).failover != self._rules.application(group).failover:
                if not is_adopted:
                    yield _mixed_change(group, "failover")
            elif is_single and not was_single:
                yield _mixed_change(namespec, "instances")
            elif was_single and not is_single and (left_out := hosts - self._bodies.keys()):
                yield (
                    f"{namespec} gets 'instances = each', which would start its previous release "
                    f"on {min(left_out)}. Hint: include that host, or "
                    + _TWO_UPDATES.format(option="'instances'")
                )

    def _unclear_requirements(self) -> Iterator[str]:
        """Yield an error for each required one-shot program that does not state `wait_exit`."""
        bodies = self._bodies.values()
        changed = {group for body in bodies for group in (*body["added"], *body["changed"])}
        for namespec in sorted({name for body in bodies for name in body["one_shots"]}):
            group, _, name = namespec.partition(":")

            # An application that was booted like this must not block the release of another one.
            is_old = self._context.rules.process(group, name).lacks_wait_exit
            if is_old and group not in changed:
                continue
            if rule_of(self._rules, namespec).needs_wait_exit(ProgramKind.ONE_SHOT):
                yield str(wait_exit_missing(namespec))

    def _lost_standbys(self) -> Iterator[str]:
        """Yield an error for each release that one host gets, while all its standbys lose it.

        That is the result of copies that were cut short. An operator who only removes the standbys,
        deletes their files or excludes them in the rules has shown that it is intended.
        """
        keepers: defaultdict[str, set[str]] = defaultdict(set)
        for each in self._context.view.infos:
            keepers[each.info.group].add(each.address)

        edited: defaultdict[str, list[str]] = defaultdict(list)
        for host, body in self._bodies.items():
            for group in body["added"]:
                keepers[group].add(host)
            for group in body["removed"]:
                keepers[group].discard(host)
            for group in body.get("edited_out", ()):
                edited[group].append(host)

        for host, body in self._bodies.items():
            for group in body["changed"]:
                if keepers[group] != {host} or not self._rules.application(group).failover:
                    continue

                rules = [
                    rule_of(self._rules, n) for n in body["restarts"] if application_of(n) == group
                ]
                lost = [n for n in edited[group] if any(r.single and r.lists(n, ()) for r in rules)]
                if lost:
                    yield (
                        f"{group} would have no standby left, because {host} has a new release of "
                        f"it, and the files on {first_names(lost, 5)} no longer define it. Hint: "
                        "copy the files again, and check that the disks are not full. To run it on "
                        f"one host, set 'addresses = {host}'"
                    )

    def _taken_addresses(self) -> Iterator[tuple[str, str]]:
        """Yield a host and its warning for each new floating address that is in use.

        It may be meant to replace the address of a server that is about to be switched off.
        """
        # A new standby or a renamed group gets the response from the application itself.
        infos = (each.info for each in self._context.view.infos)
        held = {info.floating_ip for info in infos if info.pid}

        for host, body in self._bodies.items():
            for namespec, ip in body.get("answered", {}).items():
                if ip in held:
                    continue
                text = (
                    f"another machine already answers for {ip}, the new floating address of "
                    f"{application_of(namespec)}. Hint: correct the address, or remove it from "
                    "that machine first"
                )
                yield host, text

    # --- programs that would not start again -----------------------------------------------

    def _planned_update(self) -> PlannedUpdate:
        stopped = self._on_hosts("restarts") | self._on_hosts("stops")
        dropped = self._on_hosts("dropped")
        added = self._on_hosts("new")

        # The operator means to stop a program that the files of no host define any more.
        working = set()
        for namespec in {name for name, _ in stopped - self._on_hosts("failing")}:
            hosts = {each.address for each in self._context.infos(namespec)} & self._bodies.keys()
            if namespec in self._loaded or any((namespec, host) not in dropped for host in hosts):
                working.add(namespec)

        running = {
            f"{each.application_name}:{each.process_name}"
            for each in self._context.view.processes
            if each.addresses
        }
        return PlannedUpdate(stopped, dropped, added, working, running, self._rules)

    def _on_hosts(self, key: _ListKey) -> set[tuple[str, str]]:
        """Return each namespec in one list of the hosts' results, together with its host."""
        return {(name, host) for host, body in self._bodies.items() for name in body[key]}

    def _disabled_programs(self) -> Iterator[str]:
        """Yield a refusal for each disabled program without rules, which has no slot."""
        for intent in self._context.view.intents:
            if intent.wanted != "disabled" or self._context.rules.is_managed(
                application_of(intent.name)
            ):
                continue
            for host, body in self._bodies.items():
                is_stopped = intent.name in body["stops"] and intent.name not in body["dropped"]
                if is_stopped and intent.address in ("", host):
                    yield (
                        f"{intent.name} would not start again on {host}, because it is disabled. "
                        f"Hint: run 'supvisors enable {intent.name}', or stop it first"
                    )

    # --- the examination of the new definitions --------------------------------------------

    def _starts_unplaced(self, namespec: str, host: str) -> bool:
        """Return whether a host would start a program that the reconciler does not know yet."""
        body = self._bodies[host]
        group = application_of(namespec)
        is_automatic_start = namespec in body["autostarts"]
        if not self._context.rules.is_managed(group) and namespec in body["restarts"]:
            return True
        if not is_automatic_start or not self._rules.is_managed(group):
            return is_automatic_start

        # A label or an index cannot be resolved here, so such a finding remains a warning.
        application = self._rules.application(group)
        rule = rule_of(self._rules, namespec)
        if not is_automatic(application, rule) or rule.is_by_index or not rule.lists(host, ()):
            return False
        if not rule.single:
            return True

        # Another host already has the program, so this one only becomes a standby.
        if self._context.infos(namespec):
            return False

        statuses = (each for each in self._context.view.processes if each.application_name == group)
        if application.is_colocated and (homes := {h for each in statuses for h in each.addresses}):
            return host in homes
        adding = (each for each in self._bodies.values() if namespec in each["new"])
        return all(namespec in each["defects"] for each in adding)

    def _is_excused(self, namespec: str, host: str, defect: Defect) -> bool:
        """Return whether a finding is only a warning, although the program would start there."""
        rule = rule_of(self._rules, namespec)

        # A dashboard that has been broken for days must not block every release.
        if namespec in self._were_failing[host] and not rule.required:
            return True

        # An init job may unpack the release, or build its virtual environment.
        if defect not in MISSING_FILES:
            return False
        for name in self._loaded - {namespec}:
            job = rule_of(self._rules, name)
            is_earlier = (
                application_of(name) == application_of(namespec)
                and job.start_order <= rule.start_order
            )
            is_required = name in rule.requires or application_of(name) in rule.requires
            if job.wait_exit and (is_earlier or is_required):
                return True
        return False


def _mixed_change(subject: str, option: str) -> str:
    hint = _TWO_UPDATES.format(option=f"'{option}'")
    return (
        f"the update changes both the definition of {subject} and its option '{option}', so one "
        f"release would run under the rules of the other. Hint: {hint}"
    )


def _defects(body: RereadBody) -> dict[str, Defect]:
    """Return a host's findings. Members are not trusted, so unknown values are ignored."""
    found = body["defects"].items()
    return {name: Defect(value) for name, value in found if value and value in list(Defect)}
