"""Valkey's CLIENT CAPA and CLIENT IMPORT-SOURCE."""

from ...declaration.flags import Flags
from ...declaration.grammar import flag, one_of, value
from ...declaration.spec import command
from ...errors import ReplyError, SyntaxFault
from ...observation.slow_log_senders import CAPABILITY
from ...resp.replies import OK, Simple
from ...state.context import Context

_FLAGS = Flags.NOSCRIPT | Flags.LOADING | Flags.STALE


@command(
    "CLIENT CAPA",
    value("capability", many=True),
    flags=_FLAGS | Flags.ALLOW_BUSY,
    group="connection",
    since="8.0.0",
)
def client_capa(ctx: Context, *capabilities: bytes) -> Simple:
    """Declares client capabilities; unknown ones are ignored. With `redirect`, a replica redirects key commands to its
    primary (only writes after READONLY). With `cluster`, the client routes its own requests: `cluster-proxy` does not
    apply, and CLUSTERSCAN stops before a slot in key-by-key migration so that the client can scan both nodes.
    """
    words = set(map(bytes.lower, capabilities))
    ctx.session.redirects |= b"redirect" in words
    ctx.session.knows_cluster |= b"cluster" in words
    ctx.session.shares_link |= b"shared-link" in words
    ctx.session.unlimited |= b"unlimited" in words and _may_send(ctx, b"_TXN", b"")
    ctx.session.names_senders |= CAPABILITY in words and _may_send(ctx, b"_SENDER", b"", b"", b"")
    ctx.session.refresh()
    return OK


def _may_send(ctx: Context, *words: bytes) -> bool:
    """Whether the client may send this internal command of the nodes."""
    user, internal = ctx.session.user, ctx.commands.names.table.get(words[0].decode().lower())
    if ctx.sharding.cluster is None or internal is None:
        return False
    return user is None or ctx.clients.access.refusal(user, internal, list(words), link=True) is None


@command(
    "CLIENT IMPORT-SOURCE",
    one_of("enabled", flag("ON"), flag("OFF")),
    flags=_FLAGS,
    group="connection",
    since="8.1.0",
    raw=True,  # import mode is checked before the syntax
)
def client_import_source(ctx: Context, words: list[bytes]) -> Simple:
    """Marks the connection as an import source, which can see expired keys while `import-mode` is on."""
    enabled = words[2].upper()
    if enabled != b"OFF" and not ctx.config.import_mode:
        raise ReplyError("ERR Server is not in import mode")
    if enabled not in (b"ON", b"OFF"):
        raise SyntaxFault
    ctx.session.imports = enabled == b"ON"
    ctx.session.refresh()
    return OK
