"""The ways in which a key can change, for tests of ``durability quorum``. Requests are lines of words."""

import shlex
from typing import Final, NamedTuple


class Change(NamedTuple):
    """After ``setup``, ``change`` alters the reply to ``read``. ``carrier`` names the commands that take the change to
    the replicas. ``names_its_keys``: reads of other keys need not wait for it."""

    setup: str
    change: str
    read: str
    carrier: str
    names_its_keys: bool = True


def requests(lines: str) -> list[list[str]]:
    """The requests in a text, which are separated by semicolons."""
    return [shlex.split(line) for line in lines.split(";") if line]


CHANGES: Final = {
    "write": Change("SET k old", "SET k new", "GET k", "set"),
    "deletion": Change("SET k old", "DEL other k", "EXISTS k", "del"),
    "second key": Change("SET k old", "MSET other 1 k new", "MGET missing k", "mset"),
    "new expiry": Change("SET k old", "EXPIREAT k 4000000000", "EXPIRETIME k", "pexpireat"),
    "source of a rename": Change("SET k old", "RENAME k other", "GET k", "rename"),
    "target of a rename": Change("SET other new", "RENAME other k", "GET k", "rename"),
    "stored result": Change("RPUSH other 2 1", "SORT other STORE k", "LRANGE k 0 -1", "sort"),
    "subcommand": Change("XADD k 1-1 a 1", "XGROUP CREATE k readers 0", "XINFO GROUPS k", "xgroup|create"),
    "other database": Change("SELECT 1;SET k new;SELECT 0", "SELECT 1;MOVE k 0;SELECT 0", "GET k", "move"),
    "transaction": Change("SET k 1", "MULTI;SET other 1;INCR k;EXEC", "GET k", "incr"),
    "script": Change("SET k 1", "EVAL \"redis.call('INCR', 'k')\" 0", "GET k", "incr"),
    "effect": Change("SADD k member", "SPOP k", "SCARD k", "srem"),
    "module": Change("JSON.SET k $ 1", "JSON.SET k $ 2", "JSON.GET k", "json.set"),
    "compaction rule": Change(
        "TS.CREATE {k}raw;TS.CREATE k;TS.CREATERULE {k}raw k AGGREGATION sum 10;TS.ADD {k}raw 1 1",
        "TS.ADD {k}raw 20 1",
        "TS.RANGE k - +",
        "",
        False,
    ),
    "dropped index": Change(
        "FT.CREATE index PREFIX 1 k SCHEMA f TEXT;HSET k f text",
        "FT.DROPINDEX index DD",
        "EXISTS k",
        "del ft._dropindexifx",
        False,
    ),
    "FLUSHDB": Change("SET k old", "FLUSHDB", "GET k", "flushdb", False),
    "FLUSHALL": Change("SET k old", "FLUSHALL", "GET k", "flushall", False),
    "SWAPDB": Change("SET k old", "SWAPDB 0 1", "GET k", "swapdb", False),
    "read of all keys": Change("", "SET k new", "DBSIZE", ""),
    "read by a pattern": Change("RPUSH list a;SET k:a old", "SET k:a new", "SORT_RO list BY nosort GET k:*", ""),
    "read in a script": Change("SET k old", "SET k new", "EVAL_RO \"return redis.call('GET', 'k')\" 1 other", ""),
}
