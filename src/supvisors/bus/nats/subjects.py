"""The names that a site has on its servers: subjects, the bucket of the lease, the event stream.

Invariants: the sender of a message is one token of its subject, so that the server checks it. Every
name has one token, and a token that no name has is refused.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final
from urllib.parse import unquote

_ESCAPED: Final = re.compile(r"[^A-Za-z0-9_-]")


def token_of(name: str) -> str:
    """Return a name as one token: `%2E` for a dot, and so for all but letters and digits."""
    return _ESCAPED.sub(
        lambda found: "".join(f"%{byte:02X}" for byte in found[0].encode(errors="replace")), name
    )


def name_of(token: str) -> str:
    """Return the name of a token, '' when `token_of` does not make that token."""
    name = unquote(token)
    return name if token_of(name) == token else ""


@dataclass(frozen=True, slots=True)
class Subjects:
    """The subjects of one site. Its methods take tokens or wildcards, not names.

    Attributes:
        site: the option `cluster_name`.
    """

    site: str

    def say(self, sender: str, kind: str) -> str:
        """Beats and records. One subscription has both, which keeps their order."""
        return f"sv.{self.site}.say.{sender}.{kind}"

    def lead(self, director: str) -> str:
        """The short beats for members."""
        return f"sv.{self.site}.lead.{director}"

    def ask(self, receiver: str, sender: str) -> str:
        """Requests, calls and their outcomes."""
        return f"sv.{self.site}.ask.{receiver}.{sender}"

    def answer(self, receiver: str, sender: str) -> str:
        """The answers to requests."""
        return f"sv.{self.site}.ans.{receiver}.{sender}"

    def claim(self, name: str) -> str:
        """Where the agents that use one name meet."""
        return f"sv.{self.site}.name.{name}"

    def inbox(self, receiver: str) -> str:
        """The beginning of the subjects on which JetStream answers."""
        return f"sv.{self.site}.inbox.{receiver}"

    def event(self, source: str, boot: str) -> str:
        """The process events of one life of a supervisord."""
        return f"sv.{self.site}.ev.{source}.{boot}"

    @property
    def all_events(self) -> str:
        return f"sv.{self.site}.ev.>"

    @property
    def event_stream(self) -> str:
        return f"sv_{self.site}_ev"

    def table(self, suffix: str) -> str:
        """The batches of the assignment table."""
        return f"sv.{self.site}.table.{suffix}"

    @property
    def table_stream(self) -> str:
        return f"sv_{self.site}_table"

    @property
    def bucket(self) -> str:
        """That of the lease."""
        return f"sv_{self.site}"

    @property
    def lease_stream(self) -> str:
        """The stream behind that bucket."""
        return f"KV_{self.bucket}"

    def key(self, name: str) -> str:
        """A key of that bucket."""
        return f"$KV.{self.bucket}.{name}"


def api(verb: str, stream: str) -> str:
    """Return the subject of `INFO`, `CREATE`, `PURGE` or `MSG.GET` of a stream."""
    return f"$JS.API.STREAM.{verb}.{stream}"
