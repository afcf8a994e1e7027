"""The relay, through which a member shows the whole cluster as one director publishes it.

A member sends requests, and a director only responds. A slow member therefore costs the director a
bounded amount of memory, and a member without clients costs nothing.
"""
