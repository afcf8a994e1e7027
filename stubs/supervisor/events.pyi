from collections.abc import Callable
from typing import Any, TypeVar

from supervisor.process import Subprocess

_E = TypeVar("_E")

callbacks: list[tuple[type, Callable[[Any], object]]]

def subscribe(type: type[_E], callback: Callable[[_E], object]) -> None: ...
def notify(event: object) -> None: ...

class Event: ...
class SupervisorRunningEvent(Event): ...
class SupervisorStoppingEvent(Event): ...
class Tick5Event(Event): ...

class ProcessStateEvent(Event):
    process: Subprocess
    from_state: int
    expected: bool

class ProcessGroupEvent(Event):
    group: str

class ProcessGroupAddedEvent(ProcessGroupEvent): ...
class ProcessGroupRemovedEvent(ProcessGroupEvent): ...
