"""Where each redis-server version differs from shardkv, which follows 8.12. Each case has a name and a reason.

A change is listed under the first version in which it was observed. ``CHANGES`` apply to that version and later ones,
``BEFORE`` to older ones.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from tests.support.engine_client import decode_all
from tests.support.oracle import Redis, Valkey, Version
from tests.support.processes import Server

from .machine.before_8_8 import BEFORE_8_8
from .machine.cases import Case, Difference, texts
from .machine.clients import name_of
from .machine.differences import GETKEYS_OF_A_WORD, NOT_IN_SCRIPTS
from .machine.newer import NEWER
from .machine.older import OLDER
from .machine.pools import MOMENT
from .machine.replies import leaves
from .machine.since_8_8 import SINCE_8_8
from .machine.valkey import FIELD_TIMES


def _line_break(case: Case) -> bool:
    return case.both_refuse and case.our_refusal == " ".join(case.refusal.split("\n"))


def _revived(case: Case) -> bool:
    """The HEXPIRE family found a field that has already expired here."""
    found = leaves(case.ours, case.theirs)
    return "EXPIRE" in case.name and case.name[0] == "H" and bool(found) and all(ours == -2 for ours, _ in found or ())


def _minds_references(name: str, words: Sequence[bytes]) -> bool:
    options = {word.upper() for word in words}
    return name in ("XADD", "XTRIM") and b"~" in options and not options.isdisjoint((b"DELREF", b"ACKED"))


#: Types of payloads: ours, which 7.0 reads, and later ones of small sets and of streams.
_TYPES: Final = ((2, 20), (19, 21))


def _dumped(case: Case) -> bool:
    """The same payload under another version and, by that, another checksum; or a newer type."""
    if case.name != "DUMP" or not isinstance(case.ours, bytes) or not isinstance(case.theirs, bytes):
        return False
    return case.ours[:-10] == case.theirs[:-10] or (case.ours[0], case.theirs[0]) in _TYPES


#: Requests to which 7.0 replies differently from the version that we follow.
SINCE_7_0: Final[Mapping[bytes, str]] = {
    b"CLUSTER MEET 127.0.0.1 x": "7.0 says 'TCP base port'",
    b"CLUSTER MEET 127.0.0.1 99999999999999999999": "7.0 says 'TCP base port'",
    b"CLUSTER MEET 127.0.0.1 7000 x": "7.0 says 'TCP bus port'",
    b"SORT l{b} BY w*": "7.0 says only that BY is denied",
    b"SORT l{b} GET x*": "7.0 says only that GET is denied",
    b"SORT l{b} GET x{c}*": "7.0 says only that GET is denied",
    b"SORT l{b} GET #": "since 7.4 allowed: it names no key",
    b"SORT l{b} BY w{b}*": "since 7.4 allowed where the pattern's hash tag names the key's slot",
    b"SORT l{b} BY nosort GET x{b}* GET #": "since 7.4 allowed where the pattern's hash tag names the key's slot",
    b"XREAD COUNT 1 STREAMS x{b}": "7.4 names the command as the client knows it: 'xread'",
}


#: Differences from every version.
MODULES: Final = (
    Difference(
        "built-in modules",
        "we list those that Redis 8 ships with; the binaries at hand have none, or only vector sets",
        lambda case: case.name in ("INFO", "MODULE|LIST", "EXEC") and "vectorset" in repr(case.ours),
    ),
    Difference(
        "refused modules",
        "we name the cause, where Redis refers to its log",
        texts((".*Error loading the extension.*|.*syntax error", ".*Error loading the extension.*")),
    ),
)

CHANGES: Final[Mapping[Version, tuple[Difference, ...]]] = {
    (8, 0): (
        *NEWER,
        Difference(
            "expired fields", "HEXPIRE revives an expired field that has not been accessed", _revived, parts=True
        ),
        Difference(
            "fields whose time has passed",
            "they are there until they are deleted in the background, which the machine keeps from happening",
            telling=lambda name, words: name in FIELD_TIMES and MOMENT in words,
            after=lambda case: True,
        ),
        Difference(
            "trims that mind references",
            "an approximate trim deletes nothing there, and whole nodes here",
            telling=_minds_references,
            after=lambda case: True,
        ),
        Difference("line breaks", "an error of a script keeps its line breaks", _line_break),
        Difference(
            "samples",
            "maxmemory-samples has a bound",
            texts((".*between 1 and 2147483647 inclusive", ".*between 1 and 64 inclusive")),
        ),
        Difference("DUMP", "the version of the format is later", _dumped),
    ),
    (8, 8): SINCE_8_8,
}
BEFORE: Final[Mapping[Version, tuple[Difference, ...]]] = {(8, 0): OLDER, (8, 8): BEFORE_8_8}


#: Named behaviours that tests check for, and the version that introduced each.
FACTS: Final[Mapping[str, Version]] = {
    "ACL LOG has ids and times": (7, 2),
    "users are said to sanitize payloads": (8, 0),
    "a second parenthesis does not start a selector anew": (8, 0),
    "digests have scores in few digits": (8, 0),
    "SLOWLOG has waits in vain": (8, 0),
    "a wait that ends with an error is counted as a call": (8, 0),
    "HINCRBYFLOAT is streamed as HSETEX": (8, 0),
    "maxmemory has 63 bits": (8, 0),
}

#: Fields and sections of INFO that are newer than 7.4, and that we do not have.
NEW_IN_INFO: Final = frozenset(
    (
        *("Keysizes", "Threads"),
        *("allocator_muzzy", "mem_overhead_db_hashtable_rehashing", "mem_replica_full_sync_buffer"),
        *("eventloop_cycles", "eventloop_duration_cmd_sum"),
        *("eventloop_duration_sum", "instantaneous_eventloop_cycles_per_sec", "instantaneous_eventloop_duration_usec"),
        *("io_threaded_total_prefetch_batches", "io_threaded_total_prefetch_entries", "module"),
        *("replica_full_sync_buffer_peak", "replica_full_sync_buffer_size"),
    )
)

#: Their module reports upper-case names and no arity.
VECTOR_SETS: Final = frozenset(
    (
        *("vadd", "vcard", "vdim", "vemb", "vgetattr", "vinfo", "vismember", "vlinks", "vrandmember", "vrange", "vrem"),
        *("vsetattr", "vsim"),
    )
)

#: Commands that COMMAND INFO and ACL CAT describe otherwise than we do, up to a version and from one on.
DESCRIBED_BEFORE: Final[Mapping[Version, frozenset[str]]] = {
    (8, 10): frozenset({"eval", "eval_ro", "evalsha", "evalsha_ro", "fcall", "fcall_ro"}),  # script_runner
    (8, 8): frozenset(
        (
            *("subscribe", "psubscribe", "ssubscribe"),  # denyoom
            *(f"cluster|{name}" for name in ("count-failure-reports", "keyslot", "links", "replicas", "slaves")),
        )
    ),
    (7, 2): frozenset({"zrank", "zrevrank"}),  # WITHSCORE
    (8, 0): frozenset(
        (
            # request and response policy tips
            *("acl|setuser", "acl|deluser", "acl|save", "client|setname", "client|setinfo", "config|rewrite"),
            *("config|resetstat", "latency|reset", "msetnx", "randomkey", "scan"),
            # called by scripts
            *("blpop", "brpop", "blmove", "brpoplpush", "bzpopmin", "bzpopmax", "wait"),
            *("command|getkeys", "command|getkeysandflags", "sinterstore"),
        )
    ),
}
DESCRIBED_SINCE: Final[Mapping[Version, frozenset[str]]] = {
    # allowed during loading, here as in Valkey
    (7, 0): frozenset(f"cluster|{told}" for told in ("info", "nodes", "slots", "shards", "myid")),
    (8, 0): frozenset({"cluster|myshardid"} | VECTOR_SETS),
    (8, 4): frozenset({"cluster|syncslots"}),  # between nodes, in a protocol of our own
}


def holds(fact: str, server: Server | type[Server]) -> bool:
    """Whether this redis-server has the named behaviour."""
    kind = server if isinstance(server, type) else type(server)
    return issubclass(kind, Redis) and kind.version() >= FACTS[fact]


def described_elsewise(server: Redis) -> frozenset[str]:
    """The commands that this server describes otherwise than we do."""
    older = (names for until, names in DESCRIBED_BEFORE.items() if server.version() < until)
    newer = (names for since, names in DESCRIBED_SINCE.items() if server.version() >= since)
    return frozenset({"move"}).union(*older, *newer)  # MOVE has Valkey's REPLACE here.


def changes(version: Version) -> tuple[Difference, ...]:
    """Where a redis-server of this version may differ."""
    since = (change for first, made in CHANGES.items() if first <= version for change in made)
    before = (change for first, made in BEFORE.items() if version < first for change in made)
    return (*since, *before)


def meant(server: Server, words: Sequence[bytes], ours: bytes, theirs: bytes) -> bool:
    """Whether two raw replies to a request differ only in intended ways."""
    if isinstance(server, Redis) and server.version() < (7, 4) and b" ".join(words) in SINCE_7_0:
        return True
    one, other = (replies[0] if len(replies) == 1 else replies for replies in map(decode_all, (ours, theirs)))
    case = Case(name_of(words), tuple(words), one, other)
    if not isinstance(server, Redis):
        return isinstance(server, Valkey) and any(change.fits(case) for change in BEFORE_8_8)
    earlier = (NOT_IN_SCRIPTS, GETKEYS_OF_A_WORD) if server.version() < (7, 2) else ()
    return any(change.fits(case) for change in (*earlier, *MODULES, *changes(server.version())))
