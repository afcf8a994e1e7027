from supervisor.medusa.http_server import http_request

class DeferredWebProducer:
    request: http_request
    def more(self) -> object: ...
