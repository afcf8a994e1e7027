"""The relay: a member shows the whole site as one director publishes it.

Holds: `messages.py`, the requests and their answers; `feed.py`, the director's side; `follower.py`
and `mirror.py`, the member's side.
Must not touch: the core, the engines; the supervision of this host, which never waits for a relay.
Invariants: a member asks, and a director only answers. So a slow member costs bounded memory, and a
member without clients costs nothing.
Tests: tests/relay/, tests/live/test_members.py.
"""
