"""Compares servers with the commands that applications use. It shares no code with ``shardkv-admin``."""

import re
import time
from collections.abc import Sequence
from typing import Any

from .processes import Server
from .wire import Client
from .wire_replies import Refusal

#: By database and key: the type, the value and the expiry time.
Data = dict[tuple[int, bytes], tuple[str, Any, int]]


def _pairs(words: list[Any]) -> dict[Any, Any]:
    return dict(zip(words[::2], words[1::2], strict=True))


def _hash(client: Client, key: bytes) -> object:
    fields = _pairs(client.must("HGETALL", key))
    ends = client("HPEXPIRETIME", key, "FIELDS", len(fields), *fields)
    ends = [-1] * len(fields) if isinstance(ends, Refusal) else ends
    return {field: (text, end) for (field, text), end in zip(fields.items(), ends, strict=True)}


def _stream(client: Client, key: bytes) -> object:
    groups = {
        group[b"name"]: (group[b"last-delivered-id"], client.must("XPENDING", key, group[b"name"]))
        for group in map(_pairs, client.must("XINFO", "GROUPS", key))
    }
    return client.must("XRANGE", key, "-", "+"), groups


def _scores(client: Client, key: bytes) -> object:
    return {name: float(score) for name, score in _pairs(client.must("ZRANGE", key, 0, -1, "WITHSCORES")).items()}


def _vectors(client: Client, key: bytes) -> object:
    return {name: client.must("VEMB", key, name, "RAW")[1] for name in client.must("VRANDMEMBER", key, 1000)}


_READERS = {
    "string": lambda client, key: client.must("GET", key),
    "list": lambda client, key: client.must("LRANGE", key, 0, -1),
    "set": lambda client, key: set(client.must("SMEMBERS", key)),
    "array": lambda client, key: client.must("ARGETRANGE", key, 0, client.must("ARLEN", key)),
    "zset": _scores,
    "hash": _hash,
    "stream": _stream,
    "vectorset": _vectors,
}


def data_of(primaries: Sequence[Server]) -> Data:
    """All keys that these servers serve."""
    found: Data = {}
    for server in primaries:
        with server.client() as client:
            for database in map(int, re.findall(rb"^db(\d+):", client.must("INFO", "keyspace"), re.MULTILINE)):
                client.must("SELECT", database)
                keys = client.must("KEYS", "*")
                replies = client.pipeline([(word, key) for key in keys for word in ("TYPE", "PEXPIRETIME")])
                for key, kind, end in zip(keys, replies[::2], replies[1::2], strict=True):
                    if end != -2 and not (isinstance(end, Refusal) and end.code == "MOVED"):
                        found[database, key] = kind, _READERS[kind](client, key), end
    return found


def _unexpired(data: Data, now: float) -> Data:
    left: Data = {}
    for name, (kind, value, end) in data.items():
        kept = value
        if kind == "hash":
            kept = {field: pair for field, pair in value.items() if pair[1] == -1 or pair[1] > now}
        if (end == -1 or end > now) and kept != {}:
            left[name] = kind, kept, end
    return left


def assert_equal(one: Data, other: Data) -> None:
    """Both must be equal but for what has expired by now."""
    now = time.time() * 1000 + 1
    one, other = _unexpired(one, now), _unexpired(other, now)
    names = sorted(name for name in one.keys() | other.keys() if one.get(name) != other.get(name))
    assert not names, (len(names), {name: (one.get(name), other.get(name)) for name in names[:3]})
