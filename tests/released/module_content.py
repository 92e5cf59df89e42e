"""What only the third release could store: JSON, indexes, time series, filters, vector sets and arrays."""

from typing import Any, Final

from tests.released.content import LATE, Words

#: In a cluster the definitions are sent to one node, which passes them on.
MODULE_WRITES: Final[list[Words]] = [
    ("FT.CREATE", "books", "PREFIX", 1, "book:", "SCHEMA", "title", "TEXT", "year", "NUMERIC", "SORTABLE"),
    ("FT.CREATE", "users", "ON", "JSON", "PREFIX", 1, "user:", "SCHEMA", "$.langs[*]", "AS", "lang", "TAG"),
    ("FT.ALIASADD", "library", "books"),
    ("FT.SYNUPDATE", "books", "waters", "sea", "ocean"),
    ("FT.DICTADD", "slang", "shard"),
    ("HSET", "book:1", "title", "The open sea", "year", 1951),
    ("HSET", "book:2", "title", "An ocean of keys", "year", 2009),
    ("HSET", "book:3", "title", "Dry land", "year", 1987),
    ("JSON.SET", "user:1", "$", '{"name":"ada","langs":["py","c"],"height":1.65,"none":null}'),
    ("JSON.SET", "user:2", "$", '{"name":"böb","langs":["lua"]}'),
    ("PEXPIREAT", "user:2", LATE),
    ("JSON.SET", "large", "$", str(list(range(3000)))),
    ("TS.CREATE", "{heat}raw", "RETENTION", 0, "LABELS", "room", "hall"),
    ("TS.CREATE", "{heat}sums"),
    ("TS.CREATERULE", "{heat}raw", "{heat}sums", "AGGREGATION", "sum", 100),
    ("TS.MADD", *(word for time in range(0, 250, 10) for word in ("{heat}raw", time, 1.5))),
    ("BF.RESERVE", "bloom", 0.001, 20),
    ("BF.MADD", "bloom", *range(100)),
    ("CF.INSERT", "cuckoo", "ITEMS", "a", "a", "b"),
    ("CMS.INITBYDIM", "sketch", 200, 4),
    ("CMS.INCRBY", "sketch", "a", 7),
    ("TOPK.RESERVE", "top", 2),
    ("TOPK.INCRBY", "top", "a", 9, "b", 5),
    ("TDIGEST.CREATE", "digest"),
    ("TDIGEST.ADD", "digest", 1, 2, 3, 4, 5),
    ("VADD", "vectors", "VALUES", 2, 1, 0, "east", "SETATTR", '{"a":1}'),
    ("VADD", "vectors", "VALUES", 2, 0, 1, "north"),
    ("ARMSET", "array", 0, "first", 1_000_000, "far"),
]

MODULE_READS: Final[list[tuple[Words, Any]]] = [
    (("FT.SEARCH", "library", "ocean", "NOCONTENT", "SORTBY", "year"), [2, b"book:1", b"book:2"]),
    (("FT.SEARCH", "books", "@year:[1980 1990]", "NOCONTENT"), [1, b"book:3"]),
    (("FT.SEARCH", "users", "@lang:{lua}", "NOCONTENT"), [1, b"user:2"]),
    (("FT.DICTDUMP", "slang"), [b"shard"]),
    (("JSON.GET", "user:1"), b'{"name":"ada","langs":["py","c"],"height":1.65,"none":null}'),
    (("JSON.GET", "user:2", "$.name"), '["böb"]'.encode()),
    (("PEXPIRETIME", "user:2"), LATE),
    (("JSON.GET", "large", "$[2999]"), b"[2999]"),
    (("TS.RANGE", "{heat}raw", 230, "+"), [[230, "1.5"], [240, "1.5"]]),
    (("TS.RANGE", "{heat}sums", "-", "+", "LATEST"), [[0, "15"], [100, "15"], [200, "7.5"]]),
    (("TS.QUERYINDEX", "room=hall"), [b"{heat}raw"]),
    (("BF.MEXISTS", "bloom", 0, 99, "absent"), [1, 1, 0]),
    (("CF.COUNT", "cuckoo", "a"), 2),
    (("CMS.QUERY", "sketch", "a", "b"), [7, 0]),
    (("TOPK.LIST", "top", "WITHCOUNT"), [b"a", 9, b"b", 5]),
    (("TDIGEST.QUANTILE", "digest", 0, 0.5, 1), [b"1", b"3", b"5"]),
    (("VSIM", "vectors", "VALUES", 2, 0.9, 0.1), [b"east", b"north"]),
    (("VGETATTR", "vectors", "east"), b'{"a":1}'),
    (("ARMGET", "array", 0, 1, 1_000_000), [b"first", None, b"far"]),
]
