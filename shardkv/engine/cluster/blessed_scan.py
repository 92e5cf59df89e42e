"""BLESS SCAN over all shards. A cursor names a slot, so every shard can be asked with the same one."""

from collections.abc import Sequence

from ...cluster.proxy.division import first_error
from ...cluster.proxy.plans import Views, shard_slots
from ...cluster.proxy.remote_requests import Plan, RemoteRequest
from ...cluster.proxy.scan import page
from ...keyspace.slots import SLOT_MASK, key_slot
from ...resp.reply_cutter import elements, text_of


def scan_blessed(words: list[bytes], views: Views) -> Plan:
    """The plan for one page."""
    return join_pages((yield [RemoteRequest((words,), slot, repeatable=True) for slot in shard_slots(views())]))


def join_pages(replies: Sequence[bytes]) -> bytes:
    """One page of those of all shards. It ends where the first of them ends, and later keys are found again."""
    if error := first_error(replies):
        return error
    pages = list(map(elements, replies))
    cursors = [int(text_of(cursor) or 0) for cursor, _ in pages]
    after = min(filter(None, cursors), key=lambda cursor: cursor & SLOT_MASK, default=0)
    last = after & SLOT_MASK if after else SLOT_MASK
    return page(after, [key for _, keys in pages for key in elements(keys) if key_slot(text_of(key) or b"") <= last])
