"""Keeps a failed spawn from harming supervisord.

If a log cannot be opened, Supervisor leaves the new pipes open. If `fork` fails, it closes them but
keeps their handlers. If a FastCGI socket cannot be opened, it does not handle the error at all.

These faults matter more with Supvisors, which retries a service without a limit, and makes `fork`
fail if the agent has stopped the run while supervisord was blocked.
"""

from __future__ import annotations

import functools

from supervisor.dispatchers import PDispatcher
from supervisor.options import EventListenerConfig, ProcessConfig, ProcessException
from supervisor.process import FastCGISubprocess, Subprocess
from supervisor.states import ProcessStates

#: The descriptors of a process's standard streams, by Supervisor's names such as `child_stdout`.
_Pipes = dict[str, int | None]


def forget_closed_pipes(process: Subprocess) -> None:
    """Remove the pipe handlers of a process whose spawn has failed, as `Subprocess.finish` would.

    supervisord would otherwise poll the closed descriptors without a pause. Once their numbers are
    reused, it would write an XML-RPC request or another program's output to this process's log.
    """
    process.dispatchers = {}
    process.pipes = {}


def close_pipes_after_log_errors() -> None:
    """Patch Supervisor to close the new pipes of a process if it cannot open the process's log.

    Each attempt would otherwise leak up to six descriptors, for example while the directory of the
    log is missing. In the end, supervisord could neither start a program nor accept a connection.
    """
    _patch_make_dispatchers(ProcessConfig)
    _patch_make_dispatchers(EventListenerConfig)


def _patch_make_dispatchers(config_class: type[ProcessConfig]) -> None:
    original = config_class.make_dispatchers
    if hasattr(original, "supvisors"):
        return

    @functools.wraps(original)
    def make_dispatchers(
        self: ProcessConfig, proc: Subprocess
    ) -> tuple[dict[int, PDispatcher], _Pipes]:
        # The original does not return the pipes if it fails, so `make_pipes` has to record them.
        options = self.options
        make_pipes = options.make_pipes
        pipes: _Pipes = {}

        def make_and_record_pipes(stderr: bool = True) -> _Pipes:
            made = make_pipes(stderr)
            pipes.update(made)
            return made

        options.make_pipes = make_and_record_pipes
        try:
            return original(self, proc)
        except OSError:
            options.close_parent_pipes(pipes)
            options.close_child_pipes(pipes)
            raise
        finally:
            options.make_pipes = make_pipes

    make_dispatchers.supvisors = True  # type: ignore[attr-defined]
    config_class.make_dispatchers = make_dispatchers


def retry_after_socket_errors() -> None:
    """Patch Supervisor to treat a FastCGI socket that it cannot open as an ordinary failed start.

    Supervisor opens the socket before the state becomes STARTING, and handles no error there. A
    port that is in use would terminate supervisord during a retry. After a start command, the
    plugin would wait forever for a change of state. The socket is therefore opened in
    `get_execv_args`, whose errors lead to BACKOFF.
    """
    open_socket = FastCGISubprocess.before_spawn
    original = FastCGISubprocess.get_execv_args
    if hasattr(original, "supvisors"):
        return

    @functools.wraps(open_socket)
    def before_spawn(self: FastCGISubprocess) -> None:
        pass

    @functools.wraps(original)
    def get_execv_args(self: FastCGISubprocess) -> tuple[str, list[str]]:
        arguments = original(self)

        # Other callers than `spawn`, such as `startProcess`, only validate the command.
        if self.state != ProcessStates.STARTING or self.pid:
            return arguments

        try:
            open_socket(self)
        except (OSError, ValueError) as error:  # the latter for `socket_owner` and `socket_mode`
            url = self.group.socket_manager.config().url
            reason = getattr(error, "strerror", None) or error
            raise ProcessException(
                f"cannot open the FastCGI socket {url} ({reason}). Hint: check that no other "
                "program uses this address, and that supervisord is allowed to create it"
            ) from error
        return arguments

    get_execv_args.supvisors = True  # type: ignore[attr-defined]
    FastCGISubprocess.before_spawn = before_spawn
    FastCGISubprocess.get_execv_args = get_execv_args
