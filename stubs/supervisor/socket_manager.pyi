from supervisor.datatypes import SocketConfig

class SocketManager:
    def config(self) -> SocketConfig: ...
