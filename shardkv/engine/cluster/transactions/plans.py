"""How one command becomes steps.

A command whose keys share a shard is one step. Any other command runs on one shard with copies of its foreign keys,
which needs no code per command. A command has a plan of its own only if copying would make it much more expensive.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from functools import cache
from itertools import takewhile
from operator import itemgetter
from typing import TYPE_CHECKING, Final, NamedTuple

from ....cluster.proxy.division import divide, first_error, join_array, join_counts, join_oks
from ....cluster.proxy.waiting import last_id, stream_options
from ....commands.keys.sort import pattern_keys
from ....declaration.flags import Flags, KeyUse
from ....declaration.reach import Reach
from ....errors import ReplyError, WrongType
from ....keyspace.database import Database
from ....resp.encoder import NULL2, NULL3, NULL_ARRAY2, encode, encode_error
from ....resp.reply_cutter import elements, text_of
from ....state.session import Session
from ....state.sharding.ledger import unpack
from ....state.sharding.ways import is_for_all_shards, uses_patterns
from ..blessed_scan import join_pages
from .coordinator import Transaction
from .host import Waits
from .messages import BYTES_MAX, EXPORT, GATHER, INSTALL, MERGE, Step, Words
from .steps import TOO_LARGE, Copy

if TYPE_CHECKING:
    from ....declaration.spec import Command

type StepPlan = Waits[bytes]

NULLS: Final = (NULL2, NULL3, NULL_ARRAY2)
_ERROR: Final = ord("-")
_WRONG_TYPE: Final = encode_error(WrongType().text)
_STREAM_ID: Final = re.compile(rb">|\d{1,18}(-\d{1,18})?")
#: The options of XREAD and XREADGROUP that apply to each stream by itself.
_FOR_EACH_STREAM: Final = frozenset({b"GROUP", b"COUNT", b"BLOCK", b"NOACK", b"STREAMS"})
#: The bounds of ``claim_interval``, which is otherwise a tenth of the idle time that CLAIM asks for.
_CLAIM_MS_MIN: Final = 20
_CLAIM_MS_MAX: Final = 10_000
#: In a transaction, the bits of a SCAN cursor from this one upwards hold the number of the shard.
_SHARD_SHIFT: Final = 46


class Call(NamedTuple):
    """A command with its database, and the protocol of its reply."""

    command: Command
    db: int
    resp3: bool
    words: Words

    @property
    def keys(self) -> Words:
        return [self.words[at] for at in self.command.key_positions(self.words)]

    @property
    def writes(self) -> bool:
        """Whether the command has effects, and so must not run twice."""
        return has_effects(self.command)

    def make_step(self, words: Words | None = None) -> Step:
        return self.command.name, self.db, self.resp3, words or self.words, None

    def make_other_step(self, name: str, *arguments: bytes) -> Step:
        """Make a step for another command in the same database, with a reply in RESP2."""
        return name, self.db, False, [name.upper().encode(), *arguments], None


class RoundTrip(NamedTuple):
    """Steps that do not depend on each other, and the function that merges their replies."""

    steps: Sequence[tuple[int, Step]]
    join: Callable[[Sequence[bytes]], bytes]


@cache
def has_effects(command: Command) -> bool:
    """Whether a command may change keys or publish."""
    return command.is_write or (not command.flags & Flags.READONLY and Flags.MAY_REPLICATE in command.flags)


@cache
def needs_one_round_trip(command: Command) -> bool:
    """Whether a command needs only one round trip, whatever its arguments are."""
    return command.reach is Reach.EACH_KEY or _has_one_key(command)


@cache
def _has_one_key(command: Command) -> bool:
    return command.simple_range and command.first == command.last == 1


def round_trip_of(transaction: Transaction, call: Call) -> RoundTrip | None:
    """The steps of a command if it needs only one round trip, and otherwise None. The command's keys must be locked."""
    places = transaction.places
    if _has_one_key(call.command):
        return RoundTrip([(places[call.words[1]], call.make_step())], _first_reply)
    keys = call.keys
    if not keys:
        return (
            None if is_for_all_shards(call.command) else RoundTrip([(transaction.home, call.make_step())], _first_reply)
        )
    if uses_patterns(call.command, call.words):
        return None
    anchor = places[keys[0]]
    if all(places[key] == anchor for key in keys):
        return RoundTrip([(anchor, call.make_step())], _first_reply)
    if call.command.reach is not Reach.EACH_KEY:
        return None
    division = divide(call.command, call.words, places.__getitem__)
    if not division.parts:  # No shard makes the error about its arguments.
        transaction.host.ctx.statistics.stats.count_error("ERR")
    return RoundTrip([(anchor, call.make_step(words)) for anchor, words in division.parts], division.join)


_first_reply: Final = itemgetter(0)


def run_command(transaction: Transaction, call: Call) -> StepPlan:
    """Run any command but a script, and return its reply."""
    name, reach = call.command.name, call.command.reach
    if reach is Reach.FIRST_KEY:
        return _pop_first(transaction, call)
    if reach is Reach.MOVE and call.words[1] in transaction.reserved:
        return _reply_at_once(_run_without_keys(transaction, call))
    trip = round_trip_of(transaction, call)
    if trip is not None:
        return _run_round_trip(transaction, call, trip)
    return _PLANS.get(name, _gather if call.command.asks_shards else _run_one_on_copies)(transaction, call)


def _reply_at_once(reply: bytes) -> StepPlan:
    yield from ()
    return reply


def _run_round_trip(transaction: Transaction, call: Call, trip: RoundTrip) -> StepPlan:
    return trip.join((yield from transaction.run(trip.steps, writes=call.writes)))


def _run_without_keys(transaction: Transaction, call: Call) -> bytes:
    """Run a command on an empty database. The reply is null, or the command's syntax error."""
    ctx = transaction.host.ctx
    ctx.db = Database(call.db, ctx.sharding.served, sparse=True)
    ctx.session = Session(id=0, db=ctx.db, created=0, resp3=call.resp3)
    ctx.command, ctx.words, ctx.inside = call.command, call.words, 1
    try:
        return encode(call.command.run(ctx, call.words), call.resp3)
    except ReplyError as error:
        return ctx.statistics.stats.count_if_error(encode_error(error.text))


# ---- with copies of foreign keys


def _run_one_on_copies(transaction: Transaction, call: Call, unnamed_keys: Sequence[bytes] = ()) -> StepPlan:
    return (yield from run_on_copies(transaction, [call], unnamed_keys))[0]


def find_calls_sharing_copies(call: Call, following: Iterable[Call]) -> list[Call]:
    """Return the calls that can share one set of copies: ``call``, and the following ones that repeat it or use only
    the key that it writes. The list is empty if ``call`` does not run on copies."""
    name, keys = call.command.name, call.keys
    if not keys or name in _PLANS or call.command.reach in (Reach.FIRST_KEY, Reach.MOVE):
        return []
    written = [_written_key(call)]

    def can_share(other: Call) -> bool:
        if other.db != call.db:
            return False
        if other.command is call.command:
            return other.words == call.words
        is_simple = not (other.command.module or other.command.runs_script or uses_patterns(other.command, other.words))
        return is_simple and call.writes and other.keys == written

    return [call, *takewhile(can_share, following)]


def run_on_copies(
    transaction: Transaction, calls: Sequence[Call], unnamed_keys: Sequence[bytes] = ()
) -> Waits[list[bytes]]:
    """Run commands on the shard of the key that the first one writes. That command also reads ``unnamed_keys``, as SORT
    does with its patterns. Returns the replies, or a single error if the keys cannot be copied."""
    call, writes = calls[0], any(each.writes for each in calls)
    places, keys = transaction.places, call.keys
    target = places[_written_key(call)]
    foreign: dict[int, Words] = {}
    for key in dict.fromkeys((*keys, *unnamed_keys)):
        if places[key] != target:
            foreign.setdefault(places[key], []).append(key)
    exports = [(anchor, (EXPORT, call.db, False, names, None)) for anchor, names in foreign.items()]
    exported = yield from transaction.run(exports, writes=False)
    if error := first_error(exported):
        return [error]
    if sum(map(len, exported)) > BYTES_MAX:
        return [encode_error(TOO_LARGE)]
    copies = [copy for packed in exported for copy in unpack(packed)]
    merge: Step = (MERGE, call.db, call.resp3, call.keys, ([(each.command.name, each.words) for each in calls], copies))
    (merged,) = yield from transaction.run([(target, merge)], writes=writes)
    if merged[0] == _ERROR:
        return [merged] * len(calls)
    replies: list[bytes]
    replies, changed = unpack(merged)
    returning: dict[int, list[Copy]] = {}
    for copy in changed if writes else ():
        returning.setdefault(places[copy[1]], []).append(copy)
    installs: list[tuple[int, Step]] = [(at, (INSTALL, call.db, False, [], each)) for at, each in returning.items()]
    error = first_error((yield from transaction.run(installs, writes=bool(installs))))
    return [error] * len(calls) if error else replies


def _written_key(call: Call) -> bytes:
    """The key that a command overwrites, else one that it changes, else its first."""
    if call.command.name == "sort":
        return call.keys[-1]
    uses = call.command.keys_with_use(call.words)
    for wanted in (KeyUse.OW, KeyUse.INSERT, KeyUse.RW):
        for position, use in uses:
            if use & wanted:
                return call.words[position]
    return call.keys[0]


def _sort(transaction: Transaction, call: Call) -> StepPlan:
    if not uses_patterns(call.command, call.words):
        return (yield from _run_one_on_copies(transaction, call))
    key = call.words[1]
    listing = [(transaction.places[key], call.make_other_step("sort_ro", key, b"ALPHA"))]
    (found,) = yield from transaction.run(listing, writes=False)
    members = [] if found[0] == _ERROR else [text_of(member) or b"" for member in elements(found)]
    unnamed_keys = pattern_keys(call.words, members)
    yield from transaction.demand(unnamed_keys)
    return (yield from _run_one_on_copies(transaction, call, unnamed_keys))


# ---- lists, sets and sorted sets


def _pop_first(transaction: Transaction, call: Call) -> StepPlan:
    """Run BLPOP, LMPOP or the like on one key after another, until one has an element."""
    words = call.words
    positions = call.command.key_positions(words)
    for key in dict.fromkeys(call.keys):
        if key not in transaction.absent and key not in transaction.reserved:
            # A command that has a count of keys gets the count 1.
            before = [*words[: positions[0] - 1], b"1"] if positions[0] > 1 else words[:1]
            step = call.make_step([*before, key, *words[positions[-1] + 1 :]])
            (reply,) = yield from transaction.run([(transaction.places[key], step)], writes=True)
            if reply not in NULLS:
                return reply
    return _run_without_keys(transaction, call)


def _move_element(transaction: Transaction, call: Call) -> StepPlan:
    """Run LMOVE or one of its variants as a push on one shard and a pop on another."""
    empty_reply = _run_without_keys(transaction, call)
    source, target = call.words[1:3]
    if empty_reply[0] == _ERROR or source in transaction.absent:
        return empty_reply
    ends = [word.upper() for word in call.words[3:5]] if "lmove" in call.command.name else [b"RIGHT", b"LEFT"]
    left, to_left = (end == b"LEFT" for end in ends)
    source_anchor, target_anchor = transaction.places[source], transaction.places[target]
    probes = [
        (source_anchor, call.make_other_step("lindex", source, b"0" if left else b"-1")),
        (target_anchor, call.make_other_step("type", target)),
    ]
    found, kind = yield from transaction.run(probes, writes=False)
    if found[0] == _ERROR or (element := text_of(found)) is None:
        return found if found[0] == _ERROR else empty_reply
    if kind not in (b"+list\r\n", b"+none\r\n"):
        return _WRONG_TYPE
    push = call.make_other_step("lpush" if to_left else "rpush", target, element)
    pop = call.make_other_step("lpop" if left else "rpop", source)
    return (
        first_error((yield from transaction.run([(target_anchor, push), (source_anchor, pop)], writes=True))) or found
    )


def _move_member(transaction: Transaction, call: Call) -> StepPlan:
    """Run SMOVE as an SREM on one shard and an SADD or SADDEX on another."""
    _, source, target, member = call.words
    named = b"MEMBERS", b"1", member
    source_anchor, target_anchor = transaction.places[source], transaction.places[target]
    probes = [
        (source_anchor, call.make_other_step("type", source)),
        (source_anchor, call.make_other_step("sismember", source, member)),
        (source_anchor, call.make_other_step("spexpiretime", source, *named)),
        (target_anchor, call.make_other_step("type", target)),
        (target_anchor, call.make_other_step("spexpiretime", target, *named)),
    ]
    source_type, found, source_time, kind, target_time = yield from transaction.run(probes, writes=False)
    if source_type != b"+none\r\n" and not {source_type, kind} <= {b"+set\r\n", b"+none\r\n"}:
        return _WRONG_TYPE
    if found != b":1\r\n":
        return found
    moves = [(source_anchor, call.make_other_step("srem", source, member))]
    if (expiry := _expiry_option(source_time)) or _expiry_option(target_time):
        # During an upgrade the target may refuse this, and then the member must stay in the source.
        add = call.make_other_step("saddex", target, *expiry, *named)
        if error := first_error((yield from transaction.run([(target_anchor, add)], writes=True))):
            return error
    else:
        moves.append((target_anchor, call.make_other_step("sadd", target, member)))
    return first_error((yield from transaction.run(moves, writes=True))) or found


def _expiry_option(reply: bytes) -> Words:
    """PXAT with the time in a reply of SPEXPIRETIME, if it has one."""
    at = reply.removeprefix(b"*1\r\n:").rstrip()
    return [b"PXAT", at] if at.isdigit() else []


# ---- streams


def _read_streams(transaction: Transaction, call: Call) -> StepPlan:
    """Run XREAD or XREADGROUP stream by stream, or on copies if one stream could fail or limit the others."""
    words, keys, places = call.words, call.keys, transaction.places
    start = len(words) - 2 * len(keys)
    ids, options = words[start + len(keys) :], stream_options(words)
    is_separable = options.get(b"STREAMS") == start and options.keys() <= _FOR_EACH_STREAM
    if is_separable and call.writes:
        group = words[options.get(b"GROUP", 0)]
        probes = [(places[key], call.make_other_step("xpending", key, group, b"-", b"+", b"0")) for key in keys]
        failed = first_error((yield from transaction.run(probes, writes=False)))
        is_separable = not failed and all(map(_STREAM_ID.fullmatch, ids))
    if not is_separable:
        return (yield from _run_one_on_copies(transaction, call))
    reads = [(places[key], call.make_step([*words[:start], key, id])) for key, id in zip(keys, ids, strict=True)]
    replies = yield from transaction.run(reads, writes=call.writes)
    found = [reply[reply.index(b"\n") + 1 :] for reply in replies if reply not in NULLS]
    head = b"%%%d\r\n" if call.resp3 else b"*%d\r\n"
    return first_error(replies) or (head % len(found) + b"".join(found) if found else replies[0])


def claim_interval(words: Words) -> int:
    """How often a blocking XREADGROUP looks for entries that have become idle, in milliseconds; 0 without CLAIM."""
    at = stream_options(words).get(b"CLAIM", len(words))
    idle = words[at][:18] if at < len(words) else b""
    return min(max(int(idle) // 10, _CLAIM_MS_MIN), _CLAIM_MS_MAX) if idle.isdigit() else 0


def pin_last_ids(transaction: Transaction, call: Call) -> Waits[Words]:
    """Return the words for the later attempts of a blocking XREAD, with each ``$`` replaced by the stream's last ID."""
    words, keys = call.words.copy(), call.keys
    first = len(words) - len(keys)
    latest = [at for at in range(len(keys)) if words[first + at] in (b"$", b"+")]
    probes = [
        (transaction.places[keys[at]], call.make_other_step("xrevrange", keys[at], b"+", b"-", b"COUNT", b"1"))
        for at in latest
    ]
    for at, reply in zip(latest, (yield from transaction.run(probes, writes=False)), strict=True):
        words[first + at] = last_id(reply)
    return words


# ---- the whole keyspace


def _run_on_all_shards(transaction: Transaction, call: Call, step: Step | None = None) -> Waits[list[bytes]]:
    yield from transaction.demand((), whole=True)
    steps = [(anchor, step or call.make_step()) for anchor in transaction.shards]
    return (yield from transaction.run(steps, writes=call.writes))


def _change_all(transaction: Transaction, call: Call) -> StepPlan:
    return join_oks((yield from _run_on_all_shards(transaction, call)))


def _count_all(transaction: Transaction, call: Call) -> StepPlan:
    return join_counts((yield from _run_on_all_shards(transaction, call)))


def _list_all(transaction: Transaction, call: Call) -> StepPlan:
    replies = yield from _run_on_all_shards(transaction, call)
    if error := first_error(replies):
        return error
    found = zip(transaction.shards, map(elements, replies), strict=True)
    return join_array([key for anchor, keys in found for key in _remember_listed(transaction, call, anchor, keys)])


def _remember_listed(transaction: Transaction, call: Call, anchor: int, keys: list[bytes]) -> list[bytes]:
    """Remember and return the encoded keys that a script has found on a locked shard. They need no locks of their
    own."""
    for key in keys if transaction.script_since is not None else ():
        name = text_of(key) or b""
        transaction.places.setdefault(name, anchor)
        transaction.listed.add((call.db, name))
    return keys


def delete_listed(transaction: Transaction, call: Call) -> StepPlan | None:
    """Return a plan that does not wait for the shards, if the call deletes keys that KEYS or SCAN has just found.
    Otherwise return None."""
    if not transaction.listed:
        return None
    named = {(call.db, key) for key in call.keys}
    is_known = call.command.name in ("del", "unlink") and named <= transaction.listed
    transaction.listed -= named  # Even a read removes a hash whose fields have all expired.
    return _delete(transaction, call, len(named)) if is_known else None


def _delete(transaction: Transaction, call: Call, count: int) -> StepPlan:
    trip = round_trip_of(transaction, call)
    assert trip is not None
    yield from transaction.defer(trip.steps)
    return b":%d\r\n" % count


def _gather(transaction: Transaction, call: Call) -> StepPlan:
    """Run a module's command that asks all shards. The command runs at home, and starts again after each of its
    requests."""
    answers: list[bytes] = []
    while True:
        attempt: Step = (GATHER, call.db, call.resp3, call.words, (call.command.name, answers))
        (result,) = yield from transaction.run([(transaction.home, attempt)], writes=call.writes)
        if result[0] == _ERROR:
            return result
        reply, name, words = unpack(result)
        if not name:
            return bytes(reply)
        answers.append(
            join_array((yield from _run_on_all_shards(transaction, call, (name, call.db, call.resp3, words, None))))
        )


def _pick_random_key(transaction: Transaction, call: Call) -> StepPlan:
    sizes = [
        int(reply[1:]) for reply in (yield from _run_on_all_shards(transaction, call, call.make_other_step("dbsize")))
    ]
    keys = yield from _run_on_all_shards(transaction, call)
    found = [(key, size) for key, size in zip(keys, sizes, strict=True) if key not in NULLS]
    draw = int.from_bytes(transaction.id) * 2654435761 % 2**32 * sum(size for _, size in found) >> 32
    for key, size in found:
        if (draw := draw - size) < 0:
            return key
    return keys[0]


def _scan(transaction: Transaction, call: Call) -> StepPlan:
    yield from transaction.demand((), whole=True)
    words, shards = call.words, transaction.shards
    shard, cursor = 0, words[1]
    if cursor.isdigit() and len(cursor) <= 20:
        shard, cursor = min(int(cursor) >> _SHARD_SHIFT, len(shards) - 1), b"%d" % (int(cursor) % (1 << _SHARD_SHIFT))
    found: list[bytes] = []
    for number in range(shard, len(shards)):
        step = call.make_step([words[0], cursor, *words[2:]])
        (reply,) = yield from transaction.run([(shards[number], step)], writes=False)
        if reply[0] == _ERROR:
            return reply
        following, keys = elements(reply)
        found += _remember_listed(transaction, call, shards[number], elements(keys))
        if (cursor := text_of(following) or b"0") != b"0":
            cursor = b"%d" % (number << _SHARD_SHIFT | int(cursor))
            break
    return join_array([encode(cursor, False), join_array(found)])


def _scan_blessed(transaction: Transaction, call: Call) -> StepPlan:
    return join_pages((yield from _run_on_all_shards(transaction, call)))


_PLANS: Final[dict[str, Callable[[Transaction, Call], StepPlan]]] = {
    **dict.fromkeys(("lmove", "blmove", "rpoplpush", "brpoplpush"), _move_element),
    **dict.fromkeys(("xread", "xreadgroup"), _read_streams),
    **dict.fromkeys(("sort", "sort_ro"), _sort),
    **dict.fromkeys(("flushall", "flushdb", "swapdb"), _change_all),
    "smove": _move_member,
    "dbsize": _count_all,
    "keys": _list_all,
    "randomkey": _pick_random_key,
    "scan": _scan,
    "bless|scan": _scan_blessed,
}
