"""Stores the master lease and the process events with the JetStream API of NATS.

The lease is never read or written on a server older than 2.11, where several writers could win the
same compare-and-set. Nor is a bucket in memory used, because it loses its revisions when the
servers restart. Directors create missing streams, but never reconfigure an existing one.

A server does not check reply subjects, so any user can have a JetStream response published on any
subject. The lease key therefore has a random name. It is the only subject of its bucket, and only
directors may look it up.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
import secrets
import time
from typing import Any, Final, NamedTuple

import msgspec
from nats import errors

from supvisors.bus import StoreError
from supvisors.bus.nats.connection import NatsConnection
from supvisors.bus.nats.subjects import Subjects, api, token_of
from supvisors.core.plausibility import is_plausible_counter
from supvisors.core.protocol.inputs import LeaseResult
from supvisors.core.protocol.messages import LeaseValue
from supvisors.core.protocol.outputs import LeaseOutput, WriteLease
from supvisors.daemon.tasks import start_task
from supvisors.domain.notice import Notice

VERSION_MIN: Final = (2, 11)
REPLICAS: Final = 3
TIMEOUT_S: Final = 3.0
#: Creating a stream takes longer, because its servers must elect a leader.
CREATE_TIMEOUT_S: Final = 5.0
#: How often a director checks the streams: normally, and after a failed check.
CHECK_PERIOD_S: Final = 10.0
CHECK_AGAIN_S: Final = 0.5
#: The check period while a server's replica is out of date, which may last for days.
CHECK_STALE_S: Final = 2.0
#: How long a replica must be out of date to cause a warning. Every write makes it briefly stale.
STALE_S: Final = 5.0
#: JetStream takes up to nine seconds to elect a leader, so only longer failures are reported.
PATIENCE_S: Final = 10.0
EVENT_BYTES_MAX: Final = 512 * 1024 * 1024
_NS_PER_S: Final = 1_000_000_000
EVENT_AGE_MAX_NS: Final = 7 * 86_400 * _NS_PER_S
DUPLICATE_WINDOW_NS: Final = 120 * _NS_PER_S

_NO_MESSAGE: Final = 10037
NO_STREAM: Final = 10059
REVISION_CONFLICT: Final = (10071, 10164)
_NO_JETSTREAM: Final = (
    "JetStream is disabled or has no leader. Hint: add 'jetstream { store_dir: DIR }' to each NATS "
    "server's configuration, and keep a majority of the servers running"
)


class _Fault(msgspec.Struct):
    err_code: int = 0
    description: str = ""


class _Stored(msgspec.Struct):
    seq: int
    data: bytes = b""


class _Config(msgspec.Struct):
    storage: str = "file"
    num_replicas: int = 1
    subjects: tuple[str, ...] = ()


class _Replica(msgspec.Struct):
    name: str = ""
    current: bool = False


class _Cluster(msgspec.Struct):
    """The servers of a stream. `replicas` are those other than its leader."""

    leader: str = ""
    replicas: tuple[_Replica, ...] = ()


class _State(msgspec.Struct):
    messages: int = 0
    first_seq: int = 0


class ApiResponse(msgspec.Struct):
    """A response of the JetStream API, with the fields that any of the calls here need."""

    error: _Fault | None = None
    seq: int = 0
    message: _Stored | None = None
    config: _Config = msgspec.field(default_factory=_Config)
    cluster: _Cluster | None = None
    state: _State = msgspec.field(default_factory=_State)


class StoredMessage(NamedTuple):
    """A message that was read from a JetStream stream, with its sequence number."""

    seq: int
    data: bytes


class JetStreamError(StoreError):
    """JetStream responded with an error. `code` is its `err_code`."""

    def __init__(self, fault: _Fault) -> None:
        super().__init__(" ".join(fault.description.split())[:200])
        self.code = fault.err_code


async def api_request(
    connection: NatsConnection,
    subject: str,
    body: object,
    headers: dict[str, str] | None = None,
    timeout_s: float = TIMEOUT_S,
) -> ApiResponse:
    """Send a JetStream request, and return the response. Raise `StoreError` on any failure."""
    data = body if isinstance(body, bytes) else msgspec.json.encode(body)
    try:
        raw = await connection.request(subject, data, timeout_s, headers)
        response = msgspec.json.decode(raw, type=ApiResponse)
    except errors.NoRespondersError as error:
        raise StoreError(_NO_JETSTREAM) from error
    except errors.TimeoutError as error:
        raise StoreError(
            "JetStream does not respond: a majority of the NATS servers must be running"
        ) from error
    except (errors.Error, OSError, msgspec.MsgspecError, UnicodeError, RecursionError) as error:
        raise StoreError(str(error).removeprefix("nats: ")) from error
    if response.error is not None:
        raise JetStreamError(response.error)
    return response


async def get_message(
    connection: NatsConnection, stream: str, **which: object
) -> StoredMessage | None:
    """Read one message from the leader of a stream, or return None if none matches."""
    try:
        found = (await api_request(connection, api("MSG.GET", stream), which)).message
    except JetStreamError as refused:
        if refused.code == _NO_MESSAGE:
            return None
        raise
    return StoredMessage(found.seq, found.data) if found is not None else None


class DurableStream:
    """Stores and reads the process events of all hosts in a JetStream stream.

    Its methods raise `StoreError` on failure. `agent/network/event_outbox.py` is the writer.
    """

    def __init__(self, connection: NatsConnection, subjects: Subjects) -> None:
        self._connection = connection
        self._subjects = subjects

    async def append(self, source: tuple[str, str, int], data: bytes) -> None:
        """Store an event, and wait for the acknowledgement. Recent duplicates are ignored."""
        address, boot, number = source
        identity = {"Nats-Msg-Id": f"{token_of(address)}.{token_of(boot)}.{number}"}
        await api_request(self._connection, self._subject(address, boot), data, identity)

    async def last(self, address: str, boot: str) -> StoredMessage | None:
        """Return the last event of one run of a supervisord."""
        stream = self._subjects.event_stream
        subject = self._subject(address, boot)
        return await get_message(self._connection, stream, last_by_subj=subject)

    async def first_from(self, address: str, boot: str, seq: int) -> StoredMessage | None:
        """Return the first event of one run of a supervisord at stream position `seq` or later."""
        stream = self._subjects.event_stream
        subject = self._subject(address, boot)
        return await get_message(self._connection, stream, seq=seq, next_by_subj=subject)

    def _subject(self, address: str, boot: str) -> str:
        return self._subjects.event(token_of(address), token_of(boot))


class LeaseStore:
    """Stores the master lease in NATS, and creates the lease bucket and the event stream.

    It checks both periodically, and warns about problems. Requires a running event loop.
    """

    def __init__(self, connection: NatsConnection, subjects: Subjects) -> None:
        self._connection = connection
        self._subjects = subjects
        #: the subject of the lease key, or '' until the bucket's configuration has been read
        self._key = ""
        self._is_on_disk = False
        #: by server, the time since which its replica of the lease has been out of date
        self._stale_s: dict[str, float] = {}
        self._failing_s: dict[str, float] = {}
        #: for "lease", "table" and "events": how many servers had a current copy at the last check
        self.replica_counts: dict[str, int] = {}
        self._again = asyncio.Event()
        self._task = start_task(self._check_periodically())

    async def perform(self, operation: LeaseOutput) -> LeaseResult:
        """Read or write the lease. Failures are returned in the result instead of raised."""
        number = operation.number
        if not self._is_on_disk or self._connection.version < VERSION_MIN:
            return LeaseResult(number, "failed")
        try:
            if isinstance(operation, WriteLease):
                expected = {"Nats-Expected-Last-Subject-Sequence": str(operation.revision)}
                written = await api_request(self._connection, self._key, operation.value, expected)
                return LeaseResult(number, "done", written.seq)
            found = await get_message(
                self._connection, self._subjects.lease_stream, last_by_subj=self._key
            )
        except StoreError as error:
            if isinstance(error, JetStreamError) and error.code in REVISION_CONFLICT:
                return LeaseResult(number, "refused")
            self._again.set()
            if isinstance(error, JetStreamError) and error.code == NO_STREAM:
                self._is_on_disk = False  # a recreated bucket may be in memory
            return LeaseResult(number, "failed")
        if found is None:
            self._again.set()  # the bucket may have been recreated with another key
            return LeaseResult(number, "done")
        return LeaseResult(number, "done", found.seq, _value_of(found.data))

    def check_soon(self) -> None:
        """Schedule a check of the streams, for example after reconnecting."""
        self._again.set()

    def close(self) -> None:
        """Stop checking the streams."""
        self._task.cancel()

    async def _check_periodically(self) -> None:
        while True:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(CHECK_STALE_S if self._stale_s else CHECK_PERIOD_S):
                    await self._again.wait()
            self._again.clear()
            if self._connection.server:
                if not await self._check():
                    self._again.set()
                await asyncio.sleep(CHECK_AGAIN_S)

    async def _check(self) -> bool:
        """Create missing streams and update the warnings. Return False if a retry is needed."""
        warnings = self._connection.warnings
        version = self._connection.version
        if version == (0, 0):  # the connection has just been closed
            return False
        if version < VERSION_MIN:
            line = (
                f"the server runs NATS {version[0]}.{version[1]}, which can grant the master "
                "lease to several hosts at once"
            )
            warnings.set(
                Notice(
                    "nats_outdated",
                    f"{line}, so there is no master",
                    "upgrade that server to 2.11 or newer",
                ),
            )
            return True
        warnings.clear("nats_outdated")
        bucket = await self._find_or_create("the master lease", self._bucket_config())
        if bucket is None:
            self.replica_counts = dict.fromkeys(self.replica_counts, 0)
            return False
        self._is_on_disk = bucket.config.storage == "file"
        self._check_bucket(bucket.config)
        self._update_key(bucket.config)
        self._check_replicas(bucket.cluster or _Cluster())
        self._check_for_removed_server(bucket)
        if (events := await self._find_or_create("the events", self._event_config())) is not None:
            self._check_event_stream(events.config)
        streams = {"lease": bucket, "table": await self._table_info(), "events": events}
        self.replica_counts = {kind: _current_copies(info) for kind, info in streams.items()}
        return events is not None

    async def _table_info(self) -> ApiResponse | None:
        try:
            return await api_request(
                self._connection, api("INFO", self._subjects.table_stream), b""
            )
        except StoreError:
            return None  # the master creates this stream, and reports its failures

    def _check_for_removed_server(self, bucket: ApiResponse) -> None:
        """Warn if a server was removed and not replaced, which `num_replicas` does not show."""
        cluster = bucket.cluster or _Cluster()
        count = 1 + len(cluster.replicas)
        if not cluster.leader or count >= bucket.config.num_replicas:
            self._connection.warnings.clear("nats_server_removed")
            return
        self._connection.warnings.set(
            Notice(
                "nats_server_removed",
                f"a NATS server was removed, and the master lease is stored on only {count} of "
                f"{bucket.config.num_replicas} servers, so the cluster may not survive a server "
                "failure",
                "start a new NATS server in its place",
            ),
        )

    def _check_replicas(self, cluster: _Cluster) -> None:
        now = time.monotonic()
        stale = (each.name for each in cluster.replicas if not each.current)
        self._stale_s = {name: self._stale_s.get(name, now) for name in stale}
        if gone := [name for name, since_s in self._stale_s.items() if now >= since_s + STALE_S]:
            name = " ".join(min(gone).split())[:100]
            line = (
                f"the NATS server {name} has no current copy of the master lease (the entry that "
                "names the master)"
            )
            hint = "start that server, fix its network, or replace it with a new server"
            self._connection.warnings.set(
                Notice(
                    "nats_replica_stale",
                    f"{line}, so the cluster may not survive another server failure",
                    hint,
                ),
            )
        else:
            self._connection.warnings.clear("nats_replica_stale")

    def _check_event_stream(self, events: _Config) -> None:
        warnings = self._connection.warnings
        name = self._subjects.event_stream
        if events.storage != "file":
            warnings.set(
                Notice(
                    "nats_stream_unsafe",
                    f"the NATS stream {name} is stored in memory and would not survive a server "
                    "restart",
                    f"delete the stream {as_operator(f'stream rm {name}')}, and Supvisors "
                    "recreates it on disk",
                    name,
                ),
            )
        elif events.num_replicas < REPLICAS:
            warnings.set(
                _too_few_replicas(
                    f"the NATS stream {name}", name, events, "stops the storing of events"
                ),
            )
        else:
            warnings.clear("nats_stream_unsafe", name)

    def _update_key(self, bucket: _Config) -> None:
        warnings = self._connection.warnings
        plain = self._subjects.key("master")
        secret = re.compile(rf"{re.escape(plain)}\.[0-9a-f]{{1,64}}")
        key = next(filter(secret.fullmatch, bucket.subjects), plain)
        if self._key not in ("", key):
            line = "the NATS bucket of the master lease was deleted or recreated"
            warnings.set(
                Notice(
                    "nats_bucket_recreated",
                    f"{line}: the master steps down, and a new master is elected",
                )
            )
        if key == plain and self._is_on_disk:
            line = (
                f"the NATS bucket {self._subjects.bucket} accepts any key name, so even hosts "
                "that cannot become master could corrupt the master lease (the entry that names "
                "the master)"
            )
            how = as_operator(f"kv del {self._subjects.bucket}")
            warnings.set(
                Notice(
                    "nats_bucket_open",
                    line,
                    f"delete the bucket {how}, and Supvisors recreates it correctly",
                ),
            )
        else:
            warnings.clear("nats_bucket_open")
        self._key = key

    def _check_bucket(self, bucket: _Config) -> None:
        warnings = self._connection.warnings
        name = self._subjects.bucket
        if not self._is_on_disk:
            line = (
                f"the NATS bucket {name} is stored in memory, where a server restart would erase "
                "the master lease"
            )
            warnings.set(
                Notice(
                    "nats_stream_unsafe",
                    f"{line}, so there is no master",
                    f"delete the bucket {as_operator(f'kv del {name}')}, and Supvisors recreates "
                    "it on disk",
                    f"KV_{name}",
                ),
            )
        elif bucket.num_replicas < REPLICAS:
            warnings.set(
                _too_few_replicas(
                    "the master lease", f"KV_{name}", bucket, "leaves the cluster without a master"
                ),
            )
        else:
            warnings.clear("nats_stream_unsafe", f"KV_{name}")

    async def _find_or_create(self, what: str, config: dict[str, Any]) -> ApiResponse | None:
        """Return a stream's description, creating the stream if it is missing.

        On failure, return None, and warn once the failures have lasted for `PATIENCE_S`.
        """
        connection = self._connection
        name = config["name"]
        try:
            try:
                found = await api_request(connection, api("INFO", name), b"")
            except JetStreamError as refused:
                if refused.code != NO_STREAM:
                    raise
                found = await api_request(
                    connection, api("CREATE", name), config, None, CREATE_TIMEOUT_S
                )
        except StoreError as error:
            since_s = self._failing_s.setdefault(what, time.monotonic())
            if time.monotonic() >= since_s + PATIENCE_S:
                connection.warnings.set(
                    Notice(
                        "nats_cannot_store",
                        f"the NATS servers cannot store {what} ({error})",
                        "check that a majority of the servers run with JetStream",
                        name,
                    )
                )
            return None
        self._failing_s.pop(what, None)
        connection.warnings.clear("nats_cannot_store", name)
        return found

    def _config(self, name: str, subject: str) -> dict[str, Any]:
        replicas = min(REPLICAS, self._connection.server_count)
        return {"name": name, "subjects": [subject], "storage": "file", "num_replicas": replicas}

    def _bucket_config(self) -> dict[str, Any]:
        key = self._subjects.key(f"master.{secrets.token_hex()}")
        config = self._config(self._subjects.lease_stream, key)
        return {**config, "max_msgs_per_subject": 1, "discard": "new", "allow_rollup_hdrs": True}

    def _event_config(self) -> dict[str, Any]:
        config = self._config(self._subjects.event_stream, self._subjects.event("*", "*"))
        limits = {"max_bytes": EVENT_BYTES_MAX, "max_age": EVENT_AGE_MAX_NS}
        return {**config, **limits, "discard": "old", "duplicate_window": DUPLICATE_WINDOW_NS}


def _too_few_replicas(what: str, stream: str, config: _Config, consequence: str) -> Notice:
    """Return the warning and hint for a stream that has too few replicas."""
    line = f"{what} has {config.num_replicas} of {REPLICAS} replicas"
    return Notice(
        "nats_stream_unsafe",
        f"{line}, so the loss of one server {consequence}",
        replicas_hint(stream),
        stream,
    )


def replicas_hint(stream: str) -> str:
    """Return a hint with the command that makes NATS replicate a stream on three servers."""
    how = as_operator(f"stream edit {stream} --replicas {REPLICAS}")
    return f"run three NATS servers, then add replicas {how}"


def as_operator(arguments: str) -> str:
    """Return a hint that asks to run `nats <arguments>` as the NATS operator user."""
    return f"(run 'nats {arguments}' as the NATS operator user)"


def _current_copies(info: ApiResponse | None) -> int:
    """Return how many servers are known to have a current copy of a stream."""
    if info is None:
        return 0
    cluster = info.cluster or _Cluster()
    return 1 + sum(replica.current for replica in cluster.replicas)


def _value_of(data: bytes) -> LeaseValue | None:
    """Decode the lease, or return None if the key was deleted or its value is invalid."""
    try:
        value = msgspec.json.decode(data, type=LeaseValue)
    except (msgspec.MsgspecError, UnicodeError, RecursionError):
        return None
    return value if value.token >= 0 and is_plausible_counter(value.token, time.time_ns()) else None
