"""The permit guard, which suspends a host's programs when the directors could replace them.

`holder.py` and `issuer.py` make the decisions and perform no I/O, so the simulator runs them too.
docs/internals/permits.md explains the protocol.
"""
