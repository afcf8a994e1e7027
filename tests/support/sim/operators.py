"""Simulated operators, who call the public API of an agent and record the results."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from random import Random
from typing import Final

import msgspec

from supvisors.agent import handlers
from supvisors.agent.handlers.context import CheckedRules
from supvisors.core.operators.command import Command as MasterCommand
from supvisors.core.protocol.inputs import MasterRequest, RequestId
from supvisors.core.protocol.outputs import CompleteRequest
from supvisors.core.protocol.records import RulesRecord
from supvisors.domain.rules import ConciliationStrategy, StartingStrategy
from supvisors.domain.sections import GroupSections
from tests.support.bus.memory_bus import DeliveryRule
from tests.support.checker.history import Action, Command, History, Result, application_of
from tests.support.checker.slots import APPLICATION_ACTIONS
from tests.support.command_requests import request_of
from tests.support.sim.host import Agent, Host
from tests.support.sim.invariant import InvariantError
from tests.support.sim.releases import with_options
from tests.support.sim.scheduler import Scheduler
from tests.support.sim.workload import BASIC_STRATEGIES, SCALED, Workload

_WEIGHTS: Final = {
    Action.START: 16,
    Action.START_HERE: 4,
    Action.STOP: 14,
    Action.RESTART: 6,
    Action.ROLLING_RESTART: 10,
    Action.ENABLE: 5,
    Action.DISABLE: 3,
    Action.START_APPLICATION: 7,
    Action.STOP_APPLICATION: 5,
    Action.RESTART_APPLICATION: 10,
    Action.DRAIN: 6,
    Action.UNDRAIN: 6,
    Action.CONCILIATE: 4,
    Action.END_CLUSTER: 1,
}
_ROLLED: Final = ("office:*", "office:*", "office:clock", "shop:*", "lab:*", "blog:*")
_STRATEGIES: Final = ("", "", *BASIC_STRATEGIES)
_DISRUPTIVE: Final = (
    Action.STOP,
    Action.STOP,
    Action.RESTART,
    Action.ROLLING_RESTART,
    Action.STOP_APPLICATION,
    Action.RESTART_APPLICATION,
)
#: The probability that a command during an incident aims at the programs of the affected host.
AIMED: Final = 0.7
#: The probability that a start or restart is issued at two hosts at once.
TWICE: Final = 0.2
#: The probability that an operator reloads the unchanged rules instead, which must do nothing.
RELOAD: Final = 0.04
#: The probability that a command is `start --all` or `stop --all`.
FOR_ALL: Final = 0.12
#: The probability that a `scale` accompanies a command.
SCALE: Final = 0.25
#: As the target of START_APPLICATION or STOP_APPLICATION, this stands for `--all`.
ALL: Final = "*"
#: A member asks its director for a lost response at this interval (`agent/relay/member.py`).
RETRY_S: Final = 2.0


@dataclass
class _Call:
    """A call that an agent is executing.

    Attributes:
        command: None for a call that starts and stops nothing.
        caller: the agent that the operator called; a member relays the call to `executor`.
        on_response: receives the response of the core.
    """

    command: Command | None
    caller: Agent
    executor: Agent
    is_answered: bool = False
    on_response: Callable[[CompleteRequest], None] = lambda _response: None


class Operators:
    """Issues commands, at directors and at members.

    A command that the API rejects before the core sees it has no effect, and is not recorded.

    Args:
        network: returns the delays of a message between two hosts, none if it is lost.
        may_end_cluster: whether `cluster restart` and `cluster shutdown` are issued too.
    """

    def __init__(
        self,
        *,
        rng: Random,
        scheduler: Scheduler,
        hosts: Mapping[str, Host],
        workload: Workload,
        history: History,
        network: DeliveryRule,
        may_end_cluster: bool,
    ) -> None:
        self._rng = rng
        self._scheduler = scheduler
        self._hosts = hosts
        self._workload = workload
        self._history = history
        self._network = network
        self._weights = _WEIGHTS | ({} if may_end_cluster else {Action.END_CLUSTER: 0})
        self._calls: dict[RequestId, _Call] = {}

    def issue_random(self, host: str | None = None, running: Sequence[str] = ()) -> None:
        """Issue a random command at a host, by default at a random one.

        Args:
            running: programs that the command is likely to stop or restart.
        """
        host = host or self._rng.choice(list(self._hosts))
        if self._rng.random() < SCALE:
            self._scale(host)
        if self._rng.random() < FOR_ALL:
            action = self._rng.choice([Action.START_APPLICATION, Action.STOP_APPLICATION])
            self.issue(host, action, ALL, waits=self._rng.random() < 0.6)
            return
        if self._rng.random() < RELOAD:
            self.apply_rules(host)
            return
        (action,) = self._rng.choices(list(self._weights), list(self._weights.values()))
        target = self._random_target(action)
        if running and self._rng.random() < AIMED:
            action = self._rng.choice(_DISRUPTIVE)
            target = self._rng.choice(running)
            if action in APPLICATION_ACTIONS:
                target = application_of(target)
        issue = partial(
            self.issue,
            action=action,
            target=target,
            waits=self._rng.random() < 0.6,
            at_a_time=self._rng.choice([1, 1, 2]),
            strategy=self._rng.choice(list(ConciliationStrategy)),
        )
        issue(host)
        if action in (Action.START, Action.RESTART) and self._rng.random() < TWICE:
            issue(self._rng.choice(list(self._hosts)))

    def issue(
        self,
        host: str,
        action: Action,
        target: str = "",
        *,
        waits: bool = True,
        at_a_time: int = 1,
        strategy: ConciliationStrategy = ConciliationStrategy.SENICIDE,
    ) -> None:
        """Issue a command at a host, unless its agent is unavailable.

        Args:
            target: a namespec, `application:*`, an application, `ALL` or a host.
            strategy: for CONCILIATE.
        """
        group, _, name = target.partition(":")
        names = (
            [f"{group}:{each}" for each in self._workload.groups[group]]
            if name == "*"
            else [target]
        )
        if target == ALL:
            is_stop = action is Action.STOP_APPLICATION
            rules = self._workload.application_rules
            names = [name for name, rule in rules.items() if is_stop or rule.start_sequence > 0]
        command = Command(
            action=action,
            host=host,
            issued_s=self._scheduler.now_s,
            targets=tuple(filter(None, names)),
            is_for_all=target == ALL,
            waits=waits and action not in (Action.CONCILIATE, Action.END_CLUSTER),
            at_a_time=at_a_time,
            strategy=strategy if action is Action.CONCILIATE else None,
        )
        self._send(host, command, *self._method(command, target))

    def _scale(self, host: str) -> None:
        rng = self._rng
        rules = self._workload.process_rules
        program = rng.choice([program for name, program in SCALED.items() if name in rules])
        names = sorted(name for name in SCALED if SCALED[name] == program)
        names.sort(key=lambda name: self._workload.indexes.get(name, 0))
        command = Command(
            action=Action.SCALE,
            host=host,
            issued_s=self._scheduler.now_s,
            targets=tuple(names),
            count=rng.randint(0, len(names)),
            waits=rng.random() < 0.6,
        )
        target = f"{application_of(names[0])}:{program}"
        self._send(host, command, "scale", target, command.count, command.waits)

    def apply_rules(self, host: str) -> None:
        """Install the rules file of a host on all hosts."""
        self._send(host, None, "apply_rules", "", "", False)

    def change_role(self, host: str, method: str, name: str) -> None:
        """Call `promote` or `demote` at a host."""
        self._send(host, None, method, name)

    def move(self, host: str, group: str, target: str) -> None:
        """Call `move` at a host. To the checker, that is a restart whose result is unknown."""
        command = Command(
            action=Action.RESTART,
            host=host,
            issued_s=self._scheduler.now_s,
            targets=tuple(f"{group}:{name}" for name in self._workload.groups[group]),
            is_move=True,
            result=Result.DISCONNECTED,
            answered_s=self._scheduler.now_s,
        )
        self._send(host, command, "move_process", f"{group}:*", target, False)

    def request(
        self,
        host: str,
        method: str,
        params: tuple[object, ...],
        on_response: Callable[[CompleteRequest], None],
    ) -> None:
        """Call a method at a director, if it is available, without recording a command."""
        agent = self._hosts[host].agent
        if agent and agent.connected and not (agent.host.frozen or agent.host.setting.is_member):
            self._execute(_Call(None, agent, agent, on_response=on_response), method, params)

    def call(self, agent: Agent, method: str, *params: object) -> dict[str, str]:
        """Call a method at a director. Return the errors of the hosts that it queries, by host.

        The result is filled as these hosts respond.
        """
        errors: dict[str, str] = {}
        self._proceed(agent, lambda context: handlers.perform(context, method, params), errors)
        return errors

    def _proceed(
        self,
        agent: Agent,
        handle: Callable[[handlers.CommandContext], object],
        errors: dict[str, str],
    ) -> None:
        """Continue a call as `agent/serving/command_runner.py` does."""
        try:
            step = handle(_context(agent))
            if isinstance(step, handlers.Checked):
                step.check()
                step = step.command
        except handlers.CommandRejectedError:
            return
        if isinstance(step, handlers.Deferred):
            agent.handle_input(step.make_input(self._register(_Call(None, agent, agent))))
            return

        assert isinstance(step, handlers.Survey)
        results: dict[str, str] = {}

        def finish() -> None:
            if agent.alive:
                self._proceed(agent, lambda context: step.proceed(context, results, errors), {})

        def collect(host: str, response: CompleteRequest) -> None:
            if response.fault:
                errors[host] = response.text
            else:
                results[host] = response.result
            if len(results) + len(errors) == len(step.queries):
                agent.later(0.0, finish)

        for host, query in step.queries.items():
            call = _Call(None, agent, agent, on_response=partial(collect, host))
            agent.handle_input(query(self._register(call)))

    def _register(self, call: _Call) -> RequestId:
        request = len(self._calls) + 1
        self._calls[request] = call
        return request

    def responded(self, agent: Agent, response: CompleteRequest) -> None:
        """Pass the response of a core on to the operator.

        Raises:
            InvariantError: the response belongs to no call, or it is the second one.
        """
        call = self._calls.get(response.request)
        if call is None or call.executor is not agent or call.is_answered:
            detail = f"{agent.host.address} responded {response} to {call}"
            raise InvariantError("every request gets one response", detail)
        call.is_answered = True
        call.on_response(response)
        self._reply(call, Result.FAILED if response.fault else Result.SUCCEEDED)

    def notice_disconnections(self) -> None:
        """End the calls of agents that have exited."""
        for call in self._calls.values():
            if not (call.caller.alive and call.executor.alive):
                self._finish(call, Result.DISCONNECTED)

    def unanswered(self) -> list[RequestId]:
        """Return the requests that a live core has not responded to."""
        return [
            n for n, call in self._calls.items() if call.executor.alive and not call.is_answered
        ]

    def is_executing_directly(self, agent: Agent, namespec: str) -> bool:
        """Return whether an agent may start or stop a program for an operator, without a master."""
        group = namespec.partition(":")[0]
        return any(
            call.executor is agent
            and call.command is not None
            and call.command.action in (Action.START_HERE, Action.STOP, Action.STOP_APPLICATION)
            and not {namespec, group}.isdisjoint(call.command.targets)
            and call.command.answered_s >= self._scheduler.now_s
            for call in self._calls.values()
        )

    def _random_target(self, action: Action) -> str:
        groups = self._workload.groups
        match action:
            case Action.CONCILIATE | Action.END_CLUSTER:
                return ""
            case Action.DRAIN | Action.UNDRAIN:
                return self._rng.choice(list(self._hosts))
            case Action.START_APPLICATION | Action.STOP_APPLICATION | Action.RESTART_APPLICATION:
                return self._rng.choice(list(self._workload.application_rules))
            case Action.ROLLING_RESTART:
                return self._rng.choice([n for n in _ROLLED if application_of(n) in groups])
            case _ if "yard" not in groups:
                pass
            case Action.START | Action.START_HERE | Action.STOP if self._rng.random() < 0.1:
                return "yard:gate"
            case Action.START if self._rng.random() < 0.4:
                return self._rng.choice(["batch:report", "lab:probe"])
        return self._rng.choice(list(self._workload.process_rules))

    def _method(self, command: Command, target: str) -> tuple[str, *tuple[object, ...]]:
        """Return the name and the parameters of the API method for a command."""
        strategy = str(self._rng.choice((*_STRATEGIES, *self._workload.more_strategies)))
        command.starting = StartingStrategy(strategy) if strategy and target != ALL else None
        waits = command.waits
        if command.is_for_all:
            is_stop = command.action is Action.STOP_APPLICATION
            return "stop_all_applications" if is_stop else "restart_sequence", waits
        methods: dict[Action, tuple[str, *tuple[object, ...]]] = {
            Action.START: ("start_process", strategy, target, "", waits),
            Action.START_HERE: ("start_args", target, "", waits),
            Action.STOP: ("stop_process", target, waits),
            Action.RESTART: ("restart_process", strategy, target, "", waits),
            Action.ROLLING_RESTART: (
                "restart_programs",
                target,
                "",
                "",
                "",
                command.at_a_time,
                waits,
                0,  # the checker has no model of the healthy time
            ),
            Action.ENABLE: ("enable", target),
            Action.DISABLE: ("disable", target),
            Action.START_APPLICATION: ("start_application", strategy, target, waits),
            Action.STOP_APPLICATION: ("stop_application", target, waits),
            Action.RESTART_APPLICATION: ("restart_application", strategy, target, waits),
            Action.DRAIN: ("drain", target, waits),
            Action.UNDRAIN: ("undrain", target),
            Action.CONCILIATE: ("conciliate", str(command.strategy)),
            Action.END_CLUSTER: (self._rng.choice(["restart", "shutdown"]),),
        }
        return methods[command.action]

    def _send(self, host: str, command: Command | None, method: str, *params: object) -> None:
        caller = self._hosts[host].agent
        if caller is None or not caller.connected or caller.host.frozen:
            return
        if not caller.host.setting.is_member or method == "start_args":
            self._execute(_Call(command, caller, caller), method, params)
            return
        directors = [self._hosts[each.name].agent for each in caller.core.directors()]
        director = self._rng.choice(directors) if directors else None
        if director is not None:
            call = _Call(command, caller, director)
            self._transmit(caller, director, partial(self._execute, call, method, params))

    def _transmit(self, sender: Agent, receiver: Agent, deliver: Callable[[], None]) -> None:
        def arrive() -> None:
            if receiver.alive and not receiver.pause.frozen:
                deliver()

        for delay_s in self._network(sender.host.address, receiver.host.address)[:1]:
            self._scheduler.schedule(delay_s, arrive)

    def _execute(self, call: _Call, method: str, params: tuple[object, ...]) -> None:
        context = _context(call.executor)
        try:
            deferred = request_of(context, method, params)

            # `restart` first has the files checked, of which the simulated hosts have none.
            if isinstance(deferred, handlers.Survey):
                deferred = deferred.proceed(context, {}, {})
        except handlers.CommandRejectedError:
            return
        assert isinstance(deferred, handlers.Deferred), f"{method} must be handled by the core"
        request = self._register(call)
        if call.command is not None:
            if call.command.action is Action.STOP_APPLICATION:
                call.command.had_master = call.executor.view.master is not None
            self._history.commands.append(call.command)
            self._history.commands.sort(key=lambda command: command.issued_s)
        input_ = deferred.make_input(request)
        if call.caller is not call.executor and isinstance(input_, MasterRequest):
            assert isinstance(input_.wanted, MasterCommand)
            wanted = msgspec.structs.replace(input_.wanted, console=call.caller.host.address)
            input_ = replace(input_, wanted=wanted)
        call.executor.handle_input(input_)

    def _reply(self, call: _Call, result: Result) -> None:
        if call.caller is call.executor:
            self._finish(call, result)
        elif call.command is not None and call.command.result is Result.PENDING:
            self._transmit(call.executor, call.caller, partial(self._finish, call, result))
            self._scheduler.schedule(RETRY_S, partial(self._reply, call, result))

    def _finish(self, call: _Call, result: Result) -> None:
        if call.command is not None and call.command.result is Result.PENDING:
            call.command.result = result
            call.command.answered_s = self._scheduler.now_s


@dataclass(frozen=True)
class _RulesFile:
    """The rules file of a host. Its text stands for its digest."""

    host: Host

    def check(self, text: bytes, file: str, processes: object) -> CheckedRules:
        record = RulesRecord(digest=text.decode(), file=file)
        workload = self.host.setting.workload
        checked = CheckedRules(record, workload.rules_of(record.digest), "", [], [])
        if not workload.released:
            return checked

        # A rules file leaves the rule options in place.
        stored = self.host.stored_rules
        return replace(
            checked, record=with_options(record, stored.sections), replaces=stored.timestamp
        )

    def check_sections(
        self,
        hosts: Mapping[str, GroupSections],
        processes: object,
        elsewhere: object,
        *,
        is_adoption: bool,
    ) -> CheckedRules | None:
        """Return the rules with the latest options of any host, whose name stands for them."""
        stored = self.host.stored_rules
        options = max((name for groups in hosts.values() for name in groups), default="")
        if options == stored.sections:
            return None

        workload = self.host.setting.workload
        return CheckedRules(
            with_options(RulesRecord(), options),
            workload.rules,
            stored.digest,
            changes=[],
            warnings=[],
            replaces=stored.timestamp,
            changed_groups=(workload.released[0][0],),
            previous_sections=stored.sections,
        )

    def has_removed(self, group: str) -> bool:
        return False

    def source_of(self, application: str) -> str:
        return ""

    async def check_local_file(self, processes: object) -> CheckedRules:
        return self.check(self.host.rules_file.encode(), "rules.xml", processes)


def _context(agent: Agent) -> handlers.CommandContext:
    setting = agent.host.setting
    policy = setting.workload.policy
    return handlers.CommandContext(
        make_view=lambda: agent.view,
        addresses=agent.core.addresses(),
        infos=agent.core.infos,
        why=agent.core.why,
        snapshot=agent.core.snapshot,
        rules=setting.workload.rules,
        history=lambda _since_ms: (),
        strategies=handlers.Strategies(
            setting.limits.auto_fence, policy.starting, policy.conciliation
        ),
        rules_checker=_RulesFile(agent.host),
        may_run_unreported=agent.core.may_run_unreported,
        make_application_view=agent.core.application_view,
    )
