"""The public protocol of the event interface: values of the model to frames, and back.

Invariants: pure and total. A body gives its frames; frames give a body or `WireError`, never
    anything else.
"""

from supvisors.wire.dialect1 import body_as_dict, decode, encode, header_of
from supvisors.wire.errors import Reason, WireError
from supvisors.wire.schema import HEADERS

__all__ = ["HEADERS", "Reason", "WireError", "body_as_dict", "decode", "encode", "header_of"]
