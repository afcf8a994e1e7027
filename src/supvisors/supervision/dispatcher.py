"""The base of the objects that wait for input in supervisord's loop."""


class ReadDispatcher:
    """An entry of supervisord's socket map that never waits until it can write."""

    def writable(self) -> bool:
        return False

    def handle_write_event(self) -> None:
        pass
