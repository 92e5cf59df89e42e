"""Lists to bytes and back."""

from __future__ import annotations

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
from .rows import read_count, read_packed, read_strings

if TYPE_CHECKING:
    from ...config import Config

#: Elements of a list from this size on are not packed into nodes.
_PLAIN_MIN: Final = 1 << 30
_PACKED: Final = length_bytes(opcodes.PACKED)
_PLAIN: Final = length_bytes(opcodes.PLAIN)


def encode_list(value: ListValue, out: list[bytes], packing: Packing) -> int:
    """A list in nodes of listpacks."""
    nodes: list[bytes] = []
    for node in value.nodes:
        if node.size < listpack.DISPUTED_MIN:
            nodes.append(_PACKED + packing.blob(bytes(node)))
            continue
        for plain, run in groupby(node, _is_plain):
            if plain:
                nodes += (_PLAIN + packing.text(element) for element in run)
            else:
                nodes.append(_PACKED + packing.blob(bytes(Pack(LIST, list(run)))))
    out.append(length_bytes(len(nodes)))
    out += nodes
    return opcodes.LIST_QUICKLIST_2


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
