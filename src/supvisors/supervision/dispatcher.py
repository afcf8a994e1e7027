"""The base of the objects that wait for input in supervisord's loop."""

from typing import Protocol


class Dispatcher(Protocol):
    """The methods that supervisord's loop calls on each entry of its socket map."""

    def readable(self) -> bool: ...
    def writable(self) -> bool: ...
    def handle_read_event(self) -> None: ...
    def handle_write_event(self) -> None: ...
    def handle_error(self) -> None: ...


#: The objects that supervisord polls, by file descriptor.
SocketMap = dict[int, Dispatcher]


class ReadDispatcher:
    """An entry of supervisord's socket map that never waits until it can write."""

    def writable(self) -> bool:
        return False

    def handle_write_event(self) -> None:
        pass
