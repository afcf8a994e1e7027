"""What the demo does to its hosts, one thing after the other.

Invariants: nothing is slept for: each step waits for what the agents publish, and has a limit.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final, Protocol

from supvisors.cli.errors import CommandError
from supvisors.model import (
    AddressState,
    AddressStatus,
    Body,
    ProcessState,
    ProcessStatus,
    SupvisorsState,
    SupvisorsStatus,
    namespec,
)

#: How long the hosts get to be one system in OPERATION, and to tell what a step awaits.
STEP_TIMEOUT_S: Final = 60.0
#: The program that runs on all hosts.
EVERYWHERE: Final = "station:camera"


class DemoHost(Protocol):
    """A host that things are done to."""

    name: str

    def start(self) -> None: ...
    def kill(self) -> None: ...
    def freeze(self) -> None: ...
    def thaw(self) -> None: ...


@dataclass(frozen=True)
class DemoStep:
    """One thing that is done, and what the events shall tell then.

    Attributes:
        says: what is done, for the one who watches.
        address: the address whose state is awaited.
        needs_all: it begins only when all addresses run, Supvisors is in OPERATION, and all
            programs were started. So all is seen before something is taken away.
        needs_loss: it begins only when the programs of its address are shown there no more. A host
            that dies before its witness has answered once is SILENT some seconds before that.
    """

    says: str
    act: Callable[[], None]
    address: str
    state: AddressState
    needs_all: bool = False
    needs_loss: bool = False


def steps_for(hosts: Sequence[DemoHost]) -> list[DemoStep]:
    """Return the steps: a host vanishes and returns, another one freezes and thaws.

    The first host is left alone, since its events are shown.
    """
    if len(hosts) == 1:
        return []
    lost = hosts[1]
    frozen = hosts[-1]
    running = AddressState.RUNNING
    silent = AddressState.SILENT
    return [
        DemoStep(
            f"kills {lost.name}: kill -9 of its supervisord, its agent and all its programs",
            lost.kill,
            lost.name,
            silent,
            needs_all=True,
        ),
        DemoStep(
            f"brings {lost.name} back: it starts the host's supervisord",
            lost.start,
            lost.name,
            running,
            needs_loss=True,
        ),
        DemoStep(
            f"freezes {frozen.name}: SIGSTOP to its supervisord and its agent",
            frozen.freeze,
            frozen.name,
            silent,
            needs_all=True,
        ),
        DemoStep(
            f"resumes {frozen.name}: SIGCONT to its supervisord and its agent",
            frozen.thaw,
            frozen.name,
            running,
        ),
    ]


class DemoScript:
    """The steps, and how far they are.

    Args:
        names: the addresses of the system.
        tell: takes a sentence for the one who watches.
        now: time in s, as all times here; monotonic.
    """

    def __init__(
        self,
        steps: Sequence[DemoStep],
        names: Sequence[str],
        tell: Callable[[str], None],
        now: float,
    ) -> None:
        self._steps = list(steps)
        self._tell = tell
        self._states = dict.fromkeys(names, AddressState.UNKNOWN)
        self._supvisors = SupvisorsState.INITIALIZATION
        self._processes: dict[str, ProcessStatus] = {}
        self._awaited: DemoStep | None = None
        self._since_s = now

    def hear(self, body: Body) -> None:
        """Remember what an event tells."""
        match body:
            case AddressStatus():
                self._states[body.address_name] = body.state
            case ProcessStatus():
                self._processes[namespec(body.application_name, body.process_name)] = body
            case SupvisorsStatus():
                self._supvisors = body.state

    def advance(self, now: float) -> None:
        """Go on if what was awaited has been told.

        Raises:
            CommandError: it was not told within `STEP_TIMEOUT_S`.
        """
        step = self._awaited
        if step is not None and self._states[step.address] is step.state:
            after_s = now - self._since_s
            self._tell(f"{step.address} is reported as {step.state.name} after {after_s:.1f} s")
            self._awaited = None
            self._since_s = now
            if not self._steps:
                self._tell("all demo steps are done; the hosts keep running until you press Ctrl-C")
        if self._awaited is None and self._steps and self._may_begin(self._steps[0]):
            step = self._awaited = self._steps.pop(0)
            self._tell(f"the demo {step.says}")
            step.act()
            self._since_s = now
        if now - self._since_s > STEP_TIMEOUT_S and (self._awaited or self._steps):
            raise CommandError(
                self._what_was_awaited(),
                "this machine may be overloaded; try again with fewer hosts (--addresses)",
            )

    def _may_begin(self, step: DemoStep) -> bool:
        if step.needs_loss:
            return step.address not in self._processes[EVERYWHERE].addresses
        return not step.needs_all or (
            self._supvisors is SupvisorsState.OPERATION
            and all(state is AddressState.RUNNING for state in self._states.values())
            and self._all_started()
        )

    def _all_started(self) -> bool:
        everywhere = self._processes.get(EVERYWHERE)
        starting = any(p.state is ProcessState.STARTING for p in self._processes.values())
        return (
            everywhere is not None
            and set(everywhere.addresses) >= set(self._states)
            and not starting
        )

    def _what_was_awaited(self) -> str:
        step = self._awaited
        awaited = f"{step.address} to become {step.state.name}" if step else "all hosts to be ready"
        told = ", ".join(f"{name} {state.name}" for name, state in self._states.items())
        return (
            f"the demo timed out after {STEP_TIMEOUT_S:g} s waiting for {awaited}; the last "
            f"states were: cluster {self._supvisors.name}, {told}"
        )
