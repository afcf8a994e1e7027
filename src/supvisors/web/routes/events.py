"""The routes for the live event stream and for the paginated history."""

from __future__ import annotations

import re
from contextlib import aclosing
from typing import Any, Final
from urllib.parse import urlencode

import msgspec
from starlette.requests import Request
from starlette.types import ASGIApp

from supvisors.api.control_socket import as_json
from supvisors.daemon.clock import wall_clock_ms
from supvisors.domain.model import filter_names
from supvisors.web.agent_link import AgentLink
from supvisors.web.feed import selection
from supvisors.web.feed.feed import Feed
from supvisors.web.feed.messages import StreamId, StreamMessage
from supvisors.web.feed.reader import FeedReader
from supvisors.web.feed.replay import JournalReplay
from supvisors.web.feed.selection import ReaderRequest, StreamFilter
from supvisors.web.http.app import caller_of
from supvisors.web.http.bodies import query_of
from supvisors.web.problems import HttpError
from supvisors.web.routes.rest import compressed
from supvisors.web.routes.streaming import OpenStream, StreamSender, format_of

STREAM_KEYS: Final = {
    "snapshot": "Set to `no` to omit the initial snapshot of the cluster state.",
    "format": "The stream format, `sse` or `ndjson`. By default the `Accept` header selects it.",
}
HISTORY_KEYS: Final = {
    "until": "The end of the time range, in the same formats as `since`. The default is now.",
    "limit": "The maximum number of process events per page, up to 10000. The default is 1000.",
}
HISTORY_SINCE_MS: Final = 8 * 3_600_000
#: The maximum number of records scanned for one response, however few match the filter.
SCANNED_MAX: Final = 50_000

#: A history item, with its Unix time in ms.
_Entry = tuple[int, dict[str, Any]]


class EventRoutes:
    """The handlers for `/events` and `/history`."""

    def __init__(self, feed: Feed, agent: AgentLink, sender: StreamSender) -> None:
        self._feed = feed
        self._agent = agent
        self._sender = sender

    async def stream(self, request: Request) -> ASGIApp:
        query = query_of(request)
        if last := request.headers.get("last-event-id"):  # a reconnecting browser reuses the URL
            query["after"] = [last]
        selected = selection.parse_request(query, STREAM_KEYS)
        reader = FeedReader(self._feed, caller_of(request).name, selected)
        kind = format_of(request, query)
        self._feed.check_joined()
        self._feed.check_cluster(selected.after)
        stream = OpenStream(caller_of(request), kind, reader.batches(), reader.check_lag)
        return self._sender.response(stream)

    async def history(self, request: Request) -> ASGIApp:
        query = query_of(request)
        now_ms = wall_clock_ms()
        selected = selection.parse_request(query, HISTORY_KEYS, "history")
        since_ms = now_ms - HISTORY_SINCE_MS if selected.since_ms is None else selected.since_ms
        until_ms = selection.time_ms(query, "until")
        until_ms = now_ms if until_ms is None else until_ms
        self._feed.check_cluster(selected.after)
        self._feed.check_names(selected.filter)
        replay = JournalReplay(self._feed, caller_of(request).name, selected.after, since_ms)
        entries, rest = await self._events(replay, selected, since_ms, until_ms, _limit(query))
        link = None
        if rest is not None:
            further = {**query, "after": str(rest[0]), "since": rest[1] + 1, "until": until_ms}
            # The link is relative, because a proxy may publish the API below any path.
            link = f"history?{urlencode(further, doseq=True)}"
            until_ms = rest[1]
        entries += await self._history_entries(selected.filter, since_ms, until_ms)
        items = [item for _, item in sorted(entries, key=lambda entry: entry[0])]
        return compressed(request, as_json({"items": items, "next": link}) + b"\n")

    async def _events(
        self,
        replay: JournalReplay,
        selected: ReaderRequest,
        since_ms: int,
        until_ms: int,
        limit: int,
    ) -> tuple[list[_Entry], tuple[StreamId, int] | None]:
        """Read one page of past process events and gaps (lost events) from the journal.

        Returns:
            The entries, and the ID and time to continue from, or None if this is the last page.
        """
        entries: list[_Entry] = []
        if not selected.filter.wants("event"):
            return entries, None
        t_ms = 0
        scanned = 0
        # A gap has no time of its own. It ends with the next event, even one that is filtered out.
        open_gaps: list[dict[str, Any]] = []
        async with aclosing(replay.pages()) as pages:
            async for page in pages:
                for message in page:
                    own_ms = msgspec.json.decode(message.data).get("t", 0)
                    t_ms = max(t_ms, own_ms)
                    while own_ms and open_gaps:
                        open_gaps.pop()["t"] = min(t_ms, until_ms)
                    if t_ms > until_ms:
                        return entries, None
                    scanned += 1
                    # The history entries already include the processes of a lost host.
                    if message.event != "lost" and selected.filter.passes(message):
                        item = _item(message, until_ms)
                        entries.append((t_ms, item))
                        if message.event == "gap":
                            open_gaps.append(item["data"])
                    if message.id is not None and (len(entries) >= limit or scanned >= SCANNED_MAX):
                        return entries, (message.id, max(t_ms, since_ms - 1))
        return entries, None

    async def _history_entries(
        self, selected: StreamFilter, since_ms: int, until_ms: int
    ) -> list[_Entry]:
        if not selected.wants("history"):
            return []
        margin_s = 60  # the agent measures the age from when it receives the call
        found = await self._agent.query(
            "get_history", (wall_clock_ms() - since_ms) // 1000 + margin_s
        )
        return [
            (t_ms, {"event": "history", "data": {"t": t_ms, **each}})
            for each in found
            if since_ms <= (t_ms := each.pop("date_ms")) <= until_ms
            and _matches_state(each, selected)
            and _matches_names(each, selected)
        ]


def _item(message: StreamMessage, until_ms: int) -> dict[str, Any]:
    """Convert a message. A gap lasts until `until_ms`, unless the caller finds its end."""
    position = {"id": str(message.id)} if message.id is not None else {}
    data: object = msgspec.Raw(message.data)
    if message.event == "gap":
        data = {"t": until_ms, **msgspec.json.decode(message.data)}
    return {"event": message.event, **position, "data": data}


def _matches_state(entry: dict[str, Any], selected: StreamFilter) -> bool:
    """Return whether a history entry passes the state filter. Only one kind has a state."""
    return not selected.states or (entry["kind"] == "process" and entry["what"] in selected.states)


def _matches_names(entry: dict[str, Any], selected: StreamFilter) -> bool:
    """Return whether a history entry's text contains a name from each non-empty filter."""
    text = "{who} {what} {why}".format_map(entry)
    words = {word.rstrip(":") for word in re.split(r"[\s,;()#]+", text)}
    words |= {word.partition(":")[0] for word in words}
    processes = {name for word in words for name in filter_names(word)}
    filters = (
        (selected.applications, words),
        (selected.processes, processes),
        (selected.addresses, words),
    )
    return all(not names or not names.isdisjoint(mentioned) for names, mentioned in filters)


def _limit(query: selection.Query) -> int:
    text = selection.single(query, "limit") or "1000"
    if not re.fullmatch(r"[1-9][0-9]{0,3}|10000", text):
        raise HttpError(
            "BAD_REQUEST", f"invalid limit '{text}'. Hint: use a number from 1 to 10000"
        )
    return int(text)
