"""A digest of a stream's entries for which only the nodes that have changed are decoded. No I/O."""

from typing import Final

from msgpack import Packer
from xxhash import xxh3_64_intdigest, xxh3_128_intdigest

from shardkv.values.listpack import Listpack
from shardkv.values.streams.nodes import Node
from shardkv.values.streams.value import StreamValue

#: The sums of so many nodes are remembered. A node has a hundred entries by default.
_REMEMBERED_MAX: Final = 100_000

_remembered: Final[dict[int, int]] = {}
_pack: Final = Packer().pack


def entries_digest(stream: StreamValue) -> int:
    """The sum of the entries' digests, which does not depend on how a server has divided them into nodes."""
    total = 0
    for node in stream.nodes:
        if not isinstance(node.data, Listpack):
            total += _sum_of(stream, node)
            continue
        identity = xxh3_128_intdigest(node.first.to_bytes(16) + node.data)
        if identity not in _remembered:
            if len(_remembered) >= _REMEMBERED_MAX:
                _remembered.clear()
            _remembered[identity] = _sum_of(stream, node)
        total += _remembered[identity]
    return total % 2**64


def _sum_of(stream: StreamValue, node: Node) -> int:
    entries = stream.range(node.first, node.last)
    return sum(xxh3_64_intdigest(number.to_bytes(16) + _pack(words)) for number, words in entries)
