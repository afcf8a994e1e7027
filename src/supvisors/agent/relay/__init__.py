"""The relay, which lets a member host show the whole cluster by fetching its state from a director.

A member sends requests, and a director only responds. A slow member therefore costs the director a
bounded amount of memory, and a member without clients costs nothing.
"""
