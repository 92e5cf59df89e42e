"""MIGRATE: transfers keys to another node and deletes them once the target has confirmed.

The command serializes the values and passes a ``MigrateBatch`` to the world. The client blocks; inside a transaction or
script the whole node does. Writes to these keys also wait until the target replies (``MigratingKeys``). The
result is an ``Outcome`` with one reply per key.
"""

from dataclasses import dataclass, replace
from typing import Any, Final

from ...declaration.flags import AtIndex, AtKeyword, Flags, KeySpec, KeyUse, Range
from ...declaration.grammar import block, flag, integer, key, maybe, one_of, value
from ...declaration.reach import Reach
from ...declaration.spec import command
from ...errors import ReplyError, SyntaxFault
from ...persist.rdb.packing import Packing
from ...persist.rdb.payload import SHORT_STRING, dump_packed, dump_short_string, with_blessing
from ...resp.numbers import parse_int
from ...resp.replies import OK, Reply, Simple
from ...state.context import Context
from ...state.session import Blocked
from .links import linked_keys

_USE: Final = KeyUse.RW | KeyUse.ACCESS | KeyUse.DELETE
_DEFAULT_TIMEOUT: Final = 1000  # ms, for 0 and less
_REPLIED: Final = "ERR Target instance replied with error: "


@dataclass(frozen=True, slots=True)
class MigrateBatch:
    """The data to send and its target. ``timeout`` is in seconds per step; ``login`` has the AUTH arguments, if any.

    ``requests`` are RESTORE commands, one for each of ``keys``, for database ``database`` of the target.
    """

    host: bytes
    port: int
    database: int
    timeout: float
    login: tuple[bytes, ...]
    keys: tuple[bytes, ...]
    requests: tuple[tuple[bytes, ...], ...]


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of a transfer. ``fault``: the I/O error that ended it, or None. ``errors``: the replies received, in
    key order (None for OK). ``refused``: the target's error for AUTH or SELECT.
    """

    fault: str | None = None
    refused: str | None = None
    errors: tuple[str | None, ...] = ()


@dataclass(frozen=True, slots=True)
class _Options:
    keys: tuple[bytes, ...]
    copy: bool
    replace: bool
    login: tuple[bytes, ...]


def _parse_options(words: list[bytes]) -> _Options:
    """The options. Raises ReplyError."""
    keys: tuple[bytes, ...] = (words[3],)
    copy = replacing = False
    login: tuple[bytes, ...] = ()
    at = 6
    while at < len(words):
        word, left = words[at].upper(), len(words) - at - 1
        if word == b"COPY":
            copy = True
        elif word == b"REPLACE":
            replacing = True
        elif word == b"AUTH" and left >= 1:
            login = (b"AUTH", words[at + 1])
            at += 1
        elif word == b"AUTH2" and left >= 2:
            login = (b"AUTH", words[at + 1], words[at + 2])
            at += 2
        elif word == b"KEYS":
            if words[3]:
                raise ReplyError("ERR When using MIGRATE KEYS option, the key argument must be set to the empty string")
            keys = tuple(words[at + 1 :])
            break
        else:
            raise SyntaxFault
        at += 1
    return _Options(tuple(dict.fromkeys(keys)), copy, replacing, login)


def _key_positions(words: list[bytes]) -> list[int]:
    """The single key argument or, if that is empty, the keys after KEYS, as in Redis."""
    if not words[3]:
        at = 6
        while at < len(words):
            word = words[at].upper()
            if word == b"KEYS":
                return list(range(at + 1, len(words)))
            at += {b"AUTH": 2, b"AUTH2": 3}.get(word, 1)
    return [3]


@command(
    "MIGRATE",
    value("host"),
    integer("port"),
    replace(key("key", _USE), shown='<key|"">'),
    integer("destination-db"),
    integer("timeout"),
    maybe(flag("COPY")),
    maybe(flag("REPLACE")),
    maybe(
        one_of(
            "authentication",
            maybe(value("auth", token="AUTH", shown="password")),
            maybe(block("auth2", value("username"), value("password"), token="AUTH2")),
        )
    ),
    maybe(key("key", _USE, token="KEYS", many=True)),
    flags=Flags.WRITE,
    group="generic",
    reach=Reach.OWN_KEYS,
    since="2.6.0",
    complexity="O(N) for N keys and their elements",
    acl=("dangerous",),
    tips=("nondeterministic_output",),
    history={
        "3.0.0": "Added the `COPY` and `REPLACE` options.",
        "3.0.6": "Added the `KEYS` option.",
        "4.0.7": "Added the `AUTH` option.",
        "6.0.0": "Added the `AUTH2` option.",
    },
    # the key is the third argument, or the keys follow KEYS
    keys=(
        KeySpec(_USE, AtIndex(3), Range(0)),
        KeySpec(_USE | KeyUse.INCOMPLETE, AtKeyword("KEYS", -2), Range(-1)),
    ),
    find_keys=_key_positions,
    raw=True,  # KEYS ends the options
)
def migrate(ctx: Context, words: list[bytes]) -> Reply:
    """Moves keys to another node, or copies them there."""
    parsed = _parse_options(words)
    timeout = parse_int(words[5])
    database = parse_int(words[4])
    port = parse_int(words[2])
    verb = b"RESTORE-ASKING" if ctx.sharding.cluster is not None else b"RESTORE"
    tail = (b"REPLACE",) if parsed.replace else ()
    keys: list[bytes] = []
    requests: list[tuple[bytes, ...]] = []
    packing = Packing.of(ctx.config)
    db = ctx.db
    guarded = bool(ctx.modules.added)
    for name in parsed.keys:
        held = ctx.peek(name) if db.expiring else db.get(name)
        if held is not None:
            expires_at = db.expiry(name) if db.expiring else None
            ttl = b"0" if expires_at is None else b"%d" % max(1, expires_at - ctx.now)
            keys.append(name)
            short = type(held) is bytes and len(held) < SHORT_STRING
            guarded = guarded or (not short and bool(linked_keys(held)))
            payload = dump_short_string(held) if short else dump_packed(held, packing, name, whole=True)
            if ctx.sharding.cluster is not None and name in db.blessed:
                payload = with_blessing(payload)
            requests.append((verb, name, ttl, payload, *tail))
    if not keys:
        return Simple("NOKEY")
    if not 0 < port < 65536:
        raise ReplyError("IOERR error or timeout connecting to the client")
    batch = MigrateBatch(
        words[1],
        port,
        database,
        (timeout if timeout > 0 else _DEFAULT_TIMEOUT) / 1000,
        parsed.login,
        tuple(keys),
        tuple(requests),
    )
    ctx.sharding.migrating_keys.transfers += 1
    if ctx.inside:
        return _transfer_synchronously(ctx, batch, parsed)
    return _start_transfer(ctx, batch, parsed, guarded=guarded)


def _transfer_synchronously(ctx: Context, batch: MigrateBatch, parsed: _Options) -> Reply:
    """Transfer synchronously, to keep a transaction or script atomic. This blocks the node, as MIGRATE does in
    Redis.
    """
    if ctx.sharding.cluster is not None:
        ctx.sharding.cluster.settle()  # the migrating state must be on disk before a key is deleted
    reply = _finish_transfer(ctx, batch, parsed, ctx.world.migrate_now(batch))
    if isinstance(reply, ReplyError):
        raise reply
    return reply


def _start_transfer(ctx: Context, batch: MigrateBatch, parsed: _Options, *, guarded: bool) -> Reply:
    """Start the transfer and block the client until it ends. ``guarded``: see ``MigratingKeys``."""
    db, session, words = ctx.db, ctx.session, ctx.words
    reply = ctx.block((), None, lambda ctx: None, ReplyError("IOERR error or timeout reading from target instance"))
    blocked: Blocked | None = session.blocked
    was_replica = ctx.readiness.is_replica

    def done(outcome: Outcome) -> None:
        port = ctx.sharding.cluster
        if port is not None and not port.persisted:
            # The migrating state must be on disk first. Without it the moved keys would appear lost after a restart.
            port.when_persisted(lambda: done(outcome))
            return
        ctx.sharding.migrating_keys.end(db, batch.keys, guarded=guarded)
        if ctx.readiness.is_replica and not was_replica:
            return  # the keys are the new primary's, and the client has been told
        answer = ctx.commands.apart(db, words, lambda: _finish_transfer(ctx, batch, parsed, outcome))
        if session.blocked is blocked and blocked is not None:
            ctx.observers.waiting.end(session, answer)

    if ctx.sharding.cluster is not None:
        ctx.sharding.cluster.depart()
    ctx.sharding.migrating_keys.begin(db, batch.keys, guarded=guarded)
    ctx.world.migrate(batch, done)
    return reply


def _finish_transfer(ctx: Context, batch: MigrateBatch, parsed: _Options, outcome: Outcome) -> Any:
    """Delete the keys that the target accepted, and return the client's reply."""
    arrived = [name for name, error in zip(batch.keys, outcome.errors, strict=False) if error is None]
    gone: list[bytes] = []
    if not parsed.copy and outcome.refused is None:
        gone = [name for name in arrived if ctx.delete(name)]
    if gone:
        ctx.replicate(b"DEL", *gone)
    if outcome.refused is not None:
        return ReplyError(_REPLIED + outcome.refused)
    error = next((error for error in outcome.errors if error is not None), None)
    if error is not None:
        return ReplyError(_REPLIED + error)
    if outcome.fault is not None:
        return ReplyError(f"IOERR error or timeout {outcome.fault}")
    return OK
