"""Assembles and runs the components of the HTTP server.

An error in a background task terminates the process, and supervisord restarts it. The server also
stops when its supervisord has exited.
"""

from __future__ import annotations

import asyncio
import gc
import os
import pwd
import signal
import socket
from collections import Counter
from collections.abc import Mapping
from typing import Final

from starlette.routing import WebSocketRoute

from supvisors import __version__
from supvisors.api.control_socket import PROBE_HTTP, ClusterSummary, ControlRequest
from supvisors.api.roles import Role
from supvisors.config.http import HttpSettings
from supvisors.daemon.log import Log
from supvisors.daemon.retry import Retry
from supvisors.domain.model import Body
from supvisors.storage.tokens import TokenStore
from supvisors.web.agent_link import AgentLink
from supvisors.web.feed.feed import Feed
from supvisors.web.feed.samples import StatisticsHistory
from supvisors.web.hooks.dispatcher import HookDispatcher
from supvisors.web.http.access import AccessControl
from supvisors.web.http.app import Handler, HttpApp, HttpRoute
from supvisors.web.http.certificate import Certificate
from supvisors.web.http.listener import HttpListener
from supvisors.web.http.probe import probe
from supvisors.web.imports import HelperFinder
from supvisors.web.privileges import Privileges
from supvisors.web.problems import HttpError
from supvisors.web.routes.events import EventRoutes
from supvisors.web.routes.gateway import CommandGateway
from supvisors.web.routes.live import LiveRoute
from supvisors.web.routes.metrics import MetricsRoute
from supvisors.web.routes.rest import RestRoutes
from supvisors.web.routes.service import ServiceRoutes, asset_routes
from supvisors.web.routes.streaming import StreamSender, race
from supvisors.web.routes.table import LIVE_PATH, OTHER_ROUTES
from supvisors.web.startup import ConfSection, HookConfigs, open_port

TICK_S: Final = 1.0
#: At shutdown, the time to receive the last events, and again to send the `end` messages.
SHUTDOWN_GRACE_S: Final = 0.1
SHUTDOWN_STEPS: Final = 20


class HttpServer:
    """The HTTP server and its background tasks.

    Args:
        control_socket_path: the path of the agent's control socket.
    """

    def __init__(
        self,
        section: ConfSection,
        settings: HttpSettings,
        hooks: HookConfigs,
        control_socket_path: str,
        log: Log,
    ) -> None:
        configured_dir = section.options.get("state_dir", "").strip()
        # the agent rejects a relative path
        state_dir = configured_dir if os.path.isabs(configured_dir) else None
        self._settings = settings
        self._log = log
        self._section = section
        privileges = Privileges()
        self._privileges = privileges
        self._certificate = Certificate(section, settings, privileges, log)
        self._open_port = privileges.keep(lambda _: open_port(section, settings))
        self._assets = asset_routes(privileges)
        self._retry = Retry("the HTTP server is not listening", log)
        feed = Feed(log, self._observe)
        self._feed = feed
        self._agent = AgentLink(
            control_socket_path, feed.handle_summary, self._handle_request, log, privileges
        )
        self._hooks = HookDispatcher(hooks, feed, state_dir, log, privileges)
        self._statistics = StatisticsHistory(self._agent, feed)
        verify = privileges.keep(lambda token: TokenStore(state_dir or "").verify(token.decode()))
        self._access = AccessControl(settings, verify if state_dir else None, log)
        self._sender = StreamSender(self._access, log)
        self._dropped_connections: Counter[str] = Counter()
        self._stop_requested = asyncio.Event()
        self._listening: socket.socket | None = None

    def become(self, user: pwd.struct_passwd, port: socket.socket | None) -> None:
        """Give up the rights of root before `serve`; raise `ConfigError` if that is forbidden."""
        finder = HelperFinder(self._privileges)
        gc.freeze()  # a collection would copy the pages that the helper shares
        try:
            self._privileges.drop(user, port)
        except BlockingIOError:  # a limit on tasks may pass, so supervisord has to retry
            raise
        except OSError as error:
            problem = f"the HTTP server cannot change to this user ({error.strerror})"
            hint = "Give supervisord the capabilities SETUID and SETGID, or remove the option"
            raise self._section.error("http_user", problem, hint) from error
        finder.install()
        self._log.write("info", "changed the user", [("user", user.pw_name)])

    async def serve(self, port: socket.socket | None, supervisord_pid: int) -> None:
        """Serve until SIGTERM or SIGINT arrives, or until supervisord has exited.

        Args:
            port: the listening socket, or None if it could not be opened yet. Hooks are delivered
                while the server retries.
        """
        for number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(number, self._stop_requested.set)
        # Otherwise each full garbage collection would scan all modules and stall the streams.
        gc.freeze()
        await race(
            self._listen(port),
            self._agent.run(),
            self._feed.run(),
            self._hooks.run(),
            self._statistics.run(),
            self._certificate.watch(TICK_S),
            self._tick(supervisord_pid),
            self._wait_for_stop(),
        )
        self._feed.close()

    async def _listen(self, port: socket.socket | None) -> None:
        settings = self._settings
        certificate = self._certificate
        await self._retry.run(certificate.load)
        listening = await self._retry.run(lambda: port or self._open_port(b""))
        listener = HttpListener(
            self._app(), lambda: certificate.context, settings.proxy, self._dropped_connections
        )
        self._log.write(
            "info", "HTTP server ready", [("version", __version__), ("url", settings.url)]
        )
        self._listening = listening
        await listener.run(listening)

    def _app(self) -> HttpApp:
        feed = self._feed
        agent = self._agent
        access = self._access
        sender = self._sender
        gateway = CommandGateway(agent, access, self._log)
        events = EventRoutes(feed, agent, sender)
        service = ServiceRoutes(feed, access)
        handlers: dict[str, Handler] = {
            "stream_events": events.stream,
            "read_history": events.history,
            "get_caller": service.caller,
            "sign_in": service.sign_in,
            "sign_out": service.sign_out,
            "get_openapi": service.openapi,
            "get_metrics": MetricsRoute(feed, agent, self._counts).scrape,
            "get_health": service.health,
            "get_readiness": service.readiness,
        }
        routes = [
            *(HttpRoute(r.method, r.path, r.role, handlers[r.name]) for r in OTHER_ROUTES),
            *RestRoutes(gateway, agent, feed.ring, sender).routes(),
            *self._assets,
        ]
        live = WebSocketRoute(LIVE_PATH, LiveRoute(feed, agent, gateway, access, sender).serve)
        return HttpApp(routes, live, self._settings, access, self._log)

    def _observe(self, change: Body | ClusterSummary) -> None:
        self._hooks.observe(change)

    def _counts(self) -> dict[str, Mapping[str, int]]:
        return {
            "readers": self._sender.readers,
            "readers_ended_total": self._sender.ended,
            "http_refusals_total": self._access.rejections,
            "http_connections_cut_total": self._dropped_connections,
            **{
                f"hook_{what}_total": self._hooks.counts(what)
                for what in ("sent", "failed", "dropped")
            },
        }

    async def _handle_request(self, call: ControlRequest) -> object:
        match call.method, call.params:
            case "open_session", [str(role), str(user)]:
                if self._retry.warnings:  # the link could lead to another process on our port
                    raise HttpError("FAILED", str(self._retry.warnings[0]))
                return self._access.make_link(user, Role(role))
            case method, [] if method == PROBE_HTTP:
                if self._listening is None:  # `_retry` has its own warning
                    return ""
                return await probe(self._listening, has_tls=self._certificate.context is not None)
            case "get_hooks", []:
                return self._hooks.describe()
            case "test_hook", [str(name)]:
                await self._hooks.test(name)
                return True
            case "get_statistics_history", [str(address), str(namespec)]:
                return await self._statistics.history(address, namespec)
        hint = "run 'supervisorctl restart supvisors_http'"
        raise HttpError(
            "FAILED",
            f"the HTTP server is older than the agent and does not support {call.method}. "
            f"Hint: {hint}",
        )

    async def _tick(self, supervisord_pid: int) -> None:
        while True:
            await asyncio.sleep(TICK_S)
            if os.getppid() != supervisord_pid:
                self._log.write("critical", "supervisord has exited; stopping the HTTP server")
                self._stop_requested.set()
            if self._privileges.has_lost_helper():
                self._log.write("critical", "the helper has exited; restarting the HTTP server")
                return
            self._feed.tick()
            self._hooks.observe(self._feed.summary)
            warnings = self._retry.warnings or self._certificate.warnings
            self._agent.warn((*warnings, *self._hooks.warnings()))

    async def _wait_for_stop(self) -> None:
        await self._stop_requested.wait()
        await _let_pending_work_finish()
        self._sender.stop()
        self._agent.abandon()
        await _let_pending_work_finish()


async def _let_pending_work_finish() -> None:
    """Give other tasks `SHUTDOWN_GRACE_S` to finish before the server exits.

    The wait is split into steps, because on a busy host one sleep could end after a single
    iteration of the event loop.
    """
    for _ in range(SHUTDOWN_STEPS):
        await asyncio.sleep(SHUTDOWN_GRACE_S / SHUTDOWN_STEPS)
