"""Encodes and decodes the messages of the event interface, as specified in wire/README.md.

The functions have no side effects. Decoding any frames either returns a body or raises `WireError`.
"""

from supvisors.wire.dialect1 import body_as_dict, decode, encode, header_of
from supvisors.wire.errors import Reason, WireError
from supvisors.wire.schema import HEADERS

__all__ = ["HEADERS", "Reason", "WireError", "body_as_dict", "decode", "encode", "header_of"]
