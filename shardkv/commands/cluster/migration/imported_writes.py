"""Applies the writes that the source of an atomic slot migration passes on (CLUSTER SYNCSLOTS APPLY)."""

from itertools import chain
from typing import Final

import msgpack

from ....cluster.topology.nodes import bitmap_of
from ....declaration.flags import Flags
from ....declaration.parsing import Body
from ....declaration.spec import Command
from ....errors import ReplyError, SyntaxFault
from ....keyspace.slots import key_slot
from ....persist.aof.records import encode as encode_commands
from ....resp.encoder import encode
from ....state.context import Context
from ....state.session import Session

#: These can use other databases, other servers, or keys that they do not name.
_FAR_REACHING: Final = frozenset({"copy", "move", "migrate", "sort"})


def command_of(ctx: Context, words: list[bytes]) -> Command | None:
    """The command of a propagated write, which may have its name from before ``rename-command``."""
    return ctx.commands.look_up(words) or ctx.commands.names.table.get(words[0].decode("latin-1").lower())


def is_replayable(ctx: Context, command: Command) -> bool:
    """Whether a command's effect depends only on the keys that it names, and on those that their values refer to.
    Nothing is known of a third-party module, and the commands of search depend on indexes."""
    if command.module:
        return bool(command.keys) and command.module not in (*ctx.modules.added, "search")
    return bool(command.keys) and not command.runs_script and command.name not in _FAR_REACHING


def apply_writes(ctx: Context, packed: bytes, slots: int) -> None:
    """Run writes in the selected database, and pass them on unchanged. Raises ReplyError."""
    writes, propagation = _check(ctx, _unpack(packed), slots), ctx.replication.propagation
    results = list(zip(writes, _run_as_replica(ctx, writes), strict=True))
    done = [words for (_, words), reply in results if not reply.startswith(b"-")]
    if done and propagation.sinks:
        propagation.send_encoded(ctx.db, encode_commands(done))
        propagation.note_write(ctx.session)
    if len(done) < len(writes):
        name, code = next((write[0].name, reply[1:].split()[0]) for write, reply in results if reply.startswith(b"-"))
        raise ReplyError(f"ERR '{name}' has failed here with {code.decode(errors='replace')}")


def _run_as_replica(ctx: Context, writes: list[tuple[Command, list[bytes]]]) -> list[bytes]:
    """Return the encoded replies. Nothing is propagated, and the source has published the keyspace events."""

    def run_in_python(session: Session, command: Command, words: list[bytes], run: Body | None = None) -> bytes:
        return encode(ctx.commands.call_inside(command, words, run), resp3=False)

    messages, propagation, fast_path = ctx.observers.messages, ctx.replication.propagation, ctx.commands.nested_calls()
    horizon, wanted, audience = ctx.time.horizon, messages.wanted, propagation.audience
    ctx.time.set_horizon(0)
    messages.wanted, propagation.audience = None, 0
    try:
        if fast_path is not None:
            return fast_path.apply(ctx.session, writes, run_in_python)
        return [run_in_python(ctx.session, *write) for write in writes]
    finally:
        messages.wanted, propagation.audience = wanted, audience
        ctx.time.set_horizon(horizon)


def _unpack(packed: bytes) -> list[list[bytes]]:
    try:
        writes: list[list[bytes]] = msgpack.unpackb(packed)
        is_valid = type(writes) is list and all(writes) and set(map(type, writes)) <= {list}
    except ValueError, msgpack.UnpackException:
        is_valid = False
    if not is_valid or not set(map(type, chain.from_iterable(writes))) <= {bytes}:
        raise SyntaxFault
    return writes


def _check(ctx: Context, requests: list[list[bytes]], slots: int) -> list[tuple[Command, list[bytes]]]:
    """Return each request with its command. Raises ReplyError unless all are writes to these slots."""
    writes, keys = [], list[bytes]()
    for words in requests:
        command = command_of(ctx, words)
        if command is None:
            raise ctx.commands.names.unknown(words[:1], known=False)
        if not command.fewest <= len(words) <= command.most:
            raise command.arity_error()
        writes.append((command, words))
        keys += map(words.__getitem__, command.key_positions(words))
    for command in {command for command, _ in writes}:
        if not is_replayable(ctx, command) or not (command.is_write or Flags.MAY_REPLICATE in command.flags):
            raise ReplyError(f"ERR '{command.name}' cannot be part of a slot migration")
    if bitmap_of(set(map(key_slot, keys))) & ~slots:
        raise ReplyError("ERR the key's slot is not being imported")
    return writes
