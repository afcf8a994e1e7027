from supervisor.loggers import Logger
from supervisor.process import Subprocess

class PDispatcher:
    channel: str
    fd: int

class POutputDispatcher(PDispatcher):
    childlog: Logger | None
    normallog: Logger | None
    def __init__(self, process: Subprocess, event_type: type, fd: int) -> None: ...
