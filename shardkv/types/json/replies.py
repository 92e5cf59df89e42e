"""Turns values into replies, in steps: JSON text, optionally formatted, or nested RESP.

The final copy of an array reply is one step, even if it has many megabytes.
"""

from collections.abc import Iterable, Iterator
from io import BytesIO
from typing import Final

from ...errors import ReplyError
from ...resp.encoder import encode
from ...resp.replies import Encoded, Reply, Simple
from . import access
from .codec import number, pattern, unquoted
from .nodes import AT_ONCE, BOOLEANS, CONTAINERS, MAX_SIZE, NUMBERS, OBJECT, STRING, Node, Steps, Tree, size_of

#: Levels of nesting in a RESP reply; the encoder and many clients are recursive.
MAX_REPLY_DEPTH: Final = 128
#: Bytes that are copied in one step, and the weight of the elements that are encoded in one.
_STEP: Final = 32 * 1024
_BATCH: Final = 8 * 1024


def _check_size(size: int) -> None:
    if size > MAX_SIZE:
        raise ReplyError("ERR the reply would be larger than 2 GB")


def _joined(pieces: Iterable[bytes]) -> Steps[bytes]:
    out, unpaused = BytesIO(), 0
    for piece in pieces:
        unpaused += out.write(piece) + 32
        if unpaused > _STEP:
            _check_size(out.tell())
            unpaused = 0
            yield
    return out.getvalue()


def as_text(node: Node, indent: bytes = b"", newline: bytes = b"", space: bytes = b"") -> Steps[bytes]:
    """The JSON text of a value."""
    _check_size(size_of(node))
    if indent or newline or space:
        return (yield from _joined(_formatted(access.chunks(node), indent, newline, space)))
    return access.text_of(node) if size_of(node) <= AT_ONCE else (yield from _joined(access.chunks(node)))


def _formatted(chunks: Iterable[bytes], indent: bytes, newline: bytes, space: bytes) -> Iterator[bytes]:
    tokens = pattern(rb'"(?:[^"\\]++|\\.)*+"|\[\]|\{\}|[^][{},:]+|.').findall
    depth, in_string, colon = 0, False, b":" + space
    for chunk in chunks:
        if in_string or chunk == b'"':
            in_string ^= chunk == b'"'
            yield chunk
            continue
        for token in tokens(chunk):
            if token in (b",", b"[", b"{"):
                depth += token != b","
                yield token + newline + indent * depth
            elif token in (b"]", b"}"):
                depth -= 1
                yield newline + indent * depth + token
            else:
                yield colon if token == b":" else token


class Elements:
    """Collects an array or map reply. A long one is encoded as it grows, because encoding it at once would stall."""

    __slots__ = ("_count", "_encoded", "_pending", "_resp3", "_size", "_weight")

    def __init__(self, resp3: bool) -> None:
        self._resp3 = resp3
        self._pending: list[Reply] = []
        self._encoded: list[bytes] = []
        self._count = self._size = self._weight = 0

    def add(self, reply: Reply, size: int = 0) -> bool:
        """Adds an element that was made from ``size`` bytes of JSON. Returns whether it is time for a pause."""
        self._pending.append(reply)
        self._weight += size + 8
        if self._weight < _BATCH or len(self._pending) + self._count == 1:
            return False
        self._flush()
        return True

    def result(self, *, mapping: bool = False) -> Steps[Reply]:
        """The reply. The elements of a ``mapping`` (RESP3 only) are names and values in turn."""
        if not self._encoded:
            return dict(zip(self._pending[::2], self._pending[1::2], strict=True)) if mapping else self._pending
        self._flush()
        header = b"%%%d\r\n" % (self._count // 2) if mapping else b"*%d\r\n" % self._count
        return Encoded((yield from _joined([header, *self._encoded])))

    def _flush(self) -> None:
        self._encoded.append(b"".join([encode(reply, self._resp3) for reply in self._pending]))
        self._count += len(self._pending)
        self._size += len(self._encoded[-1])
        self._pending, self._weight = [], 0
        _check_size(self._size)


def as_resp(node: Node, *, resp3: bool, native: bool, depth: int = MAX_REPLY_DEPTH) -> Steps[Reply]:
    """A value in RESP3's own types if ``native``, else as JSON.RESP has it: a container starts with its bracket."""
    kind = node[0]
    if kind in NUMBERS:
        return number(node)
    if kind in BOOLEANS:
        return node == b"true" if native else Simple(access.text_of(node).decode())
    if kind == STRING:
        if isinstance(node, Tree):
            return (yield from _joined(unquoted(page) for page in access.leaves(node) if isinstance(page, bytes)))
        return unquoted(node)
    if kind not in CONTAINERS:
        return None
    if not depth:
        raise ReplyError(f"ERR the reply would have more than {MAX_REPLY_DEPTH} levels of nesting")
    elements = Elements(resp3)
    if not native:
        elements.add(Simple(chr(kind)))
    for key, child in access.children(node):
        reply = yield from as_resp(child, resp3=resp3, native=native, depth=depth - 1)
        due = isinstance(key, bytes) and elements.add(unquoted(key), len(key))
        if elements.add(reply, size_of(child)) or due:
            yield
    return (yield from elements.result(mapping=native and kind == OBJECT))


def in_format(node: Node, form: bytes) -> Steps[Reply]:
    """A value in a FORMAT: EXPAND gives RESP3, EXPAND1 does so only for numbers, booleans and null."""
    if form == b"EXPAND" or (form == b"EXPAND1" and node[0] not in b'[{"'):
        return as_resp(node, resp3=True, native=True)
    return as_text(node)
