"""Two operators, who ask real hosts and note what they are answered.

Holds: `Operators`.
Must not touch: what an order means (`wishes.py`).
"""

from __future__ import annotations

import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from http.client import HTTPException
from typing import Any, Final
from xmlrpc.client import Fault

from tests.chaos.evidence import Asked, Outcome
from tests.chaos.orders import Order, Verb
from tests.chaos.watch import Watch
from tests.live.harness import Site

#: By these a host says that all is as it was asked for.
_SO_ALREADY: Final = (
    "is disabled already",
    "is drained already",
)
#: A plan of the master comes first: who is not in a hurry waits for its end, and so long.
UNDER_WAY: Final = "a conflicting request is under way"
PATIENCE_S: Final = 30.0
PAUSE_S: Final = 0.2
#: True as far as is known there: a drain or a stop may not have been heard yet.
NOTHING_TO_LIFT: Final = "nothing to lift"
#: By these it says that nothing is changed.
_REFUSALS: Final = (
    NOTHING_TO_LIFT,
    "no master",
    "no quorum",
    "is disabled:",
    UNDER_WAY,
    "two masters have just met",
    "which others hear and the master does not",
)
#: A drained host keeps what every host has.
NOT_EMPTY: Final = "is drained, and not empty; "
OWN_COPY: Final = "each address has its own copy"
#: These are Supervisor's own.
_HERE: Final = {Verb.START_HERE: "startProcess", Verb.STOP_HERE: "stopProcess"}


class Operators:
    """They work side by side, each at one thing at a time, and wait for its end.

    Args:
        sites: by host.
        watch: what they see of the programs.
    """

    def __init__(self, sites: Mapping[str, Site], watch: Watch) -> None:
        self._sites = sites
        self._watch = watch
        self._asked: list[Asked] = []
        self._lock = threading.Lock()

    def asked(self) -> list[Asked]:
        """Return what was asked up to now; what is not answered yet ends never."""
        with self._lock:
            return list(self._asked)

    def play(self, orders: Sequence[Order]) -> None:
        """Let them ask for all of it, and wait for no answer."""
        began_s = time.monotonic()
        for operator in sorted({order.operator for order in orders}):
            own = [order for order in orders if order.operator == operator]
            threading.Thread(target=self._work, args=(began_s, own)).start()

    def _work(self, began_s: float, orders: Sequence[Order]) -> None:
        for order in orders:
            threading.Event().wait(began_s + order.at_s - time.monotonic())
            self.ask(order)

    def ask(self, order: Order, *, is_calm: bool = False) -> Asked:
        """Ask for one thing and wait for its answer.

        Args:
            is_calm: nothing else happens meanwhile.
        """
        if order.verb is Verb.STOP_HERE:
            order = replace(order, host=self._host_of(order.subject) or order.host)
        asked = Asked(order.host, order.verb, order.subject, time.monotonic(), is_calm=is_calm)
        with self._lock:
            number = len(self._asked)
            self._asked.append(asked)
        outcome, words = _call(self._sites[order.host], order)
        until_s = time.monotonic() + PATIENCE_S
        while is_calm and UNDER_WAY in words and time.monotonic() < until_s:  # as he was told to
            threading.Event().wait(PAUSE_S)
            outcome, words = _call(self._sites[order.host], order)
        if is_calm and NOTHING_TO_LIFT in words:
            outcome = Outcome.DONE
        asked = replace(asked, answered_s=time.monotonic(), outcome=outcome, words=words)
        with self._lock:
            self._asked[number] = asked
        return asked

    def _host_of(self, program: str) -> str:
        """Return where a program runs, '' for nowhere."""
        now_s, lives = time.monotonic(), self._watch.lives()
        found = [life.host for life in lives if life.program == program and life.runs_at(now_s)]
        return found[0] if found else ""


def _call(site: Site, order: Order) -> tuple[Outcome, str]:
    """Return how an order ended, and what its operator was told."""
    try:
        _method(site, order)
    except Fault as fault:
        return _meaning(order, fault.faultString), fault.faultString
    except (ConnectionRefusedError, FileNotFoundError) as error:  # there is no supervisord
        return Outcome.NOTHING, str(error)
    except (OSError, HTTPException, ValueError) as error:  # it ended before it answered
        return Outcome.FAILED, repr(error)
    return Outcome.DONE, ""


def _meaning(order: Order, fault: str) -> Outcome:
    if order.verb in (Verb.STOP, Verb.STOP_HERE) and fault.startswith("NOT_RUNNING"):
        return Outcome.NOTHING  # it may run elsewhere, and what was said before holds
    if order.verb in (Verb.START, Verb.START_HERE) and fault.startswith("ALREADY_STARTED"):
        return Outcome.NOTHING  # as far as was known there: a stop may not have been heard yet
    if order.verb is Verb.DRAIN and NOT_EMPTY in fault:
        left = fault.partition(NOT_EMPTY)[2].split("; ")
        return Outcome.DONE if all(OWN_COPY in words for words in left) else Outcome.FAILED
    if fault.startswith("ABNORMAL_TERMINATION"):  # some of it was done
        return Outcome.FAILED
    if any(words in fault for words in _REFUSALS):
        return Outcome.NOTHING
    return Outcome.DONE if any(words in fault for words in _SO_ALREADY) else Outcome.FAILED


def _method(site: Site, order: Order) -> Any:
    supvisors, subject = site.rpc().supvisors, order.subject
    if order.verb in _HERE:
        return getattr(site.rpc().supervisor, _HERE[order.verb])(subject)
    if order.verb in (Verb.DISABLE, Verb.ENABLE, Verb.UNDRAIN):
        return getattr(supvisors, order.verb)(subject)
    if order.verb is Verb.RELOAD_RULES:
        return supvisors.reload_rules()
    if order.verb is Verb.DRAIN:
        return supvisors.drain(subject, True)
    is_process = ":" in subject
    method = getattr(supvisors, f"{order.verb}_{'process' if is_process else 'application'}")
    if order.verb is Verb.STOP:
        return method(subject, True)
    return method("", subject, *([""] if is_process else []), True)
