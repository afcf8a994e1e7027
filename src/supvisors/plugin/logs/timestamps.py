"""Applies `log_timestamps` to a log file. Event listeners and syslog get the original output."""

from __future__ import annotations

from supervisor.loggers import FileHandler, LogRecord

from supvisors.text.timestamps import LineStamper


def stamp_lines(handler: FileHandler, stamper: LineStamper) -> None:
    """Make the handler of a new process write the time before each line."""
    # `ProgramLog.watch` has replaced the method with one that does not keep the handler alive.
    emit = handler.emit
    if hasattr(emit, "supvisors"):
        return

    def emit_stamped(record: LogRecord) -> None:
        emit(LogRecord(record.level, stamper.stamped(record.msg)))

    emit_stamped.supvisors = True  # type: ignore[attr-defined]
    stamper.begin_process()
    handler.emit = emit_stamped
