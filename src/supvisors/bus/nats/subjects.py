"""The names of a cluster's NATS subjects, streams and lease bucket.

The sender of a message is one token of its subject, so that the server's permissions can check it.
Each host name maps to exactly one token, and any other spelling of that token is rejected.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final
from urllib.parse import unquote

_ESCAPED: Final = re.compile(r"[^A-Za-z0-9_-]")


def token_of(name: str) -> str:
    """Return a name as one subject token, percent-encoding all but `A-Za-z0-9_-`."""
    return _ESCAPED.sub(
        lambda found: "".join(f"%{byte:02X}" for byte in found[0].encode(errors="replace")), name
    )


def name_of(token: str) -> str:
    """Return the name that a token encodes, or '' if `token_of` never produces that token."""
    name = unquote(token)
    return name if token_of(name) == token else ""


@dataclass(frozen=True, slots=True)
class Subjects:
    """Builds the subjects of one cluster. The methods take tokens or wildcards, not names.

    Attributes:
        cluster_name: the option of that name.
    """

    cluster_name: str

    def broadcast(self, sender: str, kind: str) -> str:
        """Return the subject for heartbeats and records. One subscription keeps both in order."""
        return f"sv.{self.cluster_name}.say.{sender}.{kind}"

    def lead(self, director: str) -> str:
        """Return the subject for a director's short heartbeats to members."""
        return f"sv.{self.cluster_name}.lead.{director}"

    def request(self, receiver: str, sender: str) -> str:
        """Return the subject for requests, calls and call results."""
        return f"sv.{self.cluster_name}.ask.{receiver}.{sender}"

    def response(self, receiver: str, sender: str) -> str:
        """Return the subject for responses to requests."""
        return f"sv.{self.cluster_name}.ans.{receiver}.{sender}"

    def claim(self, name: str) -> str:
        """Return the subject on which agents detect that they use the same name."""
        return f"sv.{self.cluster_name}.name.{name}"

    def inbox(self, receiver: str) -> str:
        """Return the prefix of the subjects for JetStream's responses."""
        return f"sv.{self.cluster_name}.inbox.{receiver}"

    def event(self, source: str, boot: str) -> str:
        """Return the subject for the process events of one run of a supervisord."""
        return f"sv.{self.cluster_name}.ev.{source}.{boot}"

    @property
    def all_events(self) -> str:
        return f"sv.{self.cluster_name}.ev.>"

    @property
    def event_stream(self) -> str:
        return f"sv_{self.cluster_name}_ev"

    def table(self, suffix: str) -> str:
        """Return the subject under which changes of the process-to-host assignments are stored."""
        return f"sv.{self.cluster_name}.table.{suffix}"

    @property
    def table_stream(self) -> str:
        return f"sv_{self.cluster_name}_table"

    @property
    def bucket(self) -> str:
        """The name of the key-value bucket that holds the master lease."""
        return f"sv_{self.cluster_name}"

    @property
    def lease_stream(self) -> str:
        """The name of the stream behind the lease bucket."""
        return f"KV_{self.bucket}"

    def key(self, name: str) -> str:
        """Return the subject of a key in the lease bucket."""
        return f"$KV.{self.bucket}.{name}"


def api(action: str, stream: str) -> str:
    """Return the JetStream API subject for an action on a stream, such as `INFO` or `CREATE`."""
    return f"$JS.API.STREAM.{action}.{stream}"
