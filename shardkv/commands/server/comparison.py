"""REPLCOMPARE, the internal command behind ``shardkv-admin check``. ``shardkv.replication.comparison`` has the idea.

``REPLCOMPARE name topic start end`` asks a primary a question, and returns its answer.

``REPLCOMPARE name`` returns the answers that a replica has given since this connection last asked. A replica answers
only the questions of a comparison that a connected client has named in this way.
"""

from collections.abc import Callable, Iterator
from typing import Any, Final
from zlib import crc32

from ...declaration.flags import Flags
from ...declaration.reach import Reach
from ...declaration.spec import make_command
from ...errors import ReplyError, SyntaxFault
from ...keyspace.content_digests import MASK, digest_of, is_too_large, key_digest, size_digest
from ...keyspace.slots import SLOT_BITS, SLOT_COUNT
from ...keyspace.table import KeyTable
from ...replication.comparison import END, HASH_BITS, STEP_SECONDS, Answer, Question, Topic
from ...resp.numbers import parse_int
from ...state.context import Context
from ...state.faults import FAULTS, log_fault
from ...state.sharding.definitions import entries_of

_NAME_MAX: Final = 64
#: The answers that a replica keeps for a client that does not fetch them.
_ANSWERS_MAX: Final = 1024
#: The keys that a replica visits beyond those that its primary has visited for the same question.
_SURPLUS_KEYS: Final = 1000
#: One key is digested in one piece. With this limit that takes a small part of ``cluster-node-timeout``.
_ELEMENTS_PER_MS_OF_TIMEOUT: Final = 1000
_REVERSED_BYTES: Final = bytes(int(f"{byte:08b}"[::-1], 2) for byte in range(256))


def _compare(ctx: Context, words: list[bytes]) -> Any:
    """An internal command with which a client compares a primary's data with those of its replicas."""
    name, replication = words[1], ctx.replication
    if len(name) > _NAME_MAX or len(words) not in (2, 5):
        raise SyntaxFault
    if len(words) == 2:
        known, answers = replication.comparisons.get(ctx.session, (name, []))
        replication.comparisons[ctx.session] = name, []
        return answers if known == name else []
    if replication.is_replica or (ctx.sharding.cluster is not None and ctx.sharding.cluster.checks_replicas):
        raise ReplyError("ERR This node does not serve as a primary")
    question = _parse_question(ctx, words)
    until = ctx.time.stopwatch() + STEP_SECONDS
    answer = _answer(ctx, question, lambda: ctx.time.stopwatch() >= until)
    passed_on = question._replace(end=min(question.end, answer.end), keys_max=answer.keys + _SURPLUS_KEYS)
    replication.propagation.add_message(ctx.db, passed_on.replicated())
    return answer.packed()


def _parse_question(ctx: Context, words: list[bytes]) -> Question:
    try:
        topic = Topic(words[2].upper())
    except ValueError:
        raise SyntaxFault from None
    start, end = parse_int(words[3]), parse_int(words[4])
    if not 0 <= start <= end:
        raise ReplyError("ERR The range of positions is invalid")
    elements_max = min(END, ctx.config.cluster_node_timeout * _ELEMENTS_PER_MS_OF_TIMEOUT)
    return Question(words[1], topic, ctx.replication.history.offset, start, end, ctx.now, elements_max, END)


def answer_as_replica(ctx: Context, packed: bytes) -> None:
    """The primary's stream has a question. Raises Malformed."""
    question = Question.unpack(packed)
    for name, answers in ctx.replication.comparisons.values():
        if name == question.name and len(answers) < _ANSWERS_MAX:
            answers.append(_answer(ctx, question, lambda: False).packed())


def _answer(ctx: Context, question: Question, is_time_up: Callable[[], bool]) -> Answer:
    if question.topic is Topic.COUNTS:
        return Answer(question.offset, {each.index: each.size for each in ctx.keys.databases.opened if each.size})
    if question.topic is Topic.DEFINITIONS:
        entries = entries_of(ctx.keys.services.requests(), ctx.scripts.library_codes()).items()
        return Answer(
            question.offset, {f"{kind} ".encode() + name: digest_of(entry.requests) for (kind, name), entry in entries}
        )
    return _digest_keys(ctx, question, is_time_up)


def _digest_keys(ctx: Context, question: Question, is_time_up: Callable[[], bool]) -> Answer:
    """Visit the keys of the range in order, until the time is up or there are too many."""
    values: dict[int | bytes, int] = {}
    too_large: list[bytes] = []
    now, by_key = question.now, question.topic is Topic.KEYS
    has_blessings = any(database.blessed for database in ctx.keys.databases.opened)
    count, previous, end = 0, -1, question.end
    for position, table, key in _keys_between(ctx, question.start, question.end):
        if count and position != previous and (count >= question.keys_max or is_time_up()):
            end = position
            break
        count, previous = count + 1, position
        expiry = table.expiry(key)
        if expiry is not None and expiry < now:
            continue
        value = table.view(key)
        try:
            if is_too_large(value, question.elements_max):
                too_large.append(key)
                digest: int | None = size_digest(key, value, expiry)
            else:
                digest = key_digest(key, value, expiry, now)
        except FAULTS as error:  # of a module
            log_fault(ctx.world.log, f"The digest of a value of the type {type(value).__name__}", error)
            digest = digest_of(key)
        if digest is not None:
            digest += key in ctx.database(position >> HASH_BITS + SLOT_BITS).blessed if has_blessings else 0
            subject = key if by_key else position >> HASH_BITS
            values[subject] = values.get(subject, 0) + digest & MASK
    return Answer(question.offset, values, end, count, tuple(too_large))


def _keys_between(ctx: Context, start: int, end: int) -> Iterator[tuple[int, KeyTable, bytes]]:
    """The keys of a range, in order, each with its position and its table."""
    for database in sorted(ctx.keys.databases.opened, key=lambda database: database.index):
        slot = max(0, (start >> HASH_BITS) - (database.index << SLOT_BITS))
        while slot < SLOT_COUNT and (slot := database.occupied.find(1, slot)) >= 0:
            base = (database.index << SLOT_BITS | slot) << HASH_BITS
            table = database.values[slot]
            for place, key in _keys_from(table, max(0, start - base)):
                if base + place >= end:
                    return
                yield base + place, table, key
            slot += 1


def _keys_from(table: KeyTable, first: int) -> Iterator[tuple[int, bytes]]:
    """A slot's keys in the order of their bit-reversed CRC-32. SCAN visits the buckets of a large slot in that order,
    however many there are."""
    cursor = _reversed(first)
    while True:
        keys: list[bytes] = []
        cursor = table.scan(cursor, keys)
        placed = sorted(zip(map(_reversed, map(crc32, keys)), keys, strict=True))
        yield from (pair for pair in placed if pair[0] >= first) if first else placed
        if not cursor:
            return


def _reversed(number: int) -> int:
    return int.from_bytes(number.to_bytes(4, "little").translate(_REVERSED_BYTES))


COMPARE: Final = make_command(
    "REPLCOMPARE",
    _compare,
    flags=Flags.ADMIN | Flags.NOSCRIPT | Flags.NO_MULTI | Flags.STALE | Flags.MAY_REPLICATE,
    acl=("admin", "dangerous"),
    reach=Reach.NODE,
    group="server",
    since="8.10.0",
    arity=-2,
    raw=True,
)
COMPARE.internal = True
COMPARE.stands_for = lambda words: ("sync",)
