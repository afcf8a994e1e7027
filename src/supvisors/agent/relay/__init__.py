"""The relay: a member shows the whole site as one director publishes it.

Invariants: a member asks, and a director only answers. So a slow member costs bounded memory, and a
member without clients costs nothing.
"""
