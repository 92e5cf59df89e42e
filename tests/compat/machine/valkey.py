"""Where valkey-server 9.1 differs from Redis 8.2, which we follow: each case by name, with its reason."""

from collections.abc import Sequence
from itertools import pairwise
from re import fullmatch
from typing import Final

from tests.support.wire_replies import Refusal

from .cases import Case, Difference, Event, encoded, event_of, only_invalidations, same_scores, texts
from .consumers import lag_apart
from .newer import NEWER
from .older import behind_the_reply, digits
from .pools import MOMENT

#: Commands on the expiry of single fields, with option syntaxes of their own.
FIELD_TIMES: Final = frozenset(
    (
        *("HEXPIRE", "HPEXPIRE", "HEXPIREAT", "HPEXPIREAT", "HPERSIST", "HTTL", "HPTTL", "HEXPIRETIME", "HPEXPIRETIME"),
        *("HGETDEL", "HGETEX", "HSETEX"),
    )
)
_SETS_TIMES: Final = frozenset({"EXPIRE", "PEXPIRE", "EXPIREAT", "PEXPIREAT", "SET", "GETEX", "HGETEX"})


def _from_the_other_end(case: Case) -> bool:
    """Whether a range of a sorted set begins at a negative offset."""
    words = [word.upper() for word in case.words]
    return case.name.startswith(("ZRANGE", "ZREVRANGE")) and any(
        word == b"LIMIT" and fullmatch(rb"-\d+", offset) for word, offset in pairwise(words)
    )


def says_a_past_time(name: str, words: Sequence[bytes]) -> bool:
    """Whether a request contains a time that may have passed."""
    if name in ("PEXPIREAT", "EXPIREAT") or b"PXAT" in map(bytes.upper, words):
        return True
    return name in _SETS_TIMES and any(fullmatch(rb"-\d+|0|1", word) for word in words[2:])


def _ending(event: Event, suspects: Sequence[bytes]) -> bool:
    name, key = event_of(event)
    return name in (b"new", b"set", b"expire", b"expired", b"del") and key in suspects


def _passed_fields(name: str, words: Sequence[bytes]) -> bool:
    """Whether a request gives fields a time that may have passed."""
    sets = name in FIELD_TIMES and ("EXPIRE" in name or name.endswith("EX"))
    return sets and any(fullmatch(rb"-\d+|0|1|" + MOMENT, word) for word in words[2:])


def _times(case: Case) -> bool:
    if not (case.name == "DIGEST-VALUE" and case.words[1:2] == (b"times",)):
        return False
    return any(time != b"-1" for time in case.words[2:])


def _syntax_of_fields(case: Case) -> bool:
    stricter = (
        "ERR Mandatory argument FIELDS is missing",
        "ERR unknown argument",
        "ERR Only one of",
        "ERR invalid expire",
    )
    return case.name in FIELD_TIMES and case.our_refusal.startswith(stricter)


def _odd_numbers(case: Case) -> bool:
    odd = rb"\(?( .*|[+-]?0x.*|.*\0.*)"
    return "float" in case.refusal and any(fullmatch(odd, word) for word in case.words)


#: Option names that can also occur as key names.
_NAMES_OF_OPTIONS: Final = frozenset({b"FXX", b"FNX", b"EX", b"PX", b"EXAT", b"KEEPTTL"})

VALKEY: Final = (
    *NEWER,
    Difference("odd numbers", "doubles have no blanks before them, and are not in base 16", _odd_numbers, parts=True),
    Difference("lag", "entries-read may exceed the number of entries added", lag_apart),
    Difference("digits", "coordinates are printed with 17 digits", digits),
    Difference(
        "unbalanced streams",
        "the text does not name '+'",
        texts(("ERR Unbalanced 'xread' list .* '\\+', or .*", "ERR Unbalanced 'xread' list .* an ID or .*")),
    ),
    Difference("flushes", "the flushing client gets its invalidation after the reply", behind_the_reply),
    Difference(
        "texts on fields",
        "Valkey has different error texts for the HEXPIRE family",
        lambda case: case.name in FIELD_TIMES and case.both_refuse,
    ),
    Difference(
        "syntax of fields",
        "Valkey takes the options of the HEXPIRE family in any number and order, and times without a limit",
        _syntax_of_fields,
        parts=True,
    ),
    Difference(
        "fields whose time has passed",
        "Valkey does not store them at all, and reports an expiry where Redis reports a deletion",
        telling=_passed_fields,
        parts=True,
    ),
    Difference(
        "times that have passed",
        "Valkey deletes at once, and reports an expiry where Redis reports a deletion",
        forgives=_ending,
        telling=says_a_past_time,
        # expired keys that have not been accessed
        after=lambda case: case.name in ("DBSIZE", "DIGEST") or only_invalidations(case),
    ),
    Difference("hashes with times", "Valkey has only one encoding for them", encoded(b"listpackex", b"hashtable")),
    Difference(
        "times for no field",
        "Redis changes the form of the hash before it looks for the fields, Valkey when there is one",
        encoded(b"listpackex", b"listpack"),
    ),
    Difference(
        "digests of fields that expire",
        "Redis mixes a word for the expiry into the digest of a field; Valkey does not",
        _times,
    ),
    Difference(
        "around a large element",
        "Valkey gives an element that is too large a node of its own; when LSET makes it small the nodes beside it "
        "stay two, and the list a quicklist",
        telling=lambda name, words: name == "LSET",
        after=encoded(b"listpack", b"quicklist"),
    ),
    Difference(
        "order of a union",
        "integers that come first make an intset too large, other members that come first a listpack: it is the order "
        "of a hash table that decides",
        telling=lambda name, words: name == "SUNIONSTORE",
        after=lambda case: encoded(b"hashtable", b"listpack")(case) or encoded(b"listpack", b"hashtable")(case),
    ),
    Difference(
        "negative offsets",
        "Valkey counts them from the other end of a range, but only where a sorted set is a skiplist",
        _from_the_other_end,
        parts=True,
    ),
    Difference(
        "-0",
        "Valkey looks at all new members before it chooses an encoding, and a listpack has no -0",
        lambda case: same_scores(case, signed_zero=False),
    ),
    Difference(
        "types of SCAN",
        "Valkey rejects an unknown type",
        lambda case: case.refusal.startswith("ERR unknown type name"),
        parts=True,
    ),
    Difference(
        "inside MULTI",
        "Valkey has one text for all commands that cannot be queued, and runs nothing after a WATCH",
        texts(
            ("ERR MULTI calls can not be nested", "ERR Command 'multi' not allowed inside a transaction"),
            ("ERR WATCH inside MULTI is not allowed", "ERR Command 'watch' not allowed inside a transaction"),
        ),
        parts=True,
    ),
    Difference(
        "GETEX",
        "Valkey validates the time even if there is no key",
        lambda case: case.name == "GETEX" and case.our_refusal[:9] in ("", "WRONGTYPE") and bool(case.refusal),
    ),
    Difference(
        "misses of GETEX and HGETEX",
        "Valkey validates the time before the key lookup, and Redis's HGETEX looks the key up for writing",
        telling=lambda name, words: name in ("GETEX", "HGETEX"),
    ),
    Difference(
        "CLIENT UNBLOCK",
        "Valkey ignores words after the last option",
        lambda case: case.name == "CLIENT|UNBLOCK" and len(case.words) > 4,
        parts=True,
    ),
    Difference(
        "long members",
        "Valkey leaves the listpack for the length of a member that ZADD does not add in the end",
        encoded(b"listpack", b"skiplist"),
    ),
    Difference(
        "HSETEX of a key that is called FXX",
        "Valkey takes the name for the option, and publishes events for a key called PXAT",
        forgives=lambda event, words: bool(_NAMES_OF_OPTIONS.intersection(map(bytes.upper, words))),
        telling=lambda name, words: name == "HSETEX" and words[1].upper() in _NAMES_OF_OPTIONS,
    ),
    Difference(
        "LTRIM of nothing",
        "Valkey does not count it as a change for WATCH or tracking",
        telling=lambda name, words: name == "LTRIM",
        after=lambda case: case.name in ("EXEC", "LTRIM", "messages"),
    ),
    Difference(
        "XREAD +",
        "Valkey reads from the last ID, whose entry may be deleted",
        lambda case: case.name == "XREAD" and b"+" in case.words and not isinstance(case.ours, Refusal),
    ),
    Difference("longer embstr", "Valkey embeds longer strings", encoded(b"raw", b"embstr")),
)
