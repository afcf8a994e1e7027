from socket import socket as Socket

class http_server:
    ip: str
    server_name: str
    def close(self) -> None: ...

class http_channel:
    channel_number: int
    server: http_server
    socket: Socket
    def __init__(self, server: object, conn: Socket, addr: object) -> None: ...
    def del_channel(self, map: object = None) -> None: ...

class http_request:
    channel: http_channel
    header: list[str]
    def get_header(self, header: str) -> str | None: ...
