"""Maintains the PID table, the file that lists this supervisord's running processes.

It also reads the table that a killed supervisord has left, so that its processes can be adopted.
"""

from __future__ import annotations

import os
import secrets
from collections.abc import Callable

from supvisors.domain.notice import Notice
from supvisors.files.writing import new_version
from supvisors.plugin.guard import Guard
from supvisors.supervision import pid_table_files, run_directory
from supvisors.supervision.instance import OWNER_NAME, Instance
from supvisors.supervision.pid_table import PidEntry, PidTableFile, survivors


class PidTable:
    """Maintains the file that lists supervisord's running processes, for adoption after a kill.

    The same instance is used across reloads. No method raises `OSError`.

    Attributes:
        problem: why the table cannot be written and how to fix that; None if it is up to date.
    """

    def __init__(self, guard: Guard) -> None:
        self.problem: Notice | None = None
        self._guard = guard
        self._directory = ""
        self._instance: Instance | None = None
        self._file = PidTableFile("")

    @property
    def path(self) -> str:
        """The file of the table, or '' if it could never be written."""
        return self._directory and os.path.join(self._directory, pid_table_files.TABLE_NAME)

    @property
    def secret_path(self) -> str:
        """The file for the liveness secret, or '' if the table could never be written."""
        return self._directory and os.path.join(self._directory, pid_table_files.SECRET_NAME)

    def usable_directory(self) -> str:
        """Return the table's directory, which no other user can change, or '' if there is none."""
        self.repair()
        return self._directory if self._is_ours(self._directory) else ""

    def open(self, instance: Instance) -> tuple[PidEntry, ...]:
        """Create the PID table, and return the processes that a killed supervisord left running.

        Call this after a start or a reload.
        """
        self._instance = instance
        still_running: list[PidEntry] = []
        ended: list[Instance] = []
        obsolete: list[str] = []
        for directory, owner in pid_table_files.find({os.geteuid()}):
            if not owner.is_same(instance) or owner.is_running():
                continue
            ended.append(owner)
            found = self._read(directory)
            still_running += found
            if found and not self._directory:
                # It has the liveness secret, and shows the old agent that it has been replaced.
                self._directory = directory
            else:
                obsolete.append(directory)

        self._file = PidTableFile(self.path, tuple(still_running))
        self._write()

        for directory in obsolete:
            pid_table_files.remove(directory)
        for owner in (*ended, *pid_table_files.remove_stale()):
            _remove_sockets(owner, instance)
        return tuple(still_running)

    def change(self, apply: Callable[[PidTableFile], None]) -> None:
        """Call `apply` to modify the table. If the write fails, `repair` retries it later."""
        if self._instance is None:
            return
        try:
            apply(self._file)
        except OSError:
            if not self.problem:
                self._write()

    def repair(self) -> None:
        """Write the table again if it has been removed or the last write failed."""
        files = (self.path, os.path.join(self._directory, OWNER_NAME))
        is_intact = self._is_ours(self._directory) and all(map(os.path.exists, files))
        if self._instance is not None and (self.problem or not is_intact):
            self._write()

    def close(self, *, is_last: bool) -> None:
        """Close the file before a reload, or remove the directory if `is_last`."""
        self._instance = None
        self._file.close()
        if is_last:
            pid_table_files.remove(self._directory)

    def _read(self, directory: str) -> tuple[PidEntry, ...]:
        path = os.path.join(directory, pid_table_files.TABLE_NAME)
        try:
            return survivors(path)
        except (OSError, ValueError) as error:
            self._guard.log(
                "error",
                f"cannot read the PID table {path} ({error}): if an earlier supervisord was "
                "killed, its programs may still be running and autostart will start them a "
                "second time. Hint: check for duplicate processes",
            )
            return ()

    def _write(self) -> None:
        """Write the whole table to its directory, or to a new directory if that fails."""
        name = pid_table_files.PREFIX + secrets.token_hex(8)
        fresh = [os.path.join(parent, name) for parent in pid_table_files.PARENTS]
        errors: dict[str, str | None] = {}

        for directory in filter(None, (self._directory, *fresh)):
            try:
                self._write_to(directory)
            except OSError as error:
                errors[os.path.dirname(directory)] = error.strerror
                if directory != self._directory:
                    pid_table_files.remove(directory)
                continue

            if directory != self._directory:
                pid_table_files.remove(self._directory)
            self._directory = directory
            self.problem = None
            return

        self._file.path = self.path
        is_new = not self.problem
        causes = "; ".join(f"{parent}: {cause}" for parent, cause in errors.items())
        self.problem = Notice(
            "pid_table_not_written",
            f"cannot write the PID table ({causes}), which lists the running programs. Without it, "
            "programs would run twice if supervisord were killed and started again",
            "make one of these directories writable for supervisord, which keeps retrying",
        )
        if is_new:
            self._guard.log("error", str(self.problem))

    def _write_to(self, directory: str) -> None:
        assert self._instance is not None
        if not self._is_ours(directory):
            os.mkdir(directory, 0o700)
            os.chmod(directory, 0o755)  # the agent and the command line may run as other users
        self._file.path = os.path.join(directory, pid_table_files.TABLE_NAME)
        self._file.rewrite()
        with new_version(os.path.join(directory, OWNER_NAME), syncs=False) as stream:
            os.fchmod(stream.fileno(), 0o644)
            stream.write(self._instance.to_json().encode("ascii"))

    @staticmethod
    def _is_ours(directory: str) -> bool:
        return pid_table_files.is_trusted(directory, {os.geteuid()})


def _remove_sockets(ended: Instance, own: Instance) -> None:
    """Remove the runtime directory that a killed supervisord has left beside ours."""
    if os.path.dirname(ended.runtime_directory) == os.path.dirname(own.runtime_directory):
        run_directory.remove(ended.runtime_directory)
