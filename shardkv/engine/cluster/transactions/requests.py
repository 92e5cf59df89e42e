"""What the coordinator of a transaction is told about a client's request."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from ....cluster.proxy.waiting import Timeout
from ....declaration.flags import Flags
from ....errors import Loading, ReplyError
from ....resp.encoder import encode
from ....resp.numbers import parse_int
from ....state.sharding.ways import Queued, is_for_all_shards
from ....utf8 import to_bytes
from .messages import BYTES_MAX, KEYS_MAX, Invocation, Request, Source, Watch, Words
from .plans import has_effects

if TYPE_CHECKING:
    from ....declaration.spec import Command
    from ....state.context import Context
    from ....state.session import Session

#: Says where each reply of an EXEC comes from. An item is None if the transaction gives the reply, bytes for an error
#: that is already known, or a command that this node runs afterwards.
type ReplySources = list[bytes | Queued | None]


def keys_of(command: Command, words: Words) -> Words:
    return [words[at] for at in command.key_positions(words)]


def request_of(
    ctx: Context, session: Session, queue: Sequence[Queued], watches: list[Watch] | None
) -> tuple[Request, ReplySources]:
    """The request for one command, or with ``watches`` for an EXEC. Raises ReplyError if it is too large."""
    commands: list[Invocation] = []
    reply_sources: ReplySources = []
    keys = dict.fromkeys(watch[0] for watch in watches) if watches else {}
    db, size, writes, whole = session.db.index, 0, bool(watches), False
    for command, words in queue:
        name, source = command.name, None
        if command.runs_script:
            if ctx.readiness.loading and name.startswith("fcall"):
                raise Loading()  # its library may be yet to come
            try:
                source = Source(*ctx.scripts.source_of(command, words))
            except ReplyError as error:
                reply_sources.append(ctx.statistics.stats.count_if_error(encode(error, session.resp3)))
                continue
        elif not command.keys:
            if not is_for_all_shards(command):
                db = _anticipate(ctx, name, words, db)
                reply_sources.append((command, words))
                continue
            whole = True
        for at in command.key_positions(words):
            keys[words[at]] = None
        size += sum(map(len, words))
        writes = writes or source is not None or has_effects(command)
        commands.append((name, db, words, source))
        reply_sources.append(None)
    if len(keys) > KEYS_MAX or size > BYTES_MAX:
        raise ReplyError(
            f"ERR a transaction across shards is limited to {KEYS_MAX} keys and {BYTES_MAX >> 20} MB of arguments"
        )
    timeout = _timeout_of(*queue[0]) if watches is None and Flags.BLOCKING in queue[0][0].flags else None
    user, is_exec = _rules_of(session), watches is not None
    return Request(
        commands, [*keys], session.resp3, user, is_exec, writes, whole, watches or [], timeout
    ), reply_sources


def _anticipate(ctx: Context, name: str, words: Words, db: int) -> int:
    """Apply a SELECT or SCRIPT LOAD early, because it runs only after the transaction, whose commands may depend on it.
    Returns the database of the following commands."""
    try:
        if name == "select":
            return ctx.keys.databases.open(parse_int(words[1])).index
        if name == "script|load":
            ctx.scripts.load(words[2])
    except ReplyError:
        pass  # The client gets the error when the command really runs.
    return db


def _timeout_of(command: Command, words: Words) -> int | None:
    timeout = Timeout(command.name, words, lambda: 0.0)
    if not timeout.waits:
        return None
    return 0 if timeout.until is None else max(1, round(min(timeout.until * 1000, 2.0**52)))


def _rules_of(session: Session) -> bytes | None:
    """A restricted user's name and rules, separated by NUL, for ``Steps.user_of``."""
    user = session.user
    if user is None or user.unrestricted:
        return None
    root, *others = (to_bytes(selector.shown()) for selector in user.selectors)
    return b"\0".join((user.name, *root.split(b" "), *(b"(%b)" % rules for rules in others)))
