class ProcessStates:
    STOPPED: int
    STARTING: int
    RUNNING: int
    BACKOFF: int
    STOPPING: int
    EXITED: int
    FATAL: int
    UNKNOWN: int

class SupervisorStates:
    RUNNING: int
    RESTARTING: int
    SHUTDOWN: int

STOPPED_STATES: tuple[int, ...]
RUNNING_STATES: tuple[int, ...]

def getProcessStateDescription(code: int) -> str | None: ...
