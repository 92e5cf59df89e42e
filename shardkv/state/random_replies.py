"""Replies of many random elements with repeats: the negative count of SRANDMEMBER and its kin."""

from collections.abc import Generator, Sequence
from typing import Any, Final

from ..errors import OutOfRange
from ..resp.encoder import encode
from ..resp.replies import NO_REPLY, EncodedParts, Pairs
from .context import Context

#: Up to this count, or the collection's length, elements are drawn from the collection one by one.
_FEW: Final = 4096
#: The bytes of reply that are drawn between two chances to pause.
_PORTION: Final = 1 << 16


def is_many(count: int, length: int) -> bool:
    """Whether ``draw_many`` is the cheaper way to draw from a collection of this length."""
    return count > max(_FEW, length)


def draw_many(ctx: Context, count: int, elements: Sequence[Any], *, pairs: bool = False) -> Any:
    """The reply with ``count`` of the elements. Raises ReplyError if it would exceed ``proto-max-bulk-len``."""
    if not ctx.admits(count):
        return NO_REPLY
    return ctx.run_steps(_draw(ctx, count, elements, pairs))


def _draw(ctx: Context, count: int, elements: Sequence[Any], pairs: bool) -> Generator[None, None, Any]:
    resp3, at_once = ctx.resp3, ctx.inside
    flat = pairs and not resp3
    encoded: list[bytes] = []
    for element in elements:
        encoded.append(
            b"".join(encode(part, resp3) for part in element)
            if flat
            else encode(list(element) if pairs else element, resp3)
        )
        if not len(encoded) % 256:
            yield
    mean_size = sum(map(len, encoded)) / len(encoded)
    if count * mean_size > ctx.config.proto_max_bulk_len:
        raise OutOfRange("ERR value is out of range: the reply would be larger than proto-max-bulk-len")
    if at_once:
        drawn = ctx.rng.choices(elements, k=count)
        return Pairs(drawn) if pairs else drawn
    parts, portion = [b"*%d\r\n" % (2 * count if flat else count)], int(_PORTION / mean_size) + 1
    for left in range(count, 0, -portion):
        parts.append(b"".join(ctx.rng.choices(encoded, k=min(left, portion))))
        yield
    return EncodedParts(parts)
