"""Keeps a fault in a module's command from reaching other clients, the AOF and replicas.

A command that raises may have changed values halfway, and running it again on a replica need not fail at the same
point. So the request is not propagated: each key that it could have changed is sent as it is now.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Set
from typing import Any, Final

from ..config.redaction import redact
from ..declaration.flags import KeyUse
from ..errors import ReplyError
from ..persist.rdb.payload import dump
from ..resp.encoder import encode
from ..resp.numbers import INT64_MAX, INT64_MIN
from ..resp.replies import NO_REPLY, BigNumber, SetReply, Simple
from ..state.context import Context
from ..state.faults import FAULTS, log_fault
from ..utf8 import to_bytes
from .value import Value

type Run = Callable[[Context, list[bytes]], Any]

_READY: Final = frozenset({bytes, bool, float, type(None), Simple})


def isolated(run: Run) -> Run:
    """``run`` with Python errors turned into error replies. That suffices for built-in types, which are covered by
    property tests."""

    def call(ctx: Context, words: list[bytes]) -> Any:
        try:
            return _counting_errors(ctx, run(ctx, words))
        except ReplyError:
            raise
        except FAULTS as error:
            raise _failed(ctx, error, ()) from None

    return call


def supervised(run: Run) -> Run:
    """The same for third-party code, whose reply, stored values and propagation are checked as well."""

    def call(ctx: Context, words: list[bytes]) -> Any:
        opened: dict[bytes, bool] = {}
        outer, ctx.opened = ctx.opened, opened
        was_blocked = ctx.session.blocked is not None
        try:
            reply = _checked_reply(run(ctx, words)) if was_blocked else _run_or_block(run, ctx, words)
        except ReplyError:
            _settle(ctx, opened, failed=True)
            raise
        except FAULTS as error:
            raise _failed(ctx, error, opened) from None
        else:
            _settle(ctx, opened, failed=isinstance(reply, ReplyError))
        finally:
            ctx.opened = outer
        return _counting_errors(ctx, reply)

    return call


def _counting_errors(ctx: Context, reply: Any) -> Any:
    """Count the errors in the reply of a write that answers for each of its items, as TS.MADD does."""
    if type(reply) is list and ctx.command.is_write:
        stats = ctx.statistics.stats
        errors = [item for item in reply if isinstance(item, ReplyError)]
        stats.by_command[ctx.command.name].failed += bool(errors)
        for error in errors:
            stats.count_error(error.code)
    return reply


def _run_or_block(run: Run, ctx: Context, words: list[bytes]) -> Any:
    """The checked reply. If the command blocks its client, what is used later is checked now, while it can fail."""
    session = ctx.session
    try:
        reply = run(ctx, words)
        blocked = session.blocked
        if blocked is None:
            return _checked_reply(reply)
        if reply is not NO_REPLY:
            raise TypeError("the command must return the result of block or run_steps")
        if callable(blocked.on_timeout):
            raise TypeError("on_timeout is the reply after the deadline, not a function")
        blocked.on_timeout = _checked_reply(blocked.on_timeout)
    except FAULTS:
        ctx.observers.waiting.remove(session)
        raise
    if blocked.keys:
        attempt = blocked.attempt
        retry = supervised(lambda ctx, words: attempt(ctx))
        blocked.attempt = lambda ctx: retry(ctx, words)
    return reply


def _failed(ctx: Context, error: BaseException, opened: Iterable[bytes]) -> ReplyError:
    command = ctx.command
    log_fault(ctx.log, f"The command '{command.name}' of the module '{command.module}'", error)
    propagate_outcome(ctx, opened)
    return ReplyError(f"ERR '{command.name}' failed with {type(error).__name__}: {error} (see the server log)")


def propagate_outcome(ctx: Context, opened: Iterable[bytes] = ()) -> None:
    """After a command has raised: propagate the keys that it may have changed as they are now."""
    command, words = ctx.command, ctx.words
    if command.is_write:
        declared = (words[at] for at, use in command.keys_with_use(words) if KeyUse.RO not in use)
        _propagate_values(ctx, (*declared, *opened))


def _settle(ctx: Context, opened: dict[bytes, bool], *, failed: bool) -> None:
    """Propagate what the command changed but did not announce with ``touch``, or cannot be replayed."""
    if not opened:
        return
    for key, untouched in opened.items():
        if untouched:
            ctx.touch(key, None)
    # Once a nested call has been propagated the request itself is not, although it changed keys directly.
    if ctx.dirty and (failed or ctx.propagates_nothing):
        _propagate_values(ctx, opened)


def _propagate_values(ctx: Context, keys: Iterable[bytes]) -> None:
    """Propagate the current values of these keys instead of the request."""
    ctx.opened = None
    ctx.propagate_only_effects()
    for key in dict.fromkeys(keys):
        payload = _payload(ctx, key)
        if payload is None:
            ctx.replicate(b"DEL", key)
        else:
            ctx.replicate(b"RESTORE", key, b"%d" % (ctx.db.expiry(key) or 0), payload, b"REPLACE", b"ABSTTL")
        ctx.touch(key, None)


def _payload(ctx: Context, key: bytes) -> bytes | None:
    """The serialized value of a key. One that cannot be saved and loaded any more would break every snapshot, and is
    deleted."""
    value = ctx.peek(key)
    if value is None:
        return None
    try:
        if isinstance(value, Value):
            Value.copy(value)
        return dump(value, ctx.config, key, whole=True)
    except FAULTS as error:
        name, cause = redact(ctx.config, repr(key[:64])), redact(ctx.config, repr(error))
        ctx.log("warning", f"The key {name} is deleted: the failed command left it unusable ({cause})")
        ctx.delete(key)
        return None


def _checked_reply(reply: Any) -> Any:
    """A reply in the types that the encoder takes. Raises TypeError for what cannot be sent."""
    if type(reply) in _READY:
        return reply
    if isinstance(reply, int):
        return int(reply) if INT64_MIN <= reply <= INT64_MAX else BigNumber(b"%d" % reply)
    if isinstance(reply, str):
        return to_bytes(reply)
    if isinstance(reply, list | tuple | Iterator):
        return list(map(_checked_reply, reply))
    if isinstance(reply, Mapping):
        return {_checked_reply(name): _checked_reply(value) for name, value in reply.items()}
    if isinstance(reply, Set):
        return SetReply(list(map(_checked_reply, reply)))
    encode(reply, resp3=True)
    return reply
