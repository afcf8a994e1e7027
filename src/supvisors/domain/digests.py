"""The two parts of the digest that identifies a group's definition on one host.

The first part covers its options, so hosts with the same configuration have the same one. Only a
group with environment files has a second. It changes when they are written, and is never equal on
two hosts.
"""

from __future__ import annotations


def joined(options: str, files: str) -> str:
    """Return the digest with these two parts."""
    return f"{options}.{files}" if files else options


def options_part(digest: str) -> str:
    """Return the first part of a digest."""
    return digest.partition(".")[0]


def files_part(digest: str) -> str:
    """Return the second part of a digest, or ''."""
    return digest.partition(".")[2]


def changed_part(old: str, new: str) -> str:
    """Return the part of `new` that distinguishes it from `old`, or '' if they are equal."""
    if options_part(old) != options_part(new):
        return options_part(new)
    return files_part(new) if old != new else ""
