"""Reads values with DUMP, and compares and converts the payloads."""

from collections.abc import Mapping, Sequence
from functools import cache
from typing import Any, Final, NamedTuple

from shardkv.commands.server.digest import digest_value
from shardkv.config import Config
from shardkv.keyspace.database import Database
from shardkv.keyspace.slots import SLOT_COUNT
from shardkv.persist.rdb import opcodes
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.module_codec import module_id
from shardkv.persist.rdb.packing import Packing
from shardkv.persist.rdb.payload import dump, dump_packed, load, unsealed
from shardkv.values.hashes import HashValue
from shardkv.values.hyperloglog import is_sketch
from shardkv.values.lists import ListValue
from shardkv.values.sets import SetValue
from shardkv.values.streams.value import StreamValue
from shardkv.values.timed_sets import TimedSet
from shardkv.values.zsets import ZSetValue

from ..client import Reply
from ..exits import Failure
from ..survey.view import parse_info
from .changes import Name, Step
from .stream_digests import entries_digest

#: PEXPIRETIME's reply for a missing key.
GONE: Final = -2
#: A payload's footer: two bytes of format version and eight of checksum.
FOOTER: Final = 10
#: Where a HyperLogLog caches its count.
_CACHED_COUNT: Final = slice(8, 16)
_CONFIG: Final = Config()
_NOWHERE: Final = Database(0, bytearray(SLOT_COUNT))  # a digest asks a database whether the key expires


class Value(NamedTuple):
    """A DUMP payload and its expiry time (Unix milliseconds, -1: never)."""

    payload: bytes
    expires_at: int


#: Keys, each with its value or with None if it is missing.
type Values = Mapping[Name, Value | None]


def text_value(text: bytes) -> Value:
    """A string without expiry, which stands for something that is not a key."""
    return Value(dump(text, _CONFIG), -1)


def module_prefix(type_name: str) -> bytes:
    """How the payloads of a module's type begin. The last two bytes of the type's id have the version of its format."""
    return bytes((opcodes.MODULE_2,)) + module_id(type_name, 0)[:-2]


def steps_for(names: Sequence[Name]) -> list[Step]:
    """The requests that read these keys."""
    return [(index, [word, key]) for index, key in names for word in (b"DUMP", b"PEXPIRETIME")]


def values_in(replies: Sequence[Reply], names: Sequence[Name]) -> dict[Name, Value | None]:
    """The values in the error-free replies to ``steps_for``."""
    return {
        name: Value(payload, at) if isinstance(payload, bytes) and isinstance(at, int) and at != GONE else None
        for name, payload, at in zip(names, replies[::2], replies[1::2], strict=True)
    }


def place_in(info: Reply, server: object) -> tuple[str, int]:
    """A server's replication id and offset, as its INFO has them. Raises Failure."""
    fields = parse_info(info.decode("utf-8", "replace")) if isinstance(info, bytes) else {}
    try:
        return fields["master_replid"], int(fields["master_repl_offset"])
    except KeyError, ValueError:
        raise Failure(f"{server} does not report its replication offset") from None


def content_at(time: float, value: Value | None) -> object:
    """What is compared of a key, or None if it has expired."""
    if value is None or 0 <= value.expires_at <= time:
        return None
    content = content_of(decoded(value.payload), time)
    return (content, value.expires_at) if content else None


def content_of(held: Any, time: float) -> object:
    """What clients can see of a decoded value at this time. Reading a value does not change that. The digest alone
    would leave out the expiry times of hash fields, and consumer groups."""
    ends = element_expiries(held)
    match held:
        case HashValue():
            return {
                name: (text, ends.get(name)) for name, text in held.items() if name not in ends or ends[name] > time
            }
        case ListValue():
            return list(held)
        case SetValue():
            return {member: ends.get(member) for member in held if member not in ends or ends[member] > time}
        case ZSetValue():
            return {member: score + 0.0 for member, score in held.items()}  # Some encodings turn -0 into 0.
        case StreamValue():
            return entries_digest(held), held.last_id, groups_of(held)
        case bytes() | bytearray() if is_sketch(held):  # PFCOUNT writes the count into the string.
            return held[: _CACHED_COUNT.start], held[_CACHED_COUNT.stop :]
    return digest_value(_NOWHERE, b"", held)


def groups_of(stream: StreamValue) -> object:
    """The positions and the pending entries of its consumer groups."""
    return sorted(
        (name, group.last_id, sorted((id, delivery.owner.name) for id, delivery in group.pending.items()))
        for name, group in stream.groups.items()
    )


def element_expiries(held: Any) -> Mapping[bytes, int]:
    """When the fields or members of a decoded value expire, if they do."""
    return held.expiries() if isinstance(held, HashValue | TimedSet) else {}


@cache
def _with_built_in_types() -> Config:
    """Equal module values can have different payloads, so those of known types are decoded for a comparison."""
    from shardkv.engine.modules.tables import load_config  # slow to import, and rarely needed

    config = load_config()
    config.opaque_types = True
    return config


def decoded(payload: bytes) -> Any:
    """The value in a payload. Raises Failure."""
    body = unsealed(payload)
    try:
        if body is None:
            raise RdbFault(0, "a payload of another version")
        return load(*body, _with_built_in_types())
    except RdbFault as fault:
        raise Failure(f"a value of the source cannot be read: {fault}") from None


def repacked(payload: bytes, packing: Packing) -> bytes:
    """The payload in the oldest version that can hold the value. Raises Failure."""
    body = unsealed(payload)
    try:
        return payload if body is None else dump_packed(load(*body, _CONFIG), packing)
    except RdbFault as fault:
        raise Failure(f"a value of the source cannot be read: {fault}") from None
