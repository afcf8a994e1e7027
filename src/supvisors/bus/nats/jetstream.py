"""The two things that a site keeps on its servers: the key of the lease, and the process events.

Invariants: no lease is read or written on a server before 2.11, or in a bucket that is not on file.
Directors make what is missing; a stream that is there stays as its operator has it.

Source: the JetStream API of NATS. Before 2.11 several writers won one compare-and-set. A bucket in
memory forgets its revisions when its servers restart.

A server checks no reply subject, so any user can have an answer of JetStream put on any subject.
The key of the lease therefore has a name that nobody guesses. It is the one subject of its bucket,
which only directors may ask for.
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
from supvisors.core.inputs import LeaseResult
from supvisors.core.messages import LeaseValue
from supvisors.core.outputs import LeaseOutput, WriteLease
from supvisors.core.plausibility import is_count
from supvisors.system.tasks import start_task

VERSION_MIN: Final = (2, 11)
REPLICAS: Final = 3
TIMEOUT_S: Final = 3.0
#: To make a stream, its servers elect a leader.
CREATE_TIMEOUT_S: Final = 5.0
#: How often a director looks at the streams: while they are well, and while they are not.
CHECK_PERIOD_S: Final = 10.0
CHECK_AGAIN_S: Final = 0.5
#: The same while the copy of a server is not current, which may last for days.
CHECK_STALE_S: Final = 2.0
#: After this time such a server is named: each write makes a copy stale for a moment.
STALE_S: Final = 5.0
#: JetStream takes up to nine seconds for a new leader; longer failures are told.
PATIENCE_S: Final = 10.0
EVENT_BYTES_MAX: Final = 512 * 1024 * 1024
_NS_PER_S: Final = 1_000_000_000
EVENT_AGE_MAX_NS: Final = 7 * 86_400 * _NS_PER_S
DUPLICATE_WINDOW_NS: Final = 120 * _NS_PER_S

_NO_MESSAGE: Final = 10037
NO_STREAM: Final = 10059
OTHER_REVISION: Final = (10071, 10164)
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


class Answer(msgspec.Struct):
    """Any answer of JetStream."""

    error: _Fault | None = None
    seq: int = 0
    message: _Stored | None = None
    config: _Config = msgspec.field(default_factory=_Config)
    cluster: _Cluster | None = None
    state: _State = msgspec.field(default_factory=_State)


class StoredMessage(NamedTuple):
    """A message of a stream, with its number there."""

    seq: int
    data: bytes


class JetStreamError(StoreError):
    """JetStream has answered with an error."""

    def __init__(self, fault: _Fault) -> None:
        super().__init__(" ".join(fault.description.split())[:200])
        self.code = fault.err_code


async def ask(
    connection: NatsConnection,
    subject: str,
    body: object,
    headers: dict[str, str] | None = None,
    timeout_s: float = TIMEOUT_S,
) -> Answer:
    """Return the answer of JetStream; raise `StoreError` for all but success."""
    data = body if isinstance(body, bytes) else msgspec.json.encode(body)
    try:
        raw = await connection.request(subject, data, timeout_s, headers)
        answer = msgspec.json.decode(raw, type=Answer)
    except errors.NoRespondersError as error:
        raise StoreError(_NO_JETSTREAM) from error
    except errors.TimeoutError as error:
        raise StoreError(
            "JetStream does not respond: a majority of the NATS servers must be running"
        ) from error
    except (errors.Error, OSError, msgspec.MsgspecError, UnicodeError, RecursionError) as error:
        raise StoreError(str(error).removeprefix("nats: ")) from error
    if answer.error is not None:
        raise JetStreamError(answer.error)
    return answer


async def get_message(
    connection: NatsConnection, stream: str, **which: object
) -> StoredMessage | None:
    """Return one message, as the leader of its stream has it; None when there is none."""
    try:
        found = (await ask(connection, api("MSG.GET", stream), which)).message
    except JetStreamError as refused:
        if refused.code == _NO_MESSAGE:
            return None
        raise
    return StoredMessage(found.seq, found.data) if found is not None else None


class DurableStream:
    """The process events of all hosts; see `journal/outbox.py`. Its methods raise `StoreError`."""

    def __init__(self, connection: NatsConnection, subjects: Subjects) -> None:
        self._connection = connection
        self._subjects = subjects

    async def append(self, source: tuple[str, str, int], data: bytes) -> None:
        """Return when an event is stored; one that was stored a moment ago is not stored again."""
        address, boot, number = source
        identity = {"Nats-Msg-Id": f"{token_of(address)}.{token_of(boot)}.{number}"}
        await ask(self._connection, self._subject(address, boot), data, identity)

    async def last(self, address: str, boot: str) -> StoredMessage | None:
        """Return the last event of one life of a supervisord."""
        stream = self._subjects.event_stream
        subject = self._subject(address, boot)
        return await get_message(self._connection, stream, last_by_subj=subject)

    async def first_from(self, address: str, boot: str, seq: int) -> StoredMessage | None:
        """Return its first event that has this number in the stream, or a higher one."""
        stream = self._subjects.event_stream
        subject = self._subject(address, boot)
        return await get_message(self._connection, stream, seq=seq, next_by_subj=subject)

    def _subject(self, address: str, boot: str) -> str:
        return self._subjects.event(token_of(address), token_of(boot))


class LeaseStore:
    """The key of the lease, and the care for both streams. Made inside the running loop."""

    def __init__(self, connection: NatsConnection, subjects: Subjects) -> None:
        self._connection = connection
        self._subjects = subjects
        #: the subject of the key, as the bucket has it; '' before that was seen
        self._key = ""
        self._is_sound = False
        #: by server, since when its copy of the lease is not current
        self._stale_s: dict[str, float] = {}
        self._failing_s: dict[str, float] = {}
        #: for "lease", "table" and "events": how many servers had a current copy at the last check
        self.replica_counts: dict[str, int] = {}
        self._again = asyncio.Event()
        self._task = start_task(self._keep())

    async def perform(self, operation: LeaseOutput) -> LeaseResult:
        """Read or write the key; whatever goes wrong is an outcome."""
        number = operation.number
        if not self._is_sound or self._connection.version < VERSION_MIN:
            return LeaseResult(number, "failed")
        try:
            if isinstance(operation, WriteLease):
                expected = {"Nats-Expected-Last-Subject-Sequence": str(operation.revision)}
                written = await ask(self._connection, self._key, operation.value, expected)
                return LeaseResult(number, "done", written.seq)
            found = await get_message(
                self._connection, self._subjects.lease_stream, last_by_subj=self._key
            )
        except StoreError as error:
            if isinstance(error, JetStreamError) and error.code in OTHER_REVISION:
                return LeaseResult(number, "refused")
            self._again.set()
            if isinstance(error, JetStreamError) and error.code == NO_STREAM:
                self._is_sound = False  # the next one may be in memory
            return LeaseResult(number, "failed")
        if found is None:
            self._again.set()  # the bucket may be another one, with another key
            return LeaseResult(number, "done")
        return LeaseResult(number, "done", found.seq, _value_of(found.data))

    def check_soon(self) -> None:
        """Have the streams looked at: the connection is a new one."""
        self._again.set()

    def close(self) -> None:
        """Look at the streams no more."""
        self._task.cancel()

    async def _keep(self) -> None:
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
        """Make the streams that are missing, say what is wrong; return whether both are there."""
        troubles = self._connection.troubles
        version = self._connection.version
        if version == (0, 0):  # the connection has just been closed
            return False
        if version < VERSION_MIN:
            line = (
                f"the server runs NATS {version[0]}.{version[1]}, which can grant the master "
                "lease to several hosts at once"
            )
            troubles.say(
                "version",
                f"{line}, so there is no master. Hint: upgrade that server to 2.11 or newer",
            )
            return True
        troubles.end("version")
        bucket = await self._find("the master lease", self._bucket_config())
        if bucket is None:
            self.replica_counts = dict.fromkeys(self.replica_counts, 0)
            return False
        self._is_sound = bucket.config.storage == "file"
        self._judge(bucket.config)
        self._take_key(bucket.config)
        self._judge_servers(bucket.cluster or _Cluster())
        self._check_for_removed_server(bucket)
        if (events := await self._find("the events", self._event_config())) is not None:
            self._judge_events(events.config)
        streams = {"lease": bucket, "table": await self._table_info(), "events": events}
        self.replica_counts = {kind: _current_copies(info) for kind, info in streams.items()}
        return events is not None

    async def _table_info(self) -> Answer | None:
        try:
            return await ask(self._connection, api("INFO", self._subjects.table_stream), b"")
        except StoreError:
            return None  # the master creates this stream, and reports its failures

    def _check_for_removed_server(self, bucket: Answer) -> None:
        """Warn if a server was removed and not replaced, which `num_replicas` does not show."""
        cluster = bucket.cluster or _Cluster()
        count = 1 + len(cluster.replicas)
        if not cluster.leader or count >= bucket.config.num_replicas:
            self._connection.troubles.end("removed")
            return
        self._connection.troubles.say(
            "removed",
            f"a NATS server was removed, and the master lease is stored on only {count} of "
            f"{bucket.config.num_replicas} servers, so the cluster may not survive a server "
            "failure. Hint: start a new NATS server in its place",
        )

    def _judge_servers(self, cluster: _Cluster) -> None:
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
            self._connection.troubles.say(
                "gone",
                f"{line}, so the cluster may not survive another server failure. Hint: {hint}",
            )
        else:
            self._connection.troubles.end("gone")

    def _judge_events(self, events: _Config) -> None:
        troubles = self._connection.troubles
        name = self._subjects.event_stream
        if events.storage != "file":
            troubles.say(
                "events",
                f"the NATS stream {name} is stored in memory and would not survive a server "
                f"restart. Hint: delete the stream {as_operator(f'stream rm {name}')}, and "
                "Supvisors recreates it on disk",
            )
        elif events.num_replicas < REPLICAS:
            troubles.say(
                "events",
                _too_few(f"the NATS stream {name}", name, events, "stops the storing of events"),
            )
        else:
            troubles.end("events")

    def _take_key(self, bucket: _Config) -> None:
        troubles = self._connection.troubles
        plain = self._subjects.key("master")
        secret = re.compile(rf"{re.escape(plain)}\.[0-9a-f]{{1,64}}")
        key = next(filter(secret.fullmatch, bucket.subjects), plain)
        if self._key not in ("", key):
            line = "the NATS bucket of the master lease was deleted or recreated"
            troubles.say("anew", f"{line}: the master steps down, and a new master is elected")
        if key == plain and self._is_sound:
            line = (
                f"the NATS bucket {self._subjects.bucket} accepts any key name, so even hosts "
                "that cannot become master could corrupt the master lease (the entry that names "
                "the master)"
            )
            how = as_operator(f"kv del {self._subjects.bucket}")
            troubles.say(
                "open",
                f"{line}. Hint: delete the bucket {how}, and Supvisors recreates it correctly",
            )
        else:
            troubles.end("open")
        self._key = key

    def _judge(self, bucket: _Config) -> None:
        troubles = self._connection.troubles
        name = self._subjects.bucket
        if not self._is_sound:
            line = (
                f"the NATS bucket {name} is stored in memory, where a server restart would erase "
                "the master lease"
            )
            troubles.say(
                "bucket",
                f"{line}, so there is no master. Hint: delete the bucket "
                f"{as_operator(f'kv del {name}')}, and Supvisors recreates it on disk",
            )
        elif bucket.num_replicas < REPLICAS:
            troubles.say(
                "bucket",
                _too_few(
                    "the master lease", f"KV_{name}", bucket, "leaves the cluster without a master"
                ),
            )
        else:
            troubles.end("bucket")

    async def _find(self, what: str, config: dict[str, Any]) -> Answer | None:
        """Return a stream as it is, made if need be; None, and in time a line, when that fails."""
        connection = self._connection
        name = config["name"]
        try:
            try:
                found = await ask(connection, api("INFO", name), b"")
            except JetStreamError as refused:
                if refused.code != NO_STREAM:
                    raise
                found = await ask(connection, api("CREATE", name), config, None, CREATE_TIMEOUT_S)
        except StoreError as error:
            since_s = self._failing_s.setdefault(what, time.monotonic())
            if time.monotonic() >= since_s + PATIENCE_S:
                connection.troubles.say(what, f"the NATS servers cannot store {what} ({error})")
            return None
        self._failing_s.pop(what, None)
        connection.troubles.end(what)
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


def _too_few(what: str, stream: str, config: _Config, ended: str) -> str:
    """Return the line about a stream that lacks replicas, with its cure."""
    line = f"{what} has {config.num_replicas} of {REPLICAS} replicas"
    return f"{line}, so the loss of one server {ended}. Hint: {replicas_hint(stream)}"


def replicas_hint(stream: str) -> str:
    """Return how to store a stream on three servers."""
    how = as_operator(f"stream edit {stream} --replicas {REPLICAS}")
    return f"run three NATS servers, then add replicas {how}"


def as_operator(arguments: str) -> str:
    """Return the part of a hint that names a `nats` command, and the user who may run it."""
    return f"(run 'nats {arguments}' as the NATS operator user)"


def _current_copies(info: Answer | None) -> int:
    """Return how many servers are known to have a current copy of a stream."""
    if info is None:
        return 0
    cluster = info.cluster or _Cluster()
    return 1 + sum(replica.current for replica in cluster.replicas)


def _value_of(data: bytes) -> LeaseValue | None:
    """Return the value of the key; None for a deletion, and for what no director has written."""
    try:
        value = msgspec.json.decode(data, type=LeaseValue)
    except (msgspec.MsgspecError, UnicodeError, RecursionError):
        return None
    return value if value.token >= 0 and is_count(value.token, time.time_ns()) else None
