"""The CLUSTER subcommands for the options and users that belong to the cluster, and for the time of its last backup."""

from ...cluster.shared.shared_config import DELETED, Kind, values_of
from ...declaration.flags import Flags
from ...declaration.grammar import flag, one_of, value
from ...declaration.spec import command
from ...errors import ReplyError, SyntaxFault
from ...resp.replies import OK, Reply, Simple
from ...state.context import Context
from ...utf8 import to_bytes, to_text
from ..server.sharing import can_spread, share, spread
from .cluster import cluster_port

_ADMIN = Flags.ADMIN | Flags.NOSCRIPT | Flags.LOADING | Flags.STALE


@command("CLUSTER SHARE", flags=_ADMIN, group="cluster", since="8.10.0")
def cluster_share(ctx: Context) -> Simple:
    """Lets this connection's CONFIG SET and ACL commands change the whole cluster, as on the endpoint port."""
    cluster_port(ctx)
    ctx.session.shares = True
    return OK


@command("CLUSTER SHARED", flags=_ADMIN, group="cluster", since="8.10.0", tips=("nondeterministic_output",))
def cluster_shared(ctx: Context) -> Reply:
    """Returns the names of the options and users that belong to the cluster, the options' values, a digest of their
    revisions, what is still in force of a cluster that this node has left, and the Unix time of the last backup."""
    config = cluster_port(ctx).shared.config
    options, users = values_of(config.entries, Kind.OPTION), values_of(config.entries, Kind.USER)
    return {
        b"digest": config.digest.hex().encode(),
        b"options": [to_bytes(name) for name in sorted(options)],
        b"users": [to_bytes(name) for name in sorted(users) if users[name] != DELETED],
        b"deleted-users": [to_bytes(name) for name in sorted(users) if users[name] == DELETED],
        b"left-over": [to_bytes(f"{kind} {name}") for kind, name in sorted(config.left_over - config.entries.keys())],
        b"option-values": [to_bytes(options[name]) for name in sorted(options)],
        b"last-backup": config.last_backup,
    }


@command("CLUSTER MARK-BACKUP", flags=_ADMIN, group="cluster", since="8.10.0")
def cluster_mark_backup(ctx: Context) -> Simple:
    """Records on all nodes that a backup of the cluster has just been completed."""
    cluster = cluster_port(ctx)
    if not can_spread(ctx):  # This node would try to send the record for ever.
        raise ReplyError("ERR The nodes cannot log in to each other. Give all of them a cluster-auth-secret")
    cluster.shared.config.mark_backup(cluster.view.myself, ctx.now)
    return spread(ctx, OK)


@command(
    "CLUSTER UNSHARE",
    one_of("kind", flag("OPTION"), flag("USER")),
    value("name", many=True),
    flags=_ADMIN,
    group="cluster",
    since="8.10.0",
    raw=True,
)
def cluster_unshare(ctx: Context, words: list[bytes]) -> Simple:
    """Gives options or users back to the nodes' files, from each node's next start on."""
    entries = cluster_port(ctx).shared.config.entries
    try:
        kind = Kind(to_text(words[2]).lower())
    except ValueError:
        raise SyntaxFault from None
    names = [to_text(word.lower() if kind is Kind.OPTION else word) for word in words[3:]]
    for name in names:
        if name not in values_of(entries, kind):
            raise ReplyError(f"ERR The {kind} '{name}' does not belong to the cluster")
    return share(ctx, {(kind, name): None for name in names}, OK)
