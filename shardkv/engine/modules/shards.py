"""Sending a module's request to every shard of a cluster (``AskShards``).

The request travels between two ``_SHARD`` commands on the connections of the cluster proxy. They limit it to the keys
that the client may access, and reply with a checksum of the slots that the node serves. If the checksums do not add up
to all slots, a slot has moved meanwhile and could be missed or counted twice, so a read is sent again.
"""

from __future__ import annotations

from typing import Any, Final

from hiredis import Reader

from ...acl.selector import Selector
from ...acl.user import User
from ...cluster.nodes import UNKNOWN_YET, bitmap_of
from ...cluster.proxy.plans import Views, shard_slots
from ...cluster.proxy.remote_requests import Pause, Plan, RemoteRequest
from ...declaration.flags import Flags
from ...declaration.spec import make_command
from ...errors import ReplyError, SyntaxFault
from ...resp.encoder import encode_error
from ...state.context import Context

_PRIME: Final = (1 << 63) - 25
_RETRY_SECONDS: Final = 0.02


def _shard(ctx: Context, *patterns: bytes) -> int:
    """Limits the keys that module commands of this connection return. Returns a checksum of the node's slots."""
    scope = None
    if patterns:
        scope = Selector()
        for pattern in patterns[1:]:
            if not pattern:
                raise SyntaxFault
            scope.allow_key(pattern[1:], pattern[0])
    ctx.session.key_scope = scope
    cluster = ctx.host.cluster
    return 0 if cluster is None else (cluster.view.me.slots & ~bitmap_of(ctx.db.hidden)) % _PRIME


SHARD: Final = make_command("_SHARD", _shard, flags=Flags.NOSCRIPT, group="module", since="8.2.0", arity=-1)
SHARD.internal = True


def _scope_of(user: User | None) -> list[bytes]:
    """The arguments of ``_SHARD``: each key pattern of the user, after a byte with its permissions."""
    if user is None or any(selector.all_keys for selector in user.selectors):
        return []
    patterns = (entry for selector in user.selectors for entry in selector.keys.items())
    return [b"KEYS", *(bytes((rights,)) + pattern for pattern, rights in patterns)]


def ask_shards(words: list[bytes], user: User | None, views: Views, *, writes: bool) -> Plan:
    """The plan whose result is for ``replies_of``."""
    requests = ((b"_SHARD", *_scope_of(user)), words, (b"_SHARD",))
    while True:
        slots = shard_slots(views())
        if not slots:
            return encode_error("CLUSTERDOWN Hash slot not served")
        remotes = [
            RemoteRequest(requests, slot, repeatable=not writes, owed=writes, all_replies=True) for slot in slots
        ]
        if writes:  # primaries without slots get it too, if they can be reached; their replies do not count
            spare = (node for node in views().nodes.values() if node.is_primary and not node.slots)
            known = (node.id for node in spare if not node.flags & UNKNOWN_YET)
            remotes += [RemoteRequest(requests, node=node, repeatable=True, owed=True) for node in known]
        answers = (yield remotes)[: len(slots)]
        replies, total, steady = [], 0, True
        for answer in answers:
            if answer.startswith(b"-"):
                return answer
            start, end = answer.index(b"\n") + 1, answer.rindex(b"\n", 0, -1) + 1
            replies.append(answer[start:end])
            total += int(answer[1:start])
            steady = steady and answer[:start] == answer[end:]
        assigned = sum(node.slots for node in views().nodes.values())
        if writes or (steady and (total - assigned) % _PRIME == 0):
            return b"*%d\r\n%b" % (len(replies), b"".join(replies))
        yield Pause(_RETRY_SECONDS)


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
