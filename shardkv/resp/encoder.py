"""Encodes replies as RESP2 or RESP3. ``replies`` lists the mapping of Python types."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import chain, groupby, islice
from typing import Any, Final

from ..errors import ReplyError
from ..utf8 import to_bytes
from .numbers import format_double
from .replies import (
    NO_REPLY,
    BigNumber,
    DoubleText,
    Encoded,
    EncodedParts,
    Named,
    NullArray,
    Pairs,
    Push,
    Reply,
    SetReply,
    Simple,
    Verbatim,
)

TABLE_SIZE: Final = 1024

BULK_HEADER: Final[list[bytes]] = [b"$%d\r\n" % length for length in range(TABLE_SIZE)]
"""Bulk string headers by length."""
INTEGER: Final[list[bytes]] = [b":%d\r\n" % value for value in range(TABLE_SIZE)]
"""Integer replies by value."""
ARRAY_HEADER: Final[list[bytes]] = [b"*%d\r\n" % length for length in range(TABLE_SIZE)]
"""Array headers by length."""

LARGE: Final = 64 * 1024
"""Longer strings are sent without copying; a copy of 512 MB takes a quarter of a second."""

CRLF: Final = b"\r\n"
OK_BYTES: Final = b"+OK\r\n"
QUEUED_BYTES: Final = b"+QUEUED\r\n"
NULL2: Final = b"$-1\r\n"
NULL3: Final = b"_\r\n"
NULL_ARRAY2: Final = b"*-1\r\n"
EMPTY_ARRAY: Final = b"*0\r\n"
TRUE3: Final = b"#t\r\n"
FALSE3: Final = b"#f\r\n"

#: The separator between two bulk strings, by the length of the second.
_BETWEEN: Final[list[bytes]] = [b"\r\n" + header for header in BULK_HEADER]
#: Only arrays of at least this length are checked for the all-bulk-strings fast path.
_MANY: Final = 16
#: The pieces of a longer aggregate are joined after so many elements. Each would take several times its size.
_BLOCK: Final = 1024
_ONLY_BYTES: Final = {bytes}

_LINE_ENDS: Final = bytes.maketrans(b"\r\n", b"  ")


def encode(reply: Reply, resp3: bool) -> bytes:
    """The bytes of ``reply`` in RESP3 or else RESP2; ``b""`` for NO_REPLY. Raises TypeError for other types."""
    kind = type(reply)
    if kind is bytes:
        size = len(reply)
        return b"%b%b\r\n" % (BULK_HEADER[size] if size < TABLE_SIZE else b"$%d\r\n" % size, reply)
    if kind is int:
        return INTEGER[reply] if 0 <= reply < TABLE_SIZE else b":%d\r\n" % reply
    if reply is None:
        return NULL3 if resp3 else NULL2
    parts: list[bytes] = []
    encode_into(parts, reply, resp3)
    return parts[0] if len(parts) == 1 else b"".join(parts)


def respond(out: list[bytes], reply: Reply, resp3: bool) -> None:
    """Append the encoded ``reply`` to the output without copying large strings. Raises TypeError for other types."""
    kind = type(reply)
    if kind is bytes:
        size = len(reply)
        if size > LARGE:
            out += (b"$%d\r\n" % size, reply, CRLF)
        else:
            out.append(b"%b%b\r\n" % (BULK_HEADER[size] if size < TABLE_SIZE else b"$%d\r\n" % size, reply))
    elif kind is int:
        out.append(INTEGER[reply] if 0 <= reply < TABLE_SIZE else b":%d\r\n" % reply)
    elif reply is None:
        out.append(NULL3 if resp3 else NULL2)
    else:
        parts: list[bytes] = []  # separate, so that a failed encoding sends nothing
        encode_into(parts, reply, resp3)
        out += parts


def encode_into(parts: list[bytes], reply: Reply, resp3: bool) -> None:
    """Appends the bytes of ``reply`` to ``parts``, in pieces. Raises TypeError for other types."""
    worker = _WORKERS.get(type(reply))
    if worker is None:
        worker = _find_worker(reply)
    worker(parts, reply, resp3)


def encode_bulks(items: Sequence[bytes], sizes: set[int]) -> bytes:
    """Fast path for an array of ``bytes`` with these sizes. The encoding is the same in both protocols."""
    count = len(items)
    if not count:
        return EMPTY_ARRAY
    if max(sizes) >= TABLE_SIZE:
        parts: list[bytes] = [b"*%d" % count]
        for item in items:
            parts.append(b"\r\n$%d\r\n" % len(item))
            parts.append(item)
    elif len(sizes) == 1:
        between = _BETWEEN[sizes.pop()]
        return b"*%d%b%b\r\n" % (count, between, between.join(items))
    else:
        parts = [b"*%d" % count] * (2 * count + 1)
        parts[1::2] = [_BETWEEN[len(item)] for item in items]
        parts[2::2] = items
    parts.append(CRLF)
    return b"".join(parts)


def encode_error(text: str) -> bytes:
    """An error reply. Line ends become spaces; lone surrogates are the bytes they stand for."""
    return b"-%b\r\n" % to_bytes(text).translate(_LINE_ENDS)


def _bulk(parts: list[bytes], reply: bytes, resp3: bool) -> None:
    size = len(reply)
    parts.append(BULK_HEADER[size] if size < TABLE_SIZE else b"$%d\r\n" % size)
    parts.append(reply)
    parts.append(CRLF)


def _bytearray(parts: list[bytes], reply: bytearray, resp3: bool) -> None:
    # A copy, since the value may change before the parts are joined.
    _bulk(parts, bytes(reply), resp3)


def _integer(parts: list[bytes], reply: int, resp3: bool) -> None:
    parts.append(INTEGER[reply] if 0 <= reply < TABLE_SIZE else b":%d\r\n" % reply)


def _null(parts: list[bytes], reply: None, resp3: bool) -> None:
    parts.append(NULL3 if resp3 else NULL2)


def _boolean(parts: list[bytes], reply: bool, resp3: bool) -> None:
    if resp3:
        parts.append(TRUE3 if reply else FALSE3)
    else:
        parts.append(INTEGER[reply])


def _double(parts: list[bytes], reply: float, resp3: bool) -> None:
    text = format_double(reply)
    if resp3:
        parts.append(b",%b\r\n" % text)
    else:
        _bulk(parts, text, resp3)


def _simple(parts: list[bytes], reply: Simple, resp3: bool) -> None:
    text = to_bytes(reply)
    parts.append(b"+%b\r\n" % text.translate(_LINE_ENDS))


def _error(parts: list[bytes], reply: ReplyError, resp3: bool) -> None:
    parts.append(encode_error(reply.text))


def _encoded(parts: list[bytes], reply: Encoded, resp3: bool) -> None:
    parts.append(reply)


def _encoded_parts(parts: list[bytes], reply: EncodedParts, resp3: bool) -> None:
    parts += reply


def _sentinel(parts: list[bytes], reply: object, resp3: bool) -> None:
    if reply is NullArray:
        parts.append(NULL3 if resp3 else NULL_ARRAY2)
    else:
        assert reply is NO_REPLY, reply


def _elements(parts: list[bytes], items: Iterable[Any], resp3: bool) -> None:
    """The elements of an aggregate, with the two most common kinds unrolled."""
    append = parts.append
    for item in items:
        kind = type(item)
        if kind is bytes:
            size = len(item)
            append(BULK_HEADER[size] if size < TABLE_SIZE else b"$%d\r\n" % size)
            append(item)
            append(CRLF)
        elif kind is int:
            append(INTEGER[item] if 0 <= item < TABLE_SIZE else b":%d\r\n" % item)
        else:
            worker = _WORKERS.get(kind)
            if worker is None:
                worker = _find_worker(item)
            worker(parts, item, resp3)


def _aggregate(parts: list[bytes], sign: bytes, size: int, items: Iterable[Any], resp3: bool) -> None:
    """Append an aggregate's header and its elements. Many elements are joined into blocks as they are read."""
    parts.append(b"%b%d\r\n" % (sign, size))
    if size <= _BLOCK:
        _elements(parts, items, resp3)
        return
    rest = iter(items)
    while block := list(islice(rest, _BLOCK)):
        pieces: list[bytes] = []
        _array(pieces, block, resp3)
        pieces[0] = pieces[0].partition(CRLF)[2]  # without the block's own header
        if max(map(len, pieces)) <= LARGE:
            parts.append(b"".join(pieces))
        else:
            for is_large, run in groupby(pieces, lambda piece: len(piece) > LARGE):
                alike = list(run)
                parts += alike if is_large else [b"".join(alike)]


def _array(parts: list[bytes], reply: Sequence[Any], resp3: bool) -> None:
    size = len(reply)
    if size > _BLOCK:
        _aggregate(parts, b"*", size, reply, resp3)
        return
    if size >= _MANY and set(map(type, reply)) == _ONLY_BYTES:
        sizes = set(map(len, reply))
        if max(sizes) <= LARGE:
            parts.append(encode_bulks(reply, sizes))
            return
    parts.append(ARRAY_HEADER[size] if size < TABLE_SIZE else b"*%d\r\n" % size)
    _elements(parts, reply, resp3)


def _map(parts: list[bytes], reply: Mapping[Any, Any], resp3: bool) -> None:
    sign, size = (b"%", len(reply)) if resp3 else (b"*", 2 * len(reply))
    _aggregate(parts, sign, size, chain.from_iterable(reply.items()), resp3)


def _set(parts: list[bytes], reply: SetReply, resp3: bool) -> None:
    _aggregate(parts, b"~" if resp3 else b"*", len(reply.members), reply.members, resp3)


def _pairs(parts: list[bytes], reply: Pairs, resp3: bool) -> None:
    if resp3:
        _aggregate(parts, b"*", len(reply.items), reply.items, resp3)
    else:
        _aggregate(parts, b"*", 2 * len(reply.items), chain.from_iterable(reply.items), resp3)


def _named(parts: list[bytes], reply: Named, resp3: bool) -> None:
    if resp3:
        _aggregate(parts, b"%", len(reply.items), chain.from_iterable(reply.items), resp3)
    else:
        _aggregate(parts, b"*", len(reply.items), reply.items, resp3)


def _verbatim(parts: list[bytes], reply: Verbatim, resp3: bool) -> None:
    if resp3:
        parts.append(b"=%d\r\n%b:%b\r\n" % (len(reply.text) + 4, reply.format, reply.text))
    else:
        _bulk(parts, reply.text, resp3)


def _double_text(parts: list[bytes], reply: DoubleText, resp3: bool) -> None:
    if resp3:
        parts.append(b",%b\r\n" % reply.digits)
    else:
        _bulk(parts, reply.digits, resp3)


def _big_number(parts: list[bytes], reply: BigNumber, resp3: bool) -> None:
    if resp3:
        parts.append(b"(%b\r\n" % reply.digits)
    else:
        _bulk(parts, reply.digits, resp3)


def _push(parts: list[bytes], reply: Push, resp3: bool) -> None:
    parts.append(b"%b%d\r\n" % (b">" if resp3 else b"*", len(reply.items)))
    _elements(parts, reply.items, resp3)


_Worker = Callable[[list[bytes], Any, bool], None]

_WORKERS: Final[dict[type, _Worker]] = {
    bytes: _bulk,
    int: _integer,
    type(None): _null,
    Simple: _simple,
    list: _array,
    tuple: _array,
    dict: _map,
    float: _double,
    bool: _boolean,
    bytearray: _bytearray,
    SetReply: _set,
    Pairs: _pairs,
    Named: _named,
    Verbatim: _verbatim,
    BigNumber: _big_number,
    DoubleText: _double_text,
    Push: _push,
    Encoded: _encoded,
    EncodedParts: _encoded_parts,
    ReplyError: _error,
    type(NullArray): _sentinel,
}

_FALLBACK: Final = (ReplyError, Encoded, Simple, bytes, bytearray, bool, int, float, dict, list, tuple)
"""Bases in the order they are tried for a type that has no encoder of its own."""


def _find_worker(reply: Reply) -> _Worker:
    for base in _FALLBACK:
        if isinstance(reply, base):
            return _WORKERS[base]
    raise TypeError(f"no reply: {type(reply).__name__}")
