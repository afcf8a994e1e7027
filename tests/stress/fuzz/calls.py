"""Fuzzes the `supvisors.*` XML-RPC methods, from the plugin through to a running core.

Each call must give a JSON-encodable result or a Supervisor fault, and the core must not crash.
"""

from __future__ import annotations

import asyncio
import inspect
import random
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final, NoReturn

import msgspec
from supervisor.xmlrpc import Faults, RPCError

from supvisors.agent.handlers import (
    COMMANDS,
    Checked,
    CommandContext,
    CommandRejectedError,
    Computation,
    Deferred,
    FromDisk,
    Immediate,
    Parallel,
    Survey,
    Verified,
    perform,
)
from supvisors.agent.supervisord.tap_frames import CallFrame, decode_command
from supvisors.core.protocol.inputs import Started
from supvisors.core.protocol.messages import RosterEntry
from supvisors.core.protocol.outputs import CompleteRequest
from supvisors.domain.rules import ApplicationRule
from supvisors.plugin.rpc.access import RpcAccess
from supvisors.plugin.rpc.forwarding import PendingCalls
from supvisors.plugin.rpc.interface import SupvisorsRPCInterface
from supvisors.plugin.tap.ring import frame
from tests.stress.fuzz.target import FuzzTarget
from tests.support.agent.contexts import STRATEGIES
from tests.support.bus.member import RULES
from tests.support.core.fixed_rules import FixedRules
from tests.support.core.managed import ManagedCluster

#: Valid values, by parameter name.
FITTING: Final[dict[str, tuple[object, ...]]] = {
    "named": (*RULES, "shop:*", "tool:plain"),
    "name": ("shop", "shop", "beta", "gamma", "tool"),
    "applications": ("", "shop", "shop tool"),
    "reason": ("", "new switch"),
    "confirm_off": ("", "gamma"),
    "digest": ("0123456789abcdef",),
    "host": ("127.0.0.1", "delta"),
    "port": (0, 65001),
    "key": ("",),
    "minutes": (60,),
    "text": ("<root/>",),
    "dry_run": (True, False),
    "force": (True, False),
    "names": ("", "gamma", "beta,gamma"),
    "only_dead": (True, False),
    "strategy": ("", "CONFIG", "LESS_LOADED", "SENICIDE", 1),
    "extra_args": ("", "-v 'x y'"),
    "address": ("", "beta"),
    "action": ("start", "stop", "restart", "move", "keep"),
    "channel": ("stdout", "stderr"),
    "length": (1600,),
    "offset": (0, -1600, "4294967296"),
    "file": ("", "12@beta"),
    "role": ("admin",),
    "pattern": ("", "shop:", "^tool", "(a+)+"),
    "signal": ("HUP", 10),
    "level": ("debug", 30),
    "user": ("alice",),
    "at_a_time": (1, 2),
    "count": (0, 1),
    "rolling": (0, 0, 1, 2),
    "healthy_time": (0, 10),
    "timeout": (1, 300),
    "revert": (True, False),
    "number": (0, 1),
    "hosts": ("", "beta", "alpha,beta"),
    "without": ("", "gamma"),
    "group": ("", "shop"),
    "healthy_s": (0, 10),
    "step": ("apply", "try", "revert"),
    "here": (False, False, True),
    "seconds": (60,),
    "wait": (True, False),
}
TEXTS: Final = (
    *("", "alpha", "beta", "gamma", "nowhere", "shop", *RULES, "shop:*", "shop:", ":", "::"),
    *("CONFIG", "LESS_LOADED", "senicide", "stdout", "stderr", "-v 'x", "\x1b[2J", "\ud800", "é"),
    "x" * 9000,
)
NUMBERS: Final = (0, 1, 2, -1, 1600, 2**31 - 1, -(2**31), 2**63, 10**40)
OTHERS: Final[tuple[object, ...]] = (
    None,
    1.5,
    float("nan"),
    float("inf"),
    [],
    {},
    b"x",
    datetime.now(UTC),
)
BOOK: Final = FixedRules(RULES, {"shop": ApplicationRule(1)})
#: An agent starts with an entry for each host, which `remove_address` needs.
ROSTER: Final = tuple(
    RosterEntry(name, slot, name, 65001) for slot, name in enumerate(("alpha", "beta", "gamma"))
)
#: The number of calls after which the cluster is recreated.
STEPS_PER_RESTART: Final = 200


class _NoJoins:
    """A join handler that rejects every request."""

    def entry(self, name: str, host: str, port: int, key: str) -> NoReturn:
        raise CommandRejectedError("FAILED", "no address is added here")

    def invite(self, minutes: int, name: str) -> NoReturn:
        raise CommandRejectedError("FAILED", "nobody is invited here")


class _NoFiles:
    """A host that accepts neither a rules file nor a backup; their parsers are tested elsewhere."""

    def check(self, text: bytes, file: str, processes: object) -> NoReturn:
        raise CommandRejectedError("FAILED", "no rules are accepted here")

    def check_sections(
        self, hosts: object, processes: object, elsewhere: object, *, is_adoption: bool
    ) -> None:
        """Return no change, because these hosts have no Supervisor files."""

    def has_removed(self, group: str) -> bool:
        return False

    def source_of(self, application: str) -> str:
        return ""

    async def check_local_file(self, processes: object) -> NoReturn:
        raise CommandRejectedError("FAILED", "no rules are accepted here")

    def make(self) -> NoReturn:
        raise CommandRejectedError("FAILED", "no backup is made here")

    def plan(self, text: str, *, is_forced: bool) -> NoReturn:
        raise CommandRejectedError("FAILED", "no backup is accepted here")


class Supervisord:
    """Its connection to the agent."""

    closed = False

    def __init__(self) -> None:
        self.line = b""

    def send(self, line: dict[str, Any]) -> bool:
        self.line = frame(line)
        return True


class XmlRpc(FuzzTarget):
    """Calls one random method per step."""

    def __init__(self, rng: random.Random, directory: Path) -> None:
        super().__init__(rng, directory)
        self._sent = 0

    def try_input(self) -> str:
        if self._sent % STEPS_PER_RESTART == 0:
            self._begin()
        self._sent += 1
        name = self.rng.choice(list(COMMANDS))
        method = getattr(self._interface, name)
        names = list(inspect.signature(COMMANDS[name]).parameters)[1:]
        count = len(names) if self.rng.random() < 0.9 else self.rng.randint(0, len(names))
        values = [self._value(name) for name in names[:count]]
        self.last_input = (name, values)
        try:
            method(*values)
        except (RPCError, TypeError) as error:  # Supervisor makes a fault of each
            return f"refused by supervisord: {type(error).__name__}"
        call = decode_command(self._connection.line)
        assert isinstance(call, CallFrame)
        return self._called(call)

    def _begin(self) -> None:
        """Create a new cluster."""
        self._cluster = ManagedCluster(RULES, plain=("tool:plain",), started=Started(roster=ROSTER))
        self._cluster.execute_all()
        self._connection = Supervisord()
        calls = PendingCalls(lambda: "nobody answers", lambda: self._connection)
        self._interface = SupvisorsRPCInterface(calls, RpcAccess(is_unix=True))

    def _called(self, call: CallFrame) -> str:
        """Do what the agent does."""
        cluster = self._cluster
        core = self._cluster.core
        params = [msgspec.json.decode(param) for param in call.params]
        context = CommandContext(
            core.view,
            core.addresses(),
            core.infos,
            core.why,
            core.snapshot,
            BOOK,
            lambda _: (),
            STRATEGIES,
            join_handler=_NoJoins(),
            rules_checker=_NoFiles(),
            backups=_NoFiles(),
            preview_removal=core.preview_removal,
        )
        try:
            result = perform(context, call.method, params)
            result = result.work() if isinstance(result, Computation) else result
            result = asyncio.run(result.work()) if isinstance(result, FromDisk) else result
            result = result.request() if isinstance(result, Verified) else result
            if isinstance(result, Survey):
                responses = {host: self.rng.choice(TEXTS) for host in result.queries}
                result = result.proceed(context, responses, {})
            result = result.work() if isinstance(result, Computation) else result
            if isinstance(result, Checked):
                result.check()
                result = result.command
        except CommandRejectedError as refused:
            frame({"text": refused.text})
            return f"fault {getattr(Faults, refused.fault)}"
        if isinstance(result, Immediate):
            cluster.handle_input(result.input_)
            result = result.result(core.view())
        elif isinstance(result, Parallel):
            for name, make_input in result.parts.items():
                cluster.handle_input(make_input(f"{self._sent} {name}"))
            result = result.make_result({})
        elif isinstance(result, Deferred):
            outputs = cluster.handle_input(result.make_input(self._sent))
            cluster.run_for(self.rng.choice((0, 0, 1, 5)))
            msgspec.json.encode([each for each in outputs if isinstance(each, CompleteRequest)])
            return "ordered"
        msgspec.json.encode(result)
        return "told"

    def _value(self, name: str) -> object:
        """Return a value for a parameter, more often than not one that fits."""
        if self.rng.random() < 0.7:
            return self.rng.choice(FITTING[name])
        kinds: tuple[tuple[object, ...], ...] = (TEXTS, TEXTS, TEXTS, NUMBERS, (True, False))
        value = self.rng.choice(self.rng.choice(kinds))
        if self.rng.random() < 0.03:
            value = self.rng.choice(OTHERS)
            for _ in range(self.rng.choice((0, 1, 50))):
                value = [value]
        return value
