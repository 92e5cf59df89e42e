"""Runs commands that report on one node, such as INFO, on every primary and merges the replies. That is how the
endpoint port of several shards answers them."""

import re
from collections.abc import Callable, Sequence
from typing import Final

from ...resp.encoder import encode
from ...resp.info_text import human
from ...resp.replies import Verbatim
from ...resp.reply_cutter import elements
from .division import Words, first_error, join_array, join_counts
from .plans import Views, shard_slots
from .remote_requests import Plan, RemoteRequest

#: The sections of INFO that have fields of all shards.
MERGED_SECTIONS: Final = ("memory", "persistence", "stats", "keyspace")
_LACKING: Final = re.compile(rb"\r\n# Shards\r\nshards_missing:\d+\r\n")
_KEYSPACE: Final = re.compile(rb"(?<=# Keyspace\r\n)(?:db.*\n)*")
_DATABASE: Final = re.compile(rb"^db(\d+):keys=(\d+),expires=(\d+),avg_ttl=(\d+)(?:,subexpiry=(\d+))?", re.MULTILINE)
_FIELD: Final = re.compile(rb"^(\w+):(.*)\r$", re.MULTILINE)
_SLOWLOG_COUNT: Final = 10


def _sum(values: Sequence[bytes]) -> bytes:
    return b"%d" % sum(map(int, values))


def _least(values: Sequence[bytes]) -> bytes:
    return min(values, key=int)


def _limit(values: Sequence[bytes]) -> bytes:
    """Combine the limits of the shards, of which 0 means no limit."""
    return b"0" if b"0" in values else _sum(values)


_SUMS: Final = (
    b"used_memory used_memory_rss used_memory_peak used_memory_overhead used_memory_startup used_memory_dataset "
    b"lazyfree_pending_objects lazyfreed_objects rdb_changes_since_last_save aof_current_size aof_base_size "
    b"expired_keys expired_subkeys evicted_keys keyspace_hits keyspace_misses"
)
_ANY: Final = b"rdb_bgsave_in_progress aof_rewrite_in_progress aof_rewrite_scheduled"
_STATES: Final = b"rdb_last_bgsave_status aof_last_bgrewrite_status aof_last_write_status"
#: How the fields of INFO are merged. The others are the front's.
_MERGES: Final[dict[bytes, Callable[[Sequence[bytes]], bytes]]] = {
    **dict.fromkeys(_SUMS.split(), _sum),
    **dict.fromkeys(_ANY.split(), max),
    **dict.fromkeys(_STATES.split(), min),  # "err" before "ok"
    b"rdb_last_save_time": _least,
    b"maxmemory": _limit,
}


def each_shard(name: str, words: Words, views: Views) -> Plan:
    """The first error, or the merged reply; for most commands the first shard's."""
    replies = yield [RemoteRequest((words,), slot, repeatable=True) for slot in shard_slots(views())]
    if error := first_error(replies):
        return error
    if name == "lastsave":
        return min(replies, key=_integer)
    if name in ("slowlog|len", "latency|reset"):
        return join_counts(replies)
    if name == "slowlog|get":
        entries = [join_array(row) for row in _rows(replies, time_at=1, newest_first=True)]
        count = int(words[2]) if len(words) > 2 else _SLOWLOG_COUNT
        return join_array(entries if count < 0 else entries[:count])
    if name == "latency|history":
        return join_array([join_array(row) for row in _rows(replies, time_at=0)])
    if name == "latency|latest":
        events: dict[bytes, list[bytes]] = {}
        for row in _rows(replies, time_at=1):
            row[3] = max(row[3], events.get(row[0], row)[3], key=_integer)
            events[row[0]] = row
        return join_array([join_array(row) for row in events.values()])
    return replies[0]


def _rows(replies: Sequence[bytes], *, time_at: int, newest_first: bool = False) -> list[list[bytes]]:
    """The entries of all shards, by their time."""
    rows = [elements(entry) for reply in replies for entry in elements(reply)]
    return sorted(rows, key=lambda row: _integer(row[time_at]), reverse=newest_first)


def _integer(reply: bytes) -> int:
    return int(reply[1:])


def lacking(shards: int) -> str:
    """Return the section of INFO that says how many shards have not contributed their numbers."""
    return f"# Shards\r\nshards_missing:{shards}\r\n"


def info_of_all(words: Words, own: bytes, views: Views, resp3: bool) -> Plan:
    """Add the other shards' numbers to this node's text. Health checks use INFO, so it waits for no failover."""
    if _LACKING.search(own):
        view = views()
        others = [node.id for node in view.nodes.values() if node.slots and node.id != view.myself]
        request = (words[0], *(section.encode() for section in MERGED_SECTIONS))
        replies = yield [RemoteRequest((request,), node=node, repeatable=True) for node in others]
        texts = [reply for reply in replies if reply.startswith((b"$", b"="))]
        missing = len(others) - len(texts)
        own = _LACKING.sub(b"\r\n" + lacking(missing).encode() if missing else b"", _merged(own, texts))
    return encode(Verbatim(own), resp3)


def _merged(own: bytes, others: Sequence[bytes]) -> bytes:
    shards = [dict(_FIELD.findall(text)) for text in (own, *others)]
    merged: dict[bytes, bytes] = {}
    for name in _MERGES.keys() & shards[0].keys():
        merged[name] = _MERGES[name]([fields[name] for fields in shards if name in fields])
        if name + b"_human" in shards[0]:
            merged[name + b"_human"] = human(int(merged[name])).encode()
    text = _FIELD.sub(lambda field: b"%b:%b\r" % (field[1], merged.get(field[1], field[2])), own)
    return _KEYSPACE.sub(_databases([own, *others]), text)


def _databases(texts: Sequence[bytes]) -> bytes:
    totals: dict[int, list[int]] = {}
    for text in texts:
        for found in _DATABASE.findall(text):
            index, keys, expires, average, fields = (int(number or 0) for number in found)
            before = totals.get(index, [0] * 4)
            totals[index] = [*map(sum, zip(before, (keys, expires, average * expires, fields), strict=True))]
    return b"".join(
        b"db%d:keys=%d,expires=%d,avg_ttl=%d,subexpiry=%d\r\n" % (index, keys, expires, ttl // max(1, expires), fields)
        for index, (keys, expires, ttl, fields) in sorted(totals.items())
    )
