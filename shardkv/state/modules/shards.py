"""Sending a module's request to every shard of a cluster (``AskShards``).

The request travels between two ``_SHARD`` commands on the connections of the cluster proxy. They limit it to the keys
that the client may access, and reply with a checksum of the slots that the node serves. If the checksums do not add up
to all slots, a slot has moved meanwhile and could be missed or counted twice, so a read is sent again.

While a slot is open, MIGRATE can move a key between the replies of two nodes. A read is then sent between two rounds of
``_SHARDPAUSE``, which holds MIGRATE back, and it is valid if no node has sent a key from the first round to the second.
"""

from collections.abc import Callable, Generator, Sequence
from operator import attrgetter
from typing import Any, Final, NamedTuple

from hiredis import Reader

from ...acl.user import User
from ...cluster.proxy.plans import Views, shard_slots, to_spares
from ...cluster.proxy.remote_requests import Pause, Plan, RemoteRequest
from ...cluster.topology.nodes import UNKNOWN_YET, Node
from ...errors import ReplyError
from ...resp.encoder import encode, encode_error
from ...resp.replies import OK
from ..command_lookup import Names
from ..session import Session
from ..sharding.sharding import Sharding

CHECKSUM_PRIME: Final = (1 << 63) - 25
_RETRY_SECONDS: Final = 0.02
#: How long MIGRATE waits for a read at most. A read that took longer is repeated with twice the time.
_FIRST_PAUSE_MS: Final = 1000
LONGEST_PAUSE_MS: Final = 64_000
#: Replies of ``_SHARDPAUSE``.
PAUSE_IN_TRANSIT: Final = -1
PAUSE_REFUSED: Final = -2

type _Requests = Sequence[Sequence[bytes]]


class _Answer(NamedTuple):
    """A node's reply between those to ``_SHARD``."""

    before: int
    reply: bytes
    after: int

    @classmethod
    def parse(cls, data: bytes) -> _Answer:
        start, end = data.index(b"\n") + 1, data.rindex(b"\n", 0, -1) + 1
        return cls(int(data[1:start]), data[start:end], int(data[end + 1 :]))

    @property
    def has_open_slot(self) -> bool:
        return self.before < 0 or self.after < 0


def _scope_of(user: User | None) -> list[bytes]:
    """The arguments of ``_SHARD``: each key pattern of the user, after a byte with its permissions."""
    if user is None or any(selector.all_keys for selector in user.selectors):
        return []
    patterns = (entry for selector in user.selectors for entry in selector.keys.items())
    return [b"KEYS", *(bytes((rights,)) + pattern for pattern, rights in patterns)]


def send_to_shards(
    sharding: Sharding, names: Names, session: Session, words: list[bytes], done: Callable[[bytes | None], None]
) -> None:
    """Send a request from a node of a sharded cluster. ``done`` gets the argument for ``replies_of``."""
    cluster, forwarder, command = sharding.cluster, sharding.forwarder, names.look_up(words)
    assert cluster is not None
    assert forwarder is not None
    plan = ask_shards(words, session, lambda: cluster.view, writes=command is not None and command.is_write)
    forwarder.carry(session, plan, done)


def ask_shards(words: list[bytes], session: Session, views: Views, *, writes: bool) -> Plan:
    """The plan whose result is for ``replies_of``."""
    requests = ((b"_SHARD", *_scope_of(session.user)), words, (b"_SHARD",))
    if writes:
        return _write(requests, views)
    return _read(requests, views, b"%b %d" % (views().myself.encode(), session.id))


def write_to_shards(words: list[bytes], session: Session, views: Views) -> Plan:
    """``ask_shards`` as the plan for a client's reply: see ``common_reply``."""
    replies = replies_of((yield from ask_shards(words, session, views, writes=True)))
    return encode(replies if isinstance(replies, ReplyError) else common_reply(replies), session.resp3)


def common_reply(replies: list[Any]) -> Any:
    """The reply to a change that all shards have made: the highest of their counts, or OK."""
    return max(replies) if isinstance(replies[0], int) else OK


def _write(requests: _Requests, views: Views) -> Plan:
    """No shard gets the request before all have shown that they answer."""
    probes = yield [RemoteRequest(requests[-1:], slot, repeatable=True, owed=True) for slot in shard_slots(views())]
    if error := _error_among(probes):
        return error
    owners = [RemoteRequest(requests, slot, owed=True, all_replies=True) for slot in shard_slots(views())]
    received = (yield owners + to_spares(requests, views()))[: len(owners)]
    return _error_among(received) or _joined(list(map(_Answer.parse, received)))


def _read(requests: _Requests, views: Views, reader: bytes) -> Plan:
    pause_ms = _FIRST_PAUSE_MS
    while True:
        slots = shard_slots(views())
        received = yield [RemoteRequest(requests, slot, repeatable=True, all_replies=True) for slot in slots]
        if error := _error_among(received):
            return error
        answers = list(map(_Answer.parse, received))
        if any(answer.has_open_slot for answer in answers):
            answers, keys_moved = yield from _read_between_migrations(requests, views, reader, pause_ms)
            pause_ms = min(pause_ms * 2, LONGEST_PAUSE_MS) if keys_moved else pause_ms
        if _cover_all_slots(answers, views):
            return _joined(answers)
        yield Pause(_RETRY_SECONDS)


def _read_between_migrations(
    requests: _Requests, views: Views, reader: bytes, pause_ms: int
) -> Generator[Sequence[RemoteRequest] | Pause, list[bytes], tuple[list[_Answer], bool]]:
    """The answers of the nodes that hold keys, or none if that failed; and whether keys moved despite the pause."""
    # One without slots may be importing its first. The others are in the order of ``shard_slots``.
    nodes = sorted(_primaries(views), key=lambda node: (node.slots & -node.slots, node.id))

    def to_all(*sent: Sequence[bytes]) -> list[RemoteRequest]:
        return [RemoteRequest(sent, node=node.id, repeatable=True, owed=True, all_replies=True) for node in nodes]

    pause = (b"_SHARDPAUSE", reader, b"%d" % pause_ms)
    in_transit, refused = b":%d\r\n" % PAUSE_IN_TRANSIT, b":%d\r\n" % PAUSE_REFUSED
    while in_transit in (before := (yield to_all(pause))) and refused not in before:
        yield Pause(_RETRY_SECONDS)
    received = [] if refused in before else (yield to_all(*requests))
    after = yield to_all((b"_SHARDPAUSE", reader, b"0"))
    if not received or after != before:
        return [], bool(received)
    answers = (_Answer.parse(data) for data in received if data.startswith(b":"))
    return [answer for answer in answers if answer.before or answer.after], False


def _primaries(views: Views) -> list[Node]:
    return [node for node in views().nodes.values() if node.is_primary and not node.flags & UNKNOWN_YET]


def _error_among(received: list[bytes]) -> bytes | None:
    if not received:
        return encode_error("CLUSTERDOWN Hash slot not served")
    return next((data for data in received if data.startswith(b"-")), None)


def _cover_all_slots(answers: list[_Answer], views: Views) -> bool:
    """Whether every slot had exactly one owner among the nodes, from before their replies until after them."""
    before, after = ([max(n, ~n) for n in map(attrgetter(when), answers)] for when in ("before", "after"))
    assigned = sum(node.slots for node in views().nodes.values())
    return bool(answers) and before == after and (sum(before) - assigned) % CHECKSUM_PRIME == 0


def _joined(answers: list[_Answer]) -> bytes:
    return b"*%d\r\n%b" % (len(answers), b"".join(answer.reply for answer in answers))


def replies_of(result: bytes | None) -> list[Any] | ReplyError:
    """The reply of each shard, or the first error among them."""
    if result is None:
        return ReplyError("ERR the connection to a shard was lost; the request may have run on some shards only")
    reader = Reader(replyError=ReplyError)
    reader.feed(result)
    replies: list[Any] | ReplyError = reader.gets()
    if isinstance(replies, ReplyError):
        return replies
    return next((reply for reply in replies if isinstance(reply, ReplyError)), replies)
