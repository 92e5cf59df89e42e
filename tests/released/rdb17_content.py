"""What only the tenth release could store: members of sets that expire, blessed keys, bitmaps and narrow sketches."""

from typing import Any, Final

from tests.released.content import LATE, Words

#: They need ``bitmap-default-roaring``.
RDB17_WRITES: Final[list[Words]] = [
    ("SADD", "guests", "ada", "bob"),
    ("SPEXPIREAT", "guests", LATE, "MEMBERS", 1, "ada"),
    ("SET", "blessed", "v"),
    ("BLESS", "SET", "blessed", "NO-EVICT"),
    ("SETBIT", "sparse", 4_000_000_000, 1),
    ("CMS.INITBYDIM", "narrow", 50, 3, "CELL_SIZE", 1),
    ("CMS.INCRBY", "narrow", "a", 7),
]

RDB17_READS: Final[list[tuple[Words, Any]]] = [
    (("SPEXPIRETIME", "guests", "MEMBERS", 2, "ada", "bob"), [LATE, -1]),
    (("BLESS", "GET", "blessed"), [b"NO-EVICT"]),
    (("TYPE", "sparse"), "bitmap"),
    (("BITPOS", "sparse", 1), 4_000_000_000),
    (("CMS.QUERY", "narrow", "a"), [7]),
]
