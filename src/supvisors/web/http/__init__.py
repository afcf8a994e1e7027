"""HTTP below the routes: connections, deadlines, origins, callers.

Must not touch: the meaning of a route.
Tests: tests/web/.
"""
