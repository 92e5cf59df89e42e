"""HyperLogLog commands: approximate distinct counts in at most 12 kilobytes."""

from typing import Any, Final

from ...declaration.flags import READ, AtIndex, Doc, Flags, KeySpec, KeyUse, Range
from ...declaration.grammar import key, maybe, value
from ...declaration.reach import Reach
from ...declaration.spec import command
from ...errors import ReplyError
from ...resp.replies import OK, Simple
from ...state.context import Context
from ...utf8 import to_text
from ...values.bits import bit_text, grown
from ...values.hyperloglog import (
    NO_REGISTERS,
    Text,
    add,
    become_dense,
    cached_cardinality,
    cardinality,
    decoded,
    forget_cardinality,
    is_sketch,
    is_sparse,
    keep_cardinality,
    merge,
    new_sketch,
    registers_of,
    unite,
)
from .strings import held_string

_NO_SKETCH: Final = "WRONGTYPE Key is not a valid HyperLogLog string value."
_MERGE_KEYS: Final = (
    KeySpec(KeyUse.RW | KeyUse.ACCESS | KeyUse.INSERT, AtIndex(1), Range()),
    KeySpec(READ, AtIndex(2), Range(-1)),
)


def _checked(text: Text) -> Text:
    if not is_sketch(text):
        raise ReplyError(_NO_SKETCH)
    return text


def _stored(data: bytearray) -> Text:
    """A dense one is changed in place. A sparse one is short, and takes the least memory as ``bytes``."""
    return bytes(data) if is_sparse(data) else data


def _read(ctx: Context, name: bytes) -> Text | None:
    """The HyperLogLog at a key for a reading command. Raises ReplyError for any other value."""
    held = held_string(ctx, name)
    return None if held is None else _checked(bit_text(held))


def _find(ctx: Context, name: bytes) -> bytearray | None:
    """The HyperLogLog at a key for a writing command. Raises ReplyError for any other value."""
    held = ctx.find_string(name)
    if held is None:
        return None
    _checked(bit_text(held))
    return grown(held, 0)


@command(
    "PFADD",
    key("key", KeyUse.RW | KeyUse.INSERT),
    maybe(value("element", many=True)),
    flags=Flags.WRITE | Flags.DENYOOM | Flags.FAST,
    group="hyperloglog",
    since="2.8.9",
    complexity="O(1) for each element",
)
def pfadd(ctx: Context, name: bytes, *elements: bytes) -> int:
    """Adds elements to a HyperLogLog, created if it does not exist; returns whether its registers changed."""
    data = _find(ctx, name)
    if data is None:
        data = new_sketch()
        changes = 1 + add(data, elements, ctx.config.hll_sparse_max_bytes)
        forget_cardinality(data)
        ctx.create(name, _stored(data))
    else:
        changes = add(data, elements, ctx.config.hll_sparse_max_bytes)
        if changes:
            ctx.db.put(name, _stored(data))
    if changes:
        ctx.touch(name, "pfadd", changes)
    return 1 if changes else 0


@command(
    "PFCOUNT",
    key("key", KeyUse.RW | KeyUse.ACCESS, many=True),
    flags=Flags.READONLY | Flags.MAY_REPLICATE,
    group="hyperloglog",
    since="2.8.9",
    complexity="O(1) for one key whose cardinality is known, O(N) for N keys",
)
def pfcount(ctx: Context, name: bytes, *names: bytes) -> int:
    """Returns the estimated number of distinct elements in a HyperLogLog, or in the union of several."""
    if names:
        return cardinality(_united(ctx, (name, *names))[0])
    text = _read(ctx, name)
    if text is None:
        return 0
    known = cached_cardinality(text)
    if known is not None:
        return known
    count = cardinality(registers_of(text))
    # The count is cached in the string itself, so this is a write. It must be replicated, and would wait for the disk.
    if ctx.replication.propagation.synced.is_failing:
        return count
    data = grown(text, 0)
    keep_cardinality(data, count)
    ctx.db.put(name, _stored(data))
    ctx.touch(name, None)
    ctx.replicate(*ctx.words)
    return count


def _united(ctx: Context, names: tuple[bytes, ...]) -> tuple[bytes, bool]:
    """The maximum of each register over several keys (one byte each), and whether any key was dense."""
    registers, dense = bytearray(NO_REGISTERS), False
    for name in names:  # in order, since each key may raise an error
        text = _read(ctx, name)
        if text is not None:
            dense = dense or not is_sparse(text)
            unite(registers, text)
    return bytes(registers), dense


@command(
    "PFMERGE",
    key("destkey", KeyUse.RW | KeyUse.ACCESS | KeyUse.INSERT),
    maybe(key("sourcekey", READ, many=True)),
    flags=Flags.WRITE | Flags.DENYOOM,
    group="hyperloglog",
    since="2.8.9",
    complexity="O(N) for N keys",
    keys=_MERGE_KEYS,  # the source keys are optional but start at a fixed position
)
def pfmerge(ctx: Context, target: bytes, *names: bytes) -> Any:
    """Merges HyperLogLogs into one, created if it does not exist."""
    registers, dense = _united(ctx, (target, *names))
    data = _find(ctx, target)
    made = data is None
    if data is None:
        data = new_sketch()
    if dense and is_sparse(data):
        become_dense(data)
    merge(data, registers, ctx.config.hll_sparse_max_bytes)
    if made:
        ctx.create(target, _stored(data))
    else:
        ctx.db.put(target, _stored(data))
    ctx.touch(target, "pfadd")
    return OK


@command(
    "PFDEBUG",
    value("subcommand"),
    key("key", KeyUse.RW | KeyUse.ACCESS),
    flags=Flags.WRITE | Flags.DENYOOM | Flags.ADMIN,
    group="hyperloglog",
    since="2.8.9",
    complexity="N/A",
    doc_flags=Doc.SYSCMD,
)
def pfdebug(ctx: Context, verb: bytes, name: bytes) -> Any:
    """Shows the registers or the encoding of a HyperLogLog."""
    data = _find(ctx, name)
    if data is None:
        raise ReplyError("ERR The specified key does not exist")
    match verb.upper():
        case b"GETREG":
            _densify(ctx, name, data)
            return list(registers_of(data))
        case b"DECODE":
            if not is_sparse(data):
                raise ReplyError("ERR HLL encoding is not sparse")
            return decoded(data).encode()
        case b"ENCODING":
            return Simple("sparse" if is_sparse(data) else "dense")
        case b"TODENSE":
            return 1 if _densify(ctx, name, data) else 0
    raise ReplyError(f"ERR Unknown PFDEBUG subcommand '{to_text(verb)}'")


def _densify(ctx: Context, name: bytes, data: bytearray) -> bool:
    """Make the HyperLogLog at a key dense; False if it already was."""
    if not is_sparse(data):
        return False
    become_dense(data)
    ctx.db.put(name, data)
    ctx.touch(name, None)
    return True


#: How many elements PFSELFTEST adds, and the tolerance: five times the standard error.
_TESTED: Final = 4096
_TOLERANCE: Final = 5 * 1.04 / 128


@command(
    "PFSELFTEST",
    flags=Flags.ADMIN,
    group="hyperloglog",
    reach=Reach.NODE,
    since="2.8.9",
    complexity="N/A",
    doc_flags=Doc.SYSCMD,
)
def pfselftest(ctx: Context) -> Any:
    """Tests that both encodings hold the same registers and that the estimates are accurate."""
    sparse, dense = new_sketch(), new_sketch()
    become_dense(dense)
    done, count = 0, 1
    while count <= _TESTED:
        elements = [b"%d" % number for number in range(done, count)]
        add(sparse, elements, ctx.config.hll_sparse_max_bytes)
        add(dense, elements, 0)
        registers = registers_of(dense)
        if registers != registers_of(sparse):
            raise ReplyError("ERR TESTFAILED dense and sparse registers are not the same")
        estimate = cardinality(registers)
        if abs(estimate - count) > max(1.0, count * _TOLERANCE):
            raise ReplyError(f"ERR TESTFAILED Too big error. card:{count} abserr:{abs(estimate - count)}")
        done, count = count, count * 2
    return OK
