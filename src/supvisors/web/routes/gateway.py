"""The commands of HTTP and WebSocket callers on their way to the agent.

Invariants: an order goes on when its caller leaves, and has one line in the log. An order with a
known `Idempotency-Key` gets the first outcome again.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Any

import msgspec

from supvisors.api.control_socket import NOT_SAVED, UNAVAILABLE, ControlResponse
from supvisors.api.results import OutcomeBody
from supvisors.api.table import CommandSpec
from supvisors.storage.tokens import digest_of
from supvisors.system.log import Log
from supvisors.web import limits
from supvisors.web.agent_link import CALL_TIMEOUT_S, WAIT_TIMEOUT_S, AgentLink
from supvisors.web.http.access import AccessControl, Expiring, HttpCaller
from supvisors.web.http.bodies import incorrect
from supvisors.web.problems import HttpError


class CommandGateway:
    """Its methods take the parameters in their order, and raise `HttpError`."""

    def __init__(self, agent: AgentLink, access: AccessControl, log: Log) -> None:
        self._agent = agent
        self._access = access
        self._log = log
        self._orders: set[asyncio.Task[ControlResponse]] = set()
        self._by_key = Expiring[tuple[str, asyncio.Task[ControlResponse]]](
            limits.IDEMPOTENCY_LIFE_S, limits.IDEMPOTENCY_KEYS_MAX
        )

    async def ask(self, caller: HttpCaller, spec: CommandSpec, values: Mapping[str, Any]) -> Any:
        """Return the result of a question, as a value for `as_json`."""
        by = f"{caller.name} by http"
        return await self._agent.ask(
            spec.name, *values.values(), shape=msgspec.Raw, role=caller.role, by=by
        )

    async def order(
        self, caller: HttpCaller, spec: CommandSpec, values: Mapping[str, Any], key: str = ""
    ) -> OutcomeBody:
        """Return the outcome of an order; it has no `done` when the work has only begun."""
        self._access.confirm(caller)  # its body may have taken seconds
        own_key = digest_of(f"{caller.name} {key}")
        content = digest_of(repr((spec.name, values)))
        first_content, task = self._by_key.get(own_key) or (content, None)
        if first_content != content:
            raise incorrect(
                "this Idempotency-Key was already used for a different request. Hint: use a new key"
            )
        if task is None or (task.done() and task.result().fault == UNAVAILABLE):
            task = asyncio.create_task(self._send(caller, spec, values))
            self._orders.add(task)
            task.add_done_callback(self._orders.discard)
            if key:
                self._by_key.put(own_key, (content, task))
        answer = await asyncio.shield(task)
        if answer.fault == "ABNORMAL_TERMINATION":
            return OutcomeBody(
                request=answer.request, done=False, fault=answer.fault, detail=answer.text
            )
        if answer.fault not in ("", NOT_SAVED):
            raise HttpError(answer.fault, answer.text)
        outcome = OutcomeBody(request=answer.request)
        if values.get("wait", not spec.only_begins):
            outcome["done"] = True
        if answer.fault == NOT_SAVED:
            outcome["saved"] = False
            outcome["detail"] = answer.text
        elif spec.result is str:
            outcome["detail"] = msgspec.json.decode(answer.result)
        elif spec.result is not None:
            outcome["result"] = msgspec.json.decode(answer.result)
        return outcome

    async def _send(
        self, caller: HttpCaller, spec: CommandSpec, values: Mapping[str, Any]
    ) -> ControlResponse:
        timeout_s = WAIT_TIMEOUT_S if values.get("wait", True) else CALL_TIMEOUT_S
        answer = await self._agent.call(
            spec.name, list(values.values()), f"{caller.name} by http", timeout_s, caller.role
        )
        facts = {
            "by": caller.name,
            "role": caller.role,
            "from": caller.address,
            "command": spec.name,
            **{name: value for name, value in values.items() if name != "args"},
            "outcome": answer.fault or "OK",
            "request": answer.request,
        }
        self._log.write("info", "API command", facts.items())
        return answer
