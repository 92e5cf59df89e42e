"""Streams: nodes of entries, counters, and consumer groups with their pending entries.

A node is a listpack: how many entries it has and how many were deleted, the fields of the first entry, a zero; then for
each entry its flags, its distance from the node's id in milliseconds and sequence, its fields unless they are the
first's, its values, and how many elements these were.

Type 26 adds the idempotent producers after the groups; type 27 also has each group's released entries.
"""

from itertools import chain
from struct import Struct
from typing import TYPE_CHECKING, Any, Final

from ...values import listpack
from ...values.corruption import Malformed
from ...values.streams import StreamValue
from ...values.streams.groups import UNKNOWN, Consumer, Group
from ...values.streams.ids import SEQ_BITS, SEQ_MASK, as_signed
from ...values.streams.listpacks import kept_node, read_node
from ...values.streams.nodes import Node
from ...values.streams.producers import DEFAULT_LIMITS, MAX_DURATION, MAX_SIZE, Producers
from . import opcodes
from .faults import Repairable, Short
from .packing import Packing
from .primitives import SHORT_HEADS, length_bytes, read_fixed, read_length, read_string, read_time
from .rows import find_last_id

if TYPE_CHECKING:
    from ...config import Config
    from .rows import Decode

_SAME_FIELDS: Final = 2
_ID_BYTES: Final = 16
#: The nodes at both ends of a stream are soon needed, so a stream with no others is decoded at once.
_FEW_NODES: Final = 2
_INT64_END: Final = 1 << 63
_TIME: Final = Struct("<q").pack
#: The id and the time of a pending entry, which its count follows.
_DELIVERY: Final = Struct("<16sq")

# ---- writing


def type_for(value: StreamValue, packing: Packing) -> int:
    """The oldest type that holds this stream.

    A stream has no form but listpacks, and no back-length of a disputed element suits all servers. Unless the receiver
    is known, such a stream gets the type of Redis 8.8, so that a server refuses it if it would crash at it.
    """
    if any(group.released for group in value.groups.values()):
        return opcodes.STREAM_5
    if not (packing.valkey or packing.long_back_lengths) and any(map(_has_disputed_element, value.nodes)):
        return opcodes.STREAM_5
    return opcodes.STREAM_2 if value.producers is None else opcodes.STREAM_4


def _has_disputed_element(node: Node) -> bool:
    if node.size < listpack.DISPUTED_MIN or not node.count:
        return False
    return any(map(listpack.is_disputed, chain(node.fields, *map(node.words_of, node.entries()))))


def encode(value: StreamValue, out: list[bytes], packing: Packing) -> int:
    """Append the stream's body and return its type."""
    nodes = [node for node in value.nodes if node.count]
    out.append(length_bytes(len(nodes)))
    for node in nodes:
        out += (SHORT_HEADS[_ID_BYTES], node.first.to_bytes(_ID_BYTES), packing.blob(node_blob(node, packing)))
    return encode_after_nodes(value, out, packing)


def encode_after_nodes(value: StreamValue, out: list[bytes], packing: Packing) -> int:
    """Append the stream's counters, groups and producers, and return its type."""
    kind = type_for(value, packing)
    out += (length_bytes(value.length), *_id(value.last_id), *_id(value.first_id), *_id(value.max_deleted_id))
    out += (length_bytes(value.entries_added), length_bytes(len(value.groups)))
    for name, group in value.sorted_groups():
        out.append(packing.text(name))
        _encode_group(group, out, packing, kind)
    if kind >= opcodes.STREAM_4:
        _encode_producers(value.producers or Producers(*DEFAULT_LIMITS), out, packing)
    return kind


def _id(id: int) -> tuple[bytes, bytes]:
    return length_bytes(id >> SEQ_BITS), length_bytes(id & SEQ_MASK)


def node_blob(node: Node, packing: Packing) -> bytes:
    """A node as Redis's listpack."""
    if type(node.data) is listpack.Listpack:
        return node.data
    number, entries = listpack.integer_entry, listpack.entries
    fields = node.fields
    zero = number(0)
    same = number(_SAME_FIELDS)
    size = number(len(fields) + 3)
    sequence = node.first & SEQ_MASK
    parts = [number(node.count), zero, number(len(fields)), *entries(fields), zero]
    for raw in node.entries():
        ms, step = number(as_signed(raw[0])), number(as_signed(raw[1] - sequence))
        if len(raw) > 2 and type(raw[2]) is list:
            count = len(raw[2])
            parts += (zero, ms, step, number(count))
            parts += entries(node.words_of(raw))
            parts.append(number(2 * count + 4))
        else:
            parts += (same, ms, step)
            parts += entries(raw[2:])
            parts.append(size)
    if node.size >= listpack.DISPUTED_MIN and not packing.long_back_lengths:
        parts = list(map(listpack.with_short_back_length, parts))
    return listpack.wrap(parts, len(parts))


def _encode_group(group: Group, out: list[bytes], packing: Packing, kind: int) -> None:
    out += (*_id(group.last_id), length_bytes(group.entries_read & SEQ_MASK), length_bytes(len(group.pending)))
    for id in group.pending_ids():
        delivery = group.pending[id]
        out += (id.to_bytes(_ID_BYTES), _TIME(delivery.time), length_bytes(delivery.count))
    out.append(length_bytes(len(group.consumers)))
    for consumer in group.sorted_consumers():
        out += (packing.text(consumer.name), _TIME(consumer.seen))
        if kind >= opcodes.STREAM_3:
            out.append(_TIME(-1 if consumer.active is None else consumer.active))
        out += (length_bytes(len(consumer.ids)), *[id.to_bytes(_ID_BYTES) for id in consumer.ids])
    if kind >= opcodes.STREAM_5:
        out += (length_bytes(len(group.released)), *[id.to_bytes(_ID_BYTES) for id in group.released])


def _encode_producers(producers: Producers, out: list[bytes], packing: Packing) -> None:
    out += map(length_bytes, (producers.duration, producers.maxsize, len(producers.by_name)))
    for name, ids in sorted(producers.by_name.items()):
        out += (packing.text(name), length_bytes(len(ids)))
        for iid, id in ids.items():
            out += (packing.text(iid), *_id(id))
    out += (length_bytes(producers.added & SEQ_MASK), length_bytes(producers.duplicates & SEQ_MASK))


# ---- reading


def decoder(version: int) -> Decode:
    """The decoder of one of the types that streams have had."""

    def decode(data: bytes, at: int, config: Config) -> tuple[Any, int]:
        return _decode(data, at, version, config)

    return decode


def keeper(version: int) -> Decode:
    """The decoder for types that store the first id. Nodes stay packed until first access."""

    def decode(data: bytes, at: int, config: Config) -> tuple[Any, int]:
        return _decode(data, at, version, config, keep=True)

    return decode


def _decode(data: bytes, at: int, version: int, config: Config, *, keep: bool = False) -> tuple[StreamValue, int]:
    value = StreamValue()
    count, at = read_length(data, at)
    last = -1
    kept = False
    for _ in range(count):
        key, at = read_string(data, at)
        blob, at = read_string(data, at)
        if len(key) != _ID_BYTES:
            raise Malformed("a node of a stream whose id is not 16 bytes long")
        first = int.from_bytes(key)
        if first <= last:
            raise Malformed("the nodes of a stream are not in order")
        node = kept_node(first, blob) if keep else None
        if node is None:
            node = _validated_node(first, blob) if count > _FEW_NODES else read_node(first, blob)
        else:
            kept = True
        last = node.last
        value.attach(node)
    length, at = read_length(data, at)
    wrong: list[str] = []  #: inconsistencies found
    if length != value.length:
        wrong.append(f"a stream of {value.length} entries whose recorded length is {length}")
        length = value.length
    value.last_id, at = _read_id(data, at)
    if last > value.last_id:
        wrong.append("a stream with entries beyond its last id")
        value.last_id = last
    first_id: int | None = None
    if version == opcodes.STREAM:
        value.entries_added = length
    else:
        first_id, at = _read_id(data, at)
        if not kept:
            first_id = None  # recomputed from the entries
        value.max_deleted_id, at = _read_id(data, at)
        value.entries_added, at = read_length(data, at)
    value.settle_loaded(first_id)
    count, at = read_length(data, at)
    for _ in range(count):
        name, at = read_string(data, at)
        if name in value.groups:
            raise Malformed("duplicate consumer group")
        group, at = _decode_group(data, at, version, value, wrong)
        value.add_group(name, group)
    if version >= opcodes.STREAM_4:
        value.producers, at = _decode_producers(data, at, config)
    if wrong:
        raise Repairable(value, at, "; ".join(dict.fromkeys(wrong)))
    return value, at


def _validated_node(first: int, blob: bytes) -> Node:
    """A node whose entries are known to be valid. If possible, it stays packed until first access."""
    node = kept_node(first, blob)
    if node is None:
        return read_node(first, blob)
    node.last = find_last_id(first, blob) or read_node(first, blob).last
    return node


def _decode_producers(data: bytes, at: int, config: Config) -> tuple[Producers | None, int]:
    """None for a stream that never used them, so that it can be written for older servers again."""
    duration, at = read_length(data, at)
    maxsize, at = read_length(data, at)
    if not (1 <= duration <= MAX_DURATION and 1 <= maxsize <= MAX_SIZE):
        raise Malformed("a stream whose IDMP duration or size is out of range")
    producers = Producers(duration, maxsize)
    names, at = read_length(data, at)
    for _ in range(names):
        name, at = read_string(data, at)
        count, at = read_length(data, at)
        for _ in range(count):
            iid, at = read_string(data, at)
            id, at = _read_id(data, at)
            producers.record(name, iid, id)
    producers.added, at = read_length(data, at)
    producers.duplicates, at = read_length(data, at)
    configured = (duration, maxsize) != (config.stream_idmp_duration, config.stream_idmp_maxsize)
    return producers if configured or producers.tracked or producers.added else None, at


def _read_id(data: bytes, at: int) -> tuple[int, int]:
    ms, at = read_length(data, at)
    sequence, at = read_length(data, at)
    return ms << SEQ_BITS | sequence, at


def _decode_group(data: bytes, at: int, version: int, value: StreamValue, wrong: list[str]) -> tuple[Group, int]:
    last_id, at = _read_id(data, at)
    if version == opcodes.STREAM:
        read = value.entries_up_to(last_id)
    else:
        read, at = read_length(data, at)
        if read >= _INT64_END:
            read = UNKNOWN
    group = Group(last_id, read)
    count, at = read_length(data, at)
    pending: dict[int, tuple[int, int]] = {}
    if (least := at + count * (_DELIVERY.size + 1)) > len(data):
        raise Short(least)  # or the entries would be decoded again as more of them arrive
    for _ in range(count):
        times, end = read_length(data, at + _DELIVERY.size)
        (raw, time), at = _DELIVERY.unpack_from(data, at), end
        pending[int.from_bytes(raw)] = (time, times)
    if len(pending) != count:
        wrong.append("an entry is pending twice")
    count, at = read_length(data, at)
    for _ in range(count):
        name, at = read_string(data, at)
        seen, at = read_time(data, at)
        if name in group.consumers:
            raise Malformed("duplicate consumer")
        consumer = group.add_consumer(name, seen)
        consumer.active = seen
        if version >= opcodes.STREAM_3:
            active, at = read_time(data, at)
            consumer.active = active if active >= 0 else None
        at = _decode_pending(data, at, group, consumer, pending, wrong)
    if version >= opcodes.STREAM_5:
        at = _decode_pending(data, at, group, None, pending, wrong)
    if pending:
        wrong.append("a pending entry has no consumer")
    return group, at


def _decode_pending(
    data: bytes, at: int, group: Group, consumer: Consumer | None, pending: dict[int, tuple[int, int]], wrong: list[str]
) -> int:
    """Give a consumer its pending entries, or release them; they leave ``pending``. Returns the position after them."""
    count, at = read_length(data, at)
    ids, at = read_fixed(data, at, count * _ID_BYTES)
    owned: dict[int, tuple[int, int]] = {}
    for start in range(0, len(ids), _ID_BYTES):
        id = int.from_bytes(ids[start : start + _ID_BYTES])
        known = pending.pop(id, None)
        if known is None:
            wrong.append("a consumer has an entry that is not pending")
        elif consumer is None:
            group.release(id, known[1])
        else:
            owned[id] = known
    if consumer is not None:
        group.deliver_loaded(consumer, owned)
    return at
