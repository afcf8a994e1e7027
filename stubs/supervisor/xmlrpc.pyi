from http.client import HTTPConnection
from xmlrpc.client import Transport

from supervisor.medusa.http_server import http_request

class Faults:
    UNKNOWN_METHOD: int
    INCORRECT_PARAMETERS: int
    BAD_ARGUMENTS: int
    SHUTDOWN_STATE: int
    BAD_NAME: int
    BAD_SIGNAL: int
    NO_FILE: int
    NOT_EXECUTABLE: int
    FAILED: int
    ABNORMAL_TERMINATION: int
    SPAWN_ERROR: int
    ALREADY_STARTED: int
    NOT_RUNNING: int
    SUCCESS: int
    ALREADY_ADDED: int
    STILL_RUNNING: int
    CANT_REREAD: int

def getFaultDescription(code: int) -> str: ...
def xmlrpc_marshal(value: object) -> str: ...

class RPCError(Exception):
    code: int
    text: str
    def __init__(self, code: int, extra: object = None) -> None: ...

class DeferredXMLRPCResponse:
    request: http_request
    def more(self) -> object: ...
    def getresponse(self, body: str | bytes) -> None: ...

class SystemNamespaceRPCInterface:
    def __init__(self, namespaces: list[tuple[str, object]]) -> None: ...
    def listMethods(self) -> list[str]: ...
    def methodHelp(self, name: str) -> str: ...
    def methodSignature(self, name: str) -> list[str]: ...

class supervisor_xmlrpc_handler:
    def continue_request(self, data: str, request: http_request) -> None: ...

class SupervisorTransport(Transport):
    connection: HTTPConnection | None
    def __init__(
        self, username: str | None = None, password: str | None = None, serverurl: str | None = None
    ) -> None: ...

class UnixStreamHTTPConnection(HTTPConnection):
    socketfile: str
