"""The CURVE keys of a host and its peers, under `state_dir`."""

from supvisors.keys.pairs import KeysError, make_pair_file, public_of_file, read_key
from supvisors.keys.store import KeyKind, Keys, KeyStore

__all__ = [
    "KeyKind",
    "KeyStore",
    "Keys",
    "KeysError",
    "make_pair_file",
    "public_of_file",
    "read_key",
]
