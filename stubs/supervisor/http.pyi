from supervisor.medusa.http_server import http_channel, http_server

class NOT_DONE_YET: ...

class deferring_http_channel(http_channel):
    delay: float
    last_writable_check: float

class supervisor_af_unix_http_server(http_server): ...
