"""Plans: which nodes a request is sent to, and how their replies are merged.

A single-slot request is one remote request. Multi-key and keyspace-wide requests are split if that preserves their
meaning. The parts are not atomic together, as they would be on one server; plans with any further difference are not in
this module.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING, Final

from ...resp.reply_cutter import ReplyCutter, elements, text_of
from ..topology.nodes import FAILING, UNKNOWN_YET
from ..topology.view import ClusterView
from .division import Words, first_error, join_array, join_counts
from .remote_requests import Plan, RemoteRequest, enclose

if TYPE_CHECKING:
    from random import Random

#: Returns the current view of the cluster.
type Views = Callable[[], ClusterView]

_ERROR: Final = ord("-")
_NO_SCRIPT: Final = b"-NOSCRIPT"
_CACHED: Final = b"*1\r\n:1\r\n"
#: Up to this many bytes, sending a script costs less than asking whether the owner has it.
_SHORT_BODY: Final = 2048
_BY_BODY: Final = {b"EVALSHA": b"EVAL", b"EVALSHA_RO": b"EVAL_RO"}


def one_slot(words: Words, slot: int, *, repeatable: bool = False, private: bool = False) -> Plan:
    """Forward the request to the slot's owner."""
    (reply,) = yield (RemoteRequest((words,), slot, repeatable=repeatable, private=private),)
    return reply


def script(words: Words, slot: int) -> Plan:
    """Forward a script to the slot's owner. Unlike other commands, a script can return any error, so its errors are not
    taken for refusals."""
    (result,) = yield (enclose((words,), slot),)
    return result if result[0] == _ERROR else result[result.index(b"\n") + 1 :]


def by_body(words: Words, slot: int, body: bytes) -> Plan:
    """Forward EVALSHA of a script that is cached here. The owner may lack it, especially after a failover. NOSCRIPT
    alone does not prove that, since a script may return any error."""
    if len(body) > _SHORT_BODY:
        (result,) = yield (enclose(((b"SCRIPT", b"EXISTS", words[1]), words), slot),)
        if result[0] != _ERROR:
            cached, reply = elements(result)
            if cached == _CACHED or not reply.startswith(_NO_SCRIPT):
                return reply
        elif not result.startswith(b"-NOPERM"):  # that may be for SCRIPT EXISTS
            return result
    return (yield from script((_BY_BODY[words[0].upper()], body, *words[2:]), slot))


# ---- all shards


def shard_slots(view: ClusterView) -> list[int]:
    """One slot per shard. Its owner at the time of the request represents the shard. All nodes list them in the
    same order, so that merged results do not depend on which node was asked."""
    return sorted((node.slots & -node.slots).bit_length() - 1 for node in view.nodes.values() if node.slots)


def to_spares(requests: Sequence[Words], view: ClusterView) -> list[RemoteRequest]:
    """Also send a change to the primaries without slots, which may be importing their first slots. Their replies are
    ignored."""
    spares = (node for node in view.nodes.values() if node.is_primary and not (node.slots or node.flags & UNKNOWN_YET))
    return [RemoteRequest(requests, node=node.id, repeatable=True, owed=True) for node in spares]


def everywhere(words: Words, views: Views, *, repeatable: bool, spares: bool = False) -> Plan:
    """Send to every shard; return their common reply or an error."""
    owners = [RemoteRequest((words,), slot, repeatable=repeatable) for slot in shard_slots(views())]
    replies = (yield owners + (to_spares((words,), views()) if spares else []))[: len(owners)]
    return first_error(replies) or replies[0]


def to_all_nodes(words: Words, views: Views) -> Plan:
    """Like ``everywhere``, but also send the request to replicas, which need scripts and options too. Their replies are
    ignored."""
    view = views()
    owners = [RemoteRequest((words,), slot, repeatable=True) for slot in shard_slots(view)]
    others = (node for node in view.nodes.values() if not (node.slots or node.flags & (UNKNOWN_YET | FAILING)))
    replies = yield owners + [RemoteRequest((words,), node=node.id, repeatable=True) for node in others]
    return first_error(replies[: len(owners)]) or replies[0]


def count_all(words: Words, views: Views) -> Plan:
    """The sum over the shards (DBSIZE)."""
    replies = yield [RemoteRequest((words,), slot, repeatable=True) for slot in shard_slots(views())]
    return join_counts(replies)


def keys(words: Words, views: Views) -> Plan:
    """The keys of all shards (KEYS). One that moved meanwhile is listed once."""
    replies = yield [RemoteRequest((words,), slot, repeatable=True) for slot in shard_slots(views())]
    error = first_error(replies)
    if error:
        return error
    return join_array(list(dict.fromkeys(key for reply in replies for key in elements(reply))))


def random_key(words: Words, views: Views, dice: Random) -> Plan:
    """RANDOMKEY: a key from a random non-empty shard, weighted by size."""
    shards = shard_slots(views())
    counts = yield [RemoteRequest(((b"DBSIZE",),), slot, repeatable=True) for slot in shards]
    error = first_error(counts)
    if error:
        return error
    sizes = [int(reply[1:-2]) for reply in counts]
    while True:
        (at,) = dice.choices(range(len(shards)), sizes) if any(sizes) else (0,)
        reply = yield from one_slot(words, shards[at], repeatable=True)
        if reply[0] == _ERROR or text_of(reply) is not None or not any(sizes):
            return reply
        sizes[at] = 0  # all of its keys have expired


def least_acknowledged(requests: Sequence[Words], slots: Iterable[int], refusal: bytes) -> Plan:
    """WAIT or WAITAOF on several shards, after a request that sets its offset: the lowest of each count. ``refusal``
    is the reply if a shard refuses that request."""
    remotes = [RemoteRequest(requests, slot, repeatable=True, private=True, all_replies=True) for slot in slots]
    pairs = [ReplyCutter().feed(replies) for replies in (yield remotes)]
    if any(len(pair) == 2 and pair[0][0] == _ERROR for pair in pairs):
        return refusal
    replies = [pair[-1] for pair in pairs]
    if error := first_error(replies):
        return error
    if replies[0].startswith(b":"):
        return min(replies, key=_count)
    return join_array([min(counts, key=_count) for counts in zip(*map(elements, replies), strict=True)])


def _count(reply: bytes) -> int:
    return int(reply[1:])


def known_scripts(words: Words, views: Views) -> Plan:
    """Which scripts all shards have (SCRIPT EXISTS)."""
    replies = yield [RemoteRequest((words,), slot, repeatable=True) for slot in shard_slots(views())]
    error = first_error(replies)
    if error:
        return error
    return join_array([min(answers) for answers in zip(*map(elements, replies), strict=True)])
