"""Makes the effect of CONFIG SET and ACL the whole cluster's; see ``shardkv.cluster.shared.shared_config``.

A command first changes this node as it does a standalone server. What that has led to is then recorded and sent.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from ...acl.user import User
from ...acl.users import DEFAULT
from ...cluster.shared.shared_config import DELETED, Kind, Name
from ...config import Config
from ...errors import ReplyError
from ...state.context import Context
from ...utf8 import to_bytes, to_text

_NOT_STORED: Final = "ERR The change is in force, but could not be stored. Check the server logs."
_CUT_OFF: Final = (
    "ERR The nodes could not log in to each other after this change. Give all of them a cluster-auth-secret, or first "
    "add a new password and make it every node's masterauth"
)


def is_shared(ctx: Context) -> bool:
    """Whether this client changes options and users for the whole cluster."""
    return ctx.sharding.cluster is not None and (ctx.session.mode.hides_cluster or ctx.session.shares)


def refuse_lockout(ctx: Context, planned: Mapping[bytes, User | None]) -> None:
    """Raises ReplyError if the nodes log in as one of these users, and then no longer could."""
    cluster, config = ctx.sharding.cluster, ctx.config
    if cluster is None or not is_shared(ctx) or not cluster.shared.needs_user:
        return
    name = _user_of_nodes(config)
    if name in planned and can_spread(ctx) and not _admits(planned[name], config):
        raise ReplyError(_CUT_OFF)


def can_spread(ctx: Context) -> bool:
    """Whether the nodes can log in to each other, if the others have the same users as this one."""
    cluster, user = ctx.sharding.cluster, ctx.clients.access.users.get(_user_of_nodes(ctx.config))
    return cluster is not None and (not cluster.shared.needs_user or _admits(user, ctx.config))


def _user_of_nodes(config: Config) -> bytes:
    return to_bytes(config.masteruser) if config.masterauth and config.masteruser else DEFAULT


def _admits(user: User | None, config: Config) -> bool:
    if user is None or not config.masterauth:
        return user is not None and user.is_passwordless
    return user.accepts(config.masterauth) and bool(config.masteruser or not user.needs_no_password)


def users_now(ctx: Context, names: Iterable[bytes]) -> dict[Name, str | None]:
    """These users of this node, as values for ``share``."""
    users = {name: ctx.clients.access.users.get(name) for name in names}
    return {(Kind.USER, to_text(name)): DELETED if user is None else user.shown() for name, user in users.items()}


def not_yet_shared(ctx: Context, values: Mapping[Name, str | None]) -> dict[Name, str | None]:
    """Those of the values that are not the cluster's already. Repeating one would undo changes that this node has
    missed."""
    entries = ctx.sharding.cluster.shared.config.entries if ctx.sharding.cluster is not None else {}
    return {name: value for name, value in values.items() if name not in entries or entries[name].value != value}


def share_if_wanted[R](
    ctx: Context, values: Mapping[Name, str | None], reply: R, before: Mapping[Name, str | None] | None = None
) -> R:
    """``share`` if the client changes the whole cluster."""
    return share(ctx, values, reply, before) if values and is_shared(ctx) else reply


def share[R](
    ctx: Context, values: Mapping[Name, str | None], reply: R, before: Mapping[Name, str | None] | None = None
) -> R:
    """Make these values the cluster's, and ``spread`` them. ``before``: the changed users as they were."""
    cluster = ctx.sharding.cluster
    assert cluster is not None
    cluster.shared.config.change(values, cluster.view.myself, ctx.now, before)
    return spread(ctx, reply)


def spread[R](ctx: Context, reply: R) -> R:
    """Store and send the changed entries. Outside a transaction, the reply waits until the other nodes have stored them
    or failed to."""
    cluster, session = ctx.sharding.cluster, ctx.session
    assert cluster is not None
    stored = cluster.shared.store()
    blocked = None

    def send_reply(stored_elsewhere: bool) -> None:
        if session.blocked is blocked is not None:
            ctx.observers.waiting.end(session, reply if stored or stored_elsewhere else ReplyError(_NOT_STORED))

    if cluster.shared.spread(send_reply) and not (ctx.inside or session.close_after_reply):
        deferred: R = ctx.block((), None, lambda ctx: None, reply, done=True)
        blocked = session.blocked
        return deferred
    if not stored:
        raise ReplyError(_NOT_STORED)
    return reply
