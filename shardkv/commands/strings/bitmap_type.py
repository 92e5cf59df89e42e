"""Chooses between a string and the bitmap type for the bit commands.

Only the node that a client writes to applies ``bitmap-default-roaring``. It tells its replicas and its AOF of the
choice with BITCONVERT and BITROAROP, which clients cannot call.
"""

from ...declaration.flags import CHANGE, Flags
from ...declaration.grammar import key
from ...declaration.spec import TABLE, command
from ...errors import WrongType
from ...keyspace.slots import key_slot
from ...resp.replies import OK, Simple
from ...state.context import STRING_TYPES, Context
from ...values.bitmaps import BitmapValue
from ...values.bits import Text, bit_text

type Bits = Text | BitmapValue


def read_bits(ctx: Context, name: bytes) -> Bits | None:
    """The string or bitmap at a key, for a reading command. Raises WrongType."""
    held = ctx.lookup_read(name)
    if held is None or type(held) is BitmapValue:
        return held
    if type(held) not in STRING_TYPES:
        raise WrongType
    return bit_text(held)


def length_of(bits: Bits) -> int:
    """The length in bytes."""
    return bits.length if isinstance(bits, BitmapValue) else len(bits)


def makes_bitmaps(ctx: Context) -> bool:
    """Whether the option applies to the running write."""
    return ctx.config.bitmap_default_roaring and not ctx.applying_stream


def writable_bitmap(ctx: Context, name: bytes, last: int) -> tuple[BitmapValue, bool] | None:
    """The bitmap at a key, long enough for bit ``last``, and whether it was grown, created or converted. None if the
    write concerns a string. Raises ReplyError."""
    converts = not ctx.db.extended or type(ctx.glance(name)) is not BitmapValue
    if converts:
        if not makes_bitmaps(ctx):
            return None
        _convert(ctx, name)
        ctx.replicate(b"BITCONVERT", name)
        ctx.replicate(*ctx.words)
    held = ctx.lookup_write(name, BitmapValue)
    assert held is not None
    before, held.length = held.length, max(held.length, (last >> 3) + 1)
    return held, converts or before < held.length


def _convert(ctx: Context, name: bytes) -> None:
    held = ctx.find_string(name)
    if held is None:
        ctx.create(name, BitmapValue())
    else:
        ctx.db.values[key_slot(name)].put(name, BitmapValue.of(bit_text(held)))
        ctx.db.note_extended(name)
        ctx.notify(name, "type_changed")


def refuse_clients(ctx: Context) -> None:
    """Raise ReplyError unless the command comes from a primary, an AOF or a slot migration."""
    if not ctx.applying_stream:
        raise ctx.commands.names.unknown(ctx.words, known=False)


@command("BITCONVERT", key("key", CHANGE), flags=Flags.WRITE, group="bitmap", since="8.12.0")
def bitconvert(ctx: Context, name: bytes) -> Simple:
    """An internal command that turns a string into a bitmap, or creates an empty bitmap."""
    refuse_clients(ctx)
    if type(ctx.glance(name)) is not BitmapValue:
        _convert(ctx, name)
        ctx.touch(name, None)
    return OK


TABLE["bitconvert"].internal = True
