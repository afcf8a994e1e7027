"""The CURVE keys of this host, its peers and its clients, stored in `state_dir`."""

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
