"""`supvisors top`: the whole site on the screen of a terminal.

Invariants: old news is never shown as fresh; no update changes selection, filter or scroll.
"""
