"""SCAN over all shards, from slot to slot.

A cursor is a position in slot order and is valid on every node (``Database.scan``). The next slot's owner
continues the scan, so keys that exist throughout are returned even if slots move. For a slot that migrates key by key,
the source is scanned before the target, so a moving key is seen on one of them.
"""

from collections.abc import Generator, Sequence
from typing import Final

from ...keyspace.slot_tags import tag_of_slot
from ...keyspace.slots import SLOT_COUNT, SLOT_MASK, key_slot
from ...resp.reply_cutter import elements, text_of
from ...values.globs import glob
from .division import Words
from .plans import Views
from .remote_requests import Pause, Plan, RemoteRequest, is_refusal, node_named

_ERROR: Final = ord("-")
_ASKED: Final = b"-ASK "
_ALL: Final = b"%d" % (2**31 - 1)

#: The delay before retrying if source or target is unreachable.
_AGAIN_SECONDS: Final = 0.05


def scan(
    words: Words,
    views: Views,
    *,
    cursor: int,
    pattern: bytes | None,
    count: int,
    kind: bytes | None,
    nothing: bool = False,
) -> Plan:
    """One SCAN step of about ``count`` keys. The options are parsed from ``words`` and valid. ``nothing``: ``kind`` is
    an unknown type, which is not an error for SCAN but matches no key."""
    found: list[bytes] = []
    slot, place = cursor & SLOT_MASK, cursor >> 14
    options: tuple[bytes, ...] = () if pattern is None else (b"MATCH", pattern)
    if kind is not None and not nothing:
        options += (b"TYPE", kind)
    while True:
        at = b"shardkv-{%b}-%d" % (tag_of_slot(slot), place) if place else b"0-{%b}-0" % tag_of_slot(slot)
        request = (b"CLUSTERSCAN", at, b"COUNT", b"%d" % count, *options)
        (reply,) = yield (RemoteRequest((request,), slot, repeatable=True, divided=True),)
        if reply.startswith(_ASKED):
            names = yield from _of_both_sides(slot, reply, views, pattern, kind)
            if names is None:
                yield Pause(_AGAIN_SECONDS)
                continue
            found += names
            count -= len(names)
            slot, place = slot + 1, 0
        elif reply[0] == _ERROR:
            return reply
        else:
            following, encoded = elements(reply)
            batch = elements(encoded)
            found += batch
            count -= len(batch)
            after = text_of(following) or b"0"
            if after == b"0":
                return page(0, [] if nothing else found)
            asked, slot, place = slot, key_slot(after), int(after.rpartition(b"-")[2])
            owners = views().owners
            if owners[slot] == owners[asked]:  # not the end of its range: it examined ``count`` keys, matching or not
                count = 0
        if slot == SLOT_COUNT:
            return page(0, [] if nothing else found)
        if count <= 0:
            return page(place << 14 | slot, [] if nothing else found)


def own_keys(words: Words, views: Views, cursor: int, mark: int) -> Plan:
    """One SCAN step over this node's keys only. ``mark`` is added to a cursor that goes on."""
    request = (words[0], b"%d" % cursor, *words[2:])
    while is_refusal(reply := (yield (RemoteRequest((request,), node=views().myself, repeatable=True),))[0]):
        yield Pause(_AGAIN_SECONDS)
    if reply[0] == _ERROR:
        return reply
    following, names = elements(reply)
    cursor = int(text_of(following) or b"0")
    return page(cursor and cursor | mark, elements(names))


def _of_both_sides(
    slot: int, asked: bytes, views: Views, pattern: bytes | None, kind: bytes | None
) -> Generator[Sequence[RemoteRequest] | Pause, list[bytes], list[bytes] | None]:
    """Scan a migrating slot on source and target with the request ``asked``. None if either is unreachable."""
    view = views()
    giver = view.owner_of(slot)
    taker = None if giver is None else node_named(view, asked, giver.id)
    if giver is None or taker is None:
        return None
    names: dict[bytes, None] = {}
    for node in (giver, taker):
        (reply,) = yield (
            RemoteRequest(((b"CLUSTER", b"GETKEYSINSLOT", b"%d" % slot, _ALL),), node=node.id, repeatable=True),
        )
        if is_refusal(reply) or reply[0] == _ERROR:
            return None
        names |= dict.fromkeys(elements(reply))
    shown = list(names)
    if pattern is not None:
        matches = glob(pattern)
        shown = [name for name in shown if matches(text_of(name) or b"")]
    if kind is not None and shown:
        kinds = yield [RemoteRequest(((b"TYPE", text_of(name) or b""),), slot, repeatable=True) for name in shown]
        shown = [name for name, encoded in zip(shown, kinds, strict=True) if encoded[1:-2] == kind]
    return shown


def page(cursor: int, names: list[bytes]) -> bytes:
    """SCAN's reply with these encoded keys."""
    text = b"%d" % cursor
    return b"*2\r\n$%d\r\n%b\r\n*%d\r\n%b" % (len(text), text, len(names), b"".join(names))
