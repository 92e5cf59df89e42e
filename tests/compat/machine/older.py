"""What Redis did before version 8, and shardkv, which follows 8.2, does not: each case by name, with its reason."""

from math import isclose
from re import fullmatch
from typing import Final

from .cases import Case, Difference, encoded, event_of, invalidates, texts
from .consumers import lag_apart
from .differences import LOWEST
from .replies import WALKS, leaves, number

#: Where the request is run by a script, or its reply is one of several.
_ANY: Final = ("EVAL", "EXEC", "FCALL")


def digits(case: Case) -> bool:
    """The same numbers, printed with more digits on one side."""
    if not case.name.startswith(("GEO", *_ANY)):
        return False
    found = leaves(case.ours, case.theirs) or ()
    return bool(found) and all(_same(one, other) for one, other in found)


def _same(ours: object, theirs: object) -> bool:
    one, other = number(ours), number(theirs)
    return one is not None and other is not None and isclose(one, other, rel_tol=1e-15, abs_tol=1e-17)


def _odd_numbers(case: Case) -> bool:
    odd = rb"\(?([ \t\n\v\f\r].*|[+-]?0x.*)"
    return "float" in case.our_refusal and any(fullmatch(odd, word) for word in case.words)


def _cursors(case: Case) -> bool:
    invalid = "ERR invalid cursor"
    return case.name in WALKS and (case.our_refusal == invalid) != (case.refusal == invalid)


def _long_scores(case: Case) -> bool:
    if not (case.name == "DIGEST-VALUE" and case.words[1:2] == (b"scores",)):
        return False
    return any(b"%.17g" % float(score) != score or len(score) > 16 for score in case.words[2:])


def behind_the_reply(case: Case) -> bool:
    both = isinstance(case.ours, list) and isinstance(case.theirs, list)
    return both and bool(case.theirs == sorted(case.ours, key=invalidates))


def _without_a_word(case: Case) -> bool:
    """ACL LIST with a word less for each user."""
    said = repr(case.ours).replace(" sanitize-payload", "").replace(", b'sanitize-payload'", "")
    return case.name in ("ACL|LIST", "ACL|GETUSER") and said == repr(case.theirs)


def _not_queued_when_full(case: Case) -> bool:
    aborted = case.name == "EXEC" and case.refusal.startswith("EXECABORT") and isinstance(case.ours, list)
    return aborted or (case.refusal.startswith("OOM") and case.ours == "QUEUED")


#: What Valkey 9 does as Redis 8.
ALSO_VALKEY: Final = (
    Difference("digests of scores", "scores are digested in 17 digits", _long_scores),
    Difference(
        "digests elsewhere",
        "the same, in databases that are not looked into key by key",
        lambda case: case.name == "DIGEST" and b"elsewhere" in case.words,
    ),
    Difference("odd numbers", "ends of ranges may begin with blanks, and be in base 16", _odd_numbers, parts=True),
    Difference(
        "cursors",
        "an empty string and a negative number are valid cursors; leading spaces are not",
        _cursors,
        parts=True,
    ),
    Difference(
        "names that SCAN passes over",
        "keys that have expired stay if their names don't match",
        forgives=lambda event, suspects: event_of(event)[0] == b"expired",
        telling=lambda name, words: name == "SCAN" and b"MATCH" in map(bytes.upper, words),
        after=lambda case: case.name in ("DIGEST", "DIGEST-VALUE", "DBSIZE"),
    ),
    Difference("entries read", "entries-read may exceed the number of entries added", lag_apart),
    Difference(
        "numbers of SORT",
        "blanks may stand before them, and they may be in base 16, but not too large for a double",
        lambda case: case.name in ("SORT", "SORT_RO") and "double" in case.our_refusal + case.refusal,
        parts=True,
    ),
    Difference(
        "LREM",
        "the lowest of all integers is a number like others",
        lambda case: case.name == "LREM" and LOWEST in case.words and bool(case.our_refusal),
        parts=True,
    ),
)
OLDER: Final = (
    *ALSO_VALKEY,
    Difference("digits", "coordinates and script numbers are printed with 17 digits", digits),
    Difference("sanitize-payload", "ACL shows the flag only for users that were given it", _without_a_word),
    Difference(
        "texts of scripts",
        "redis.log and redis.set_repl have different error texts",
        texts(
            ("ERR redis.set_repl\\(\\) requires one (.*)", "ERR redis.set_repl\\(\\) requires two (.*)"),
            ("ERR Invalid log level(.*)", "ERR Invalid debug level(.*)"),
        ),
    ),
    Difference(
        "texts of keys",
        "XREAD does not name '+', and SORT writes cluster with a small letter",
        texts(
            (
                "ERR Unbalanced 'xread' list .* an ID, '\\+', or .*",
                "ERR Unbalanced ('xread'|XREAD) list .* an ID or .*",
            ),
            ("ERR (BY|GET) .* denied in Cluster mode .*", "ERR (BY|GET) option of SORT denied in cluster mode .*"),
        ),
    ),
    Difference("flushes", "the flushing client gets its invalidation after the reply", behind_the_reply),
    Difference("queued when memory is full", "nothing is queued in MULTI then", _not_queued_when_full),
    Difference(
        "shared integers",
        "small ones are shared by all keys",
        lambda case: case.name == "OBJECT|REFCOUNT" and (case.ours, case.theirs) == (1, 2147483647),
    ),
    Difference(
        "times of no field",
        "HEXPIRE of a field that is not there leaves a hash as it was",
        encoded(b"listpackex", b"listpack"),
    ),
    Difference(
        "COPY in a cluster",
        "has a text of its own for other databases",
        texts(("ERR DB index is out of range", "ERR Copying to another database.*")),
    ),
    Difference(
        "SUNSUBSCRIBE",
        "a client is not redirected for a migrating slot, nor refused while the cluster is down",
        lambda case: case.name == "SUNSUBSCRIBE" and case.our_refusal[:5] in ("ASK 3", "MOVED", "CLUST"),
    ),
    Difference(
        "databases of a cluster",
        "the option says what was configured, though a cluster has one",
        lambda case: case.words[-1:] == (b"databases",) and case.name == "CONFIG|GET",
    ),
)
