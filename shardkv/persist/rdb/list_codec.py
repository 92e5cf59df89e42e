"""Lists to bytes and back."""

from collections.abc import Iterator
from itertools import groupby
from typing import TYPE_CHECKING, Final

from ...values import listpack
from ...values.corruption import Malformed
from ...values.lists import ListValue
from ...values.packs import LIST, Pack, adopt
from ...values.quicklist import COUNT_MAX
from . import opcodes, ziplist
from .faults import EmptyValue
from .packing import Packing
from .primitives import length_bytes, read_length, read_string
from .rows import read_count, read_list_nodes, read_packed, read_strings

if TYPE_CHECKING:
    from ...config import Config

#: Elements of a list from this size on are not packed into nodes.
_PLAIN_MIN: Final = 1 << 30
_PACKED: Final = length_bytes(opcodes.PACKED)
_PLAIN: Final = length_bytes(opcodes.PLAIN)


def encode_list(value: ListValue, out: list[bytes], packing: Packing) -> int:
    """A list in nodes of listpacks."""
    out += encode_nodes(value, packing)
    return opcodes.LIST_QUICKLIST_2


def encode_nodes(value: ListValue, packing: Packing) -> Iterator[bytes]:
    """The number of nodes, and then one at a time."""
    yield length_bytes(sum(1 if node.size < listpack.DISPUTED_MIN else len(_divide(node)) for node in value.nodes))
    for node in value.nodes:
        for part in (node,) if node.size < listpack.DISPUTED_MIN else _divide(node):
            yield _PLAIN + packing.text(part) if isinstance(part, bytes) else _PACKED + packing.blob(bytes(part))


def _divide(node: Pack) -> list[Pack | bytes]:
    """The elements of a node that must be plain, and listpacks of the others."""
    parts: list[Pack | bytes] = []
    for plain, run in groupby(node, _is_plain):
        elements = list(run)
        parts += elements if plain else (Pack(LIST, elements),)
    return parts


def _is_plain(element: bytes) -> bool:
    return len(element) > _PLAIN_MIN or listpack.is_disputed(element)


def decode_list(data: bytes, at: int, config: Config) -> tuple[ListValue, int]:
    """Type 1: a sequence of strings."""
    count, at = read_count(data, at)
    elements, at = read_strings(data, at, count)
    return ListValue.of(elements, config.list_max_listpack_size), at


def decode_list_ziplist(data: bytes, at: int, config: Config) -> tuple[ListValue, int]:
    """Type 10: one ziplist."""
    elements, at = read_packed(data, at, ziplist.decode)
    return ListValue.of(elements, config.list_max_listpack_size), at


def decode_quicklist(data: bytes, at: int, config: Config) -> tuple[ListValue, int]:
    """Type 14: nodes that are ziplists."""
    count, at = read_length(data, at)
    elements: list[bytes] = []
    for _ in range(count):
        blob, at = read_string(data, at)
        elements += ziplist.decode(blob)
    if not elements:
        raise EmptyValue(at)
    return ListValue.of(elements, config.list_max_listpack_size), at


def decode_quicklist_2(data: bytes, at: int, config: Config) -> tuple[ListValue, int]:
    """Type 18: nodes that are listpacks, or one element."""
    fill = config.list_max_listpack_size
    if large := read_list_nodes(data, at):
        packs, end = large
        return ListValue.of_nodes(packs, fill), end
    count, at = read_length(data, at)
    nodes: list[Pack] = []
    for _ in range(count):
        kind, at = read_length(data, at)
        blob, at = read_string(data, at)
        if not blob:
            raise Malformed("an empty list node")
        if kind == opcodes.PLAIN:
            nodes.append(Pack(LIST, (blob,)))
        elif kind != opcodes.PACKED:
            raise Malformed(f"unknown list node kind {kind}")
        elif (node := adopt(LIST, blob, COUNT_MAX, 0)) is not None:
            nodes.append(node)
        else:
            elements = listpack.decode(blob)
            nodes += (Pack(LIST, elements[first : first + COUNT_MAX]) for first in range(0, len(elements), COUNT_MAX))
    if not nodes:
        raise EmptyValue(at)
    return ListValue.of_nodes(nodes, fill), at
