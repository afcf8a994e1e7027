"""A fake supervisord that serves only the `supvisors` namespace, with canned responses."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from socketserver import ThreadingMixIn
from typing import Any
from xmlrpc.client import Fault
from xmlrpc.server import SimpleXMLRPCServer

from supervisor.xmlrpc import Faults

from tests.support.cli.harness import write

#: A response, or a function that computes it from the parameters of the call.
Answer = Any

_DB = {"application_name": "web", "process_name": "db"}
_FRONT = {"application_name": "web", "process_name": "front"}
_RULE = {"managed": True, "start_sequence": 1, "wait_exit": False}
_NO_STEPS: dict[str, list[str]] = {"steps": [], "down": [], "problems": [], "notes": []}
#: By default, every group is an application with a start sequence.
_USUAL_ANSWERS: dict[str, Answer] = {
    "get_plans": [],
    "check_configuration": {"file": "", "ok": True, "findings": [], "start_errors": []},
    "plan_drain": _NO_STEPS,
    "plan_on_host": _NO_STEPS,
    "stop_programs": lambda name, *_: {"message": f"{name} is stopped", "notes": []},
    "get_summary": {"address": "alpha"},
    "get_all_addresses_info": [],
    "get_process_facts": [],
    "get_process_info": [_DB, _FRONT],
    "get_process_rules": [_DB | _RULE, _FRONT | _RULE],
    "get_status": {"addresses": [], "applications": [], "processes": [_DB, _FRONT]},
}


class _Server(ThreadingMixIn, SimpleXMLRPCServer):
    daemon_threads = True
    request_queue_size = 1024  # as in supervisord


class Stub:
    """Canned responses and a record of the calls received.

    `answers` maps method names to responses. `asked` holds the method and parameters of every call
    except `get_plans`.
    """

    def __init__(self, **answers: Answer) -> None:
        self.answers: dict[str, Answer] = answers
        self.asked: list[tuple[Any, ...]] = []

    @property
    def requests(self) -> list[tuple[Any, ...]]:
        """The calls in `asked` that are not queries."""
        return [call for call in self.asked if not call[0].startswith("get_")]

    def _dispatch(self, method: str, params: tuple[Any, ...]) -> Any:
        name = method.removeprefix("supvisors.")
        if name != "get_plans":
            self.asked.append((name, *params))
        answer = self.answers.get(name, _USUAL_ANSWERS.get(name, True))
        if isinstance(answer, Fault):
            raise answer
        return answer(*params) if callable(answer) else answer


def running_on_beta(namespec: str) -> list[dict[str, object]]:
    """Return a response of `get_process_facts` with one running copy."""
    group, _, name = namespec.partition(":")
    copy = {"address": "beta", "statecode": 20, "event_time_ms": 1}
    copy |= dict.fromkeys(("exit_code", "signal", "run_time_ms"), "")
    return [{"application_name": group, "process_name": name, **copy}]


def refused(fault: str, text: str) -> Fault:
    """Return an XML-RPC fault in the format that supervisord uses."""
    return Fault(getattr(Faults, fault), f"{fault}: {text}")


@contextmanager
def serving(stub: Stub, directory: Path) -> Iterator[str]:
    """Run the stub server and yield the path of a configuration file that points to it."""
    with _Server(("127.0.0.1", 0), logRequests=False, allow_none=False) as server:
        server.register_instance(stub)
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        port = server.server_address[1]
        try:
            yield str(
                write(
                    directory,
                    f"[supervisord]\n[supervisorctl]\nserverurl = http://127.0.0.1:{port}\n",
                )
            )
        finally:
            server.shutdown()
            thread.join()
