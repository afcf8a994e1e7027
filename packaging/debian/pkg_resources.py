"""The part of `pkg_resources` that Supervisor 4.2 uses, for the package's private environment.

The system's `pkg_resources` cannot be linked into that environment: it imports further libraries
of the system, and which ones depends on the release. Supervisor 4.3 does not need this module.
"""

from __future__ import annotations

import pkgutil


class EntryPoint:
    """A reference to a Python object, such as the factory of a plugin."""

    def __init__(self, reference: str) -> None:
        self._reference = reference

    @classmethod
    def parse(cls, text: str) -> EntryPoint:
        """Parse `NAME=MODULE` or `NAME=MODULE:ATTRIBUTE`."""
        module, _, attribute = text.partition("=")[2].partition(":")
        return cls(f"{module.strip()}:{attribute.strip()}")

    def resolve(self) -> object:
        """Import the object. Raises ImportError if it is missing, or ValueError for a bad name."""
        try:
            return pkgutil.resolve_name(self._reference)
        except AttributeError as error:
            raise ImportError(str(error)) from error
