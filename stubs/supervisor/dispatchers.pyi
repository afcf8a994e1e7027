from supervisor.loggers import Logger

class PDispatcher:
    channel: str

class POutputDispatcher(PDispatcher):
    childlog: Logger | None
    normallog: Logger | None
