"""Converts changes and values to requests for the target, and checks the replies."""

from typing import Final

from shardkv.keyspace.slots import key_slot
from shardkv.values.streams.producers import content_id

from .changes import Change, Name, Step
from .reading import Value
from .servers import Answer, RequestBatch, is_sound

#: Commands that can extend a TTL. The key may have expired on the target before they arrive.
_PROLONG: Final = frozenset((b"EXPIRE", b"PEXPIRE", b"EXPIREAT", b"PEXPIREAT", b"PERSIST"))
#: The same for hash fields and set members; the reply shows whether one was missing.
_PROLONG_FIELDS: Final = frozenset(prefix + name for prefix in (b"H", b"S") for name in _PROLONG)
_NO_FIELD: Final = -2
#: The options before XADD's ID, each with its number of words.
_XADD_OPTIONS: Final = {
    **dict.fromkeys((b"NOMKSTREAM", b"KEEPREF", b"DELREF", b"ACKED"), 1),
    **dict.fromkeys((b"MAXLEN", b"MINID", b"LIMIT", b"IDMPAUTO"), 2),
    b"IDMP": 3,
}


def batch_of(change: Change) -> RequestBatch:
    """A change as requests for the target. A TTL extension is preceded by a query of the current TTL."""
    steps: list[Step] = []
    for database, words in change.steps:
        if words[0].upper() in _PROLONG:
            steps.append((database, [b"PTTL", words[1]]))
        steps += [(database, request) for request in _for_clients(words)]
    slot = key_slot(change.names[0][1]) if change.names else 0
    return RequestBatch(slot, steps, together=len(change.steps) > 1, names=change.names)


def _for_clients(words: list[bytes]) -> list[list[bytes]]:
    """A request of the replication stream in a form that a client may send: XADD IDMP cannot name the entry's ID."""
    if words[0].upper() != b"XADD":
        return [words]
    at, option = 2, slice(0)
    while at + 1 < len(words) and (size := _XADD_OPTIONS.get(token := words[at].upper())):
        if token.startswith(b"IDMP"):
            option = slice(at, at + size)
        elif words[at + 1] in (b"=", b"~"):
            at += 1
        at += size
    if not option.stop or at >= len(words):
        return [words]
    if words[at] == b"*":  # a duplicate: it added nothing, and must not at the target
        return [[b"XLEN", words[1]]]
    _, producer, *iid = words[option]
    record = [b"XIDMPRECORD", words[1], producer, iid[0] if iid else content_id(words[at + 1 :]), words[at]]
    return [words[: option.start] + words[option.stop :], record]


def agrees(batch: RequestBatch, answer: Answer) -> bool:
    """Whether the target executed the requests and had their keys."""
    if not is_sound(answer):
        return False
    for (_, words), reply in zip(batch.steps, answer, strict=True):
        if words[0] == b"PTTL" and isinstance(reply, int) and reply < 0:
            return False
        if words[0].upper() == b"SET" and reply is None:  # XX, and the key has expired there already
            return False
        if words[0].upper() in _PROLONG_FIELDS and isinstance(reply, list) and _NO_FIELD in reply:
            return False
    return True


def writing(name: Name, value: Value | None) -> Step:
    """The request that sets a key to this value, or deletes it."""
    database, key = name
    if value is None:
        return database, [b"UNLINK", key]
    return database, [b"RESTORE", key, b"%d" % max(value.expires_at, 0), value.payload, b"REPLACE", b"ABSTTL"]
