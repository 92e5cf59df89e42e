"""A scalable Bloom filter: layers of growing capacity, each with half the error rate of the one before."""

from collections.abc import Iterator
from struct import Struct
from typing import TYPE_CHECKING, Final, Self

from ....module import Malformed, Reader, Writer
from ..buffers import zeroed_bytes
from ..chunks import load_requests
from ..compiled import loops_of
from ..limits import MAX_COUNT, MAX_UINT32
from ..sketch import Sketch
from .layer import Layer

if TYPE_CHECKING:
    from . import loops_pure as loops
else:
    loops = loops_of(__package__)

_SCALING, _NONSCALING = 5, 13  #: the stored option bits
_HEADER: Final = Struct("<QIII")
_LAYER_HEADER: Final = Struct("<QQQddIQB")
_OBJECT_BYTES, _LAYER_BYTES = 160, 280  #: of Python objects, without the bit arrays


class BloomFilter(Sketch, name="MBbloom--", version=4):
    """The value of a BF key."""

    __slots__ = ("expansion", "layers", "nbytes", "scaling")

    def __init__(self, expansion: int, scaling: bool) -> None:
        self.expansion, self.scaling = expansion, scaling
        self.layers: list[Layer] = []
        self.nbytes = 0  #: of all bit arrays

    def append(self, layer: Layer) -> None:
        """Add a layer, and allocate its bit array unless it has one."""
        layer.data = layer.data or zeroed_bytes(layer.nbytes)
        self.layers.append(layer)
        self.nbytes += layer.nbytes

    def add(self, item: bytes) -> bool | None:
        """Whether the item is new; None, with no change, if it needs another layer."""
        return loops.bloom_add(self.layers, item)

    def __contains__(self, item: bytes) -> bool:
        return loops.bloom_contains(self.layers, item)

    @property
    def items(self) -> int:
        """How many items were added."""
        return sum(layer.items for layer in self.layers)

    @property
    def capacity(self) -> int:
        """How many items fit into the present layers."""
        return sum(layer.capacity for layer in self.layers)

    @property
    def arrays(self) -> list[bytearray]:
        """The bit arrays, oldest first."""
        return [layer.data for layer in self.layers]

    def memory(self, samples: int | None = None) -> int:
        return _OBJECT_BYTES + _LAYER_BYTES * len(self.layers) + self.nbytes

    # ---- snapshots and chunks

    def _fields(self) -> tuple[int, int, int, int]:
        return self.items, len(self.layers), _SCALING if self.scaling else _NONSCALING, self.expansion

    @classmethod
    def _from_fields(cls, items: int, layers: list[Layer], options: int, expansion: int) -> Self:
        if options not in (_SCALING, _NONSCALING):
            raise Malformed("unsupported options of a Bloom filter")
        if expansion > MAX_UINT32 or (options == _SCALING and not expansion):
            raise Malformed("invalid expansion of a Bloom filter")
        if items != sum(one.items for one in layers) or not 0 < sum(one.capacity for one in layers) <= MAX_COUNT:
            raise Malformed("the counts of a Bloom filter do not match its sub-filters")
        return cls(expansion, options == _SCALING)

    def save(self, out: Writer) -> None:
        """Write the counts and options, then each layer with its bit array."""
        for field in self._fields():
            out.number(field)
        for layer in self.layers:
            out.number(layer.capacity)
            out.real(layer.error)
            out.number(layer.hashes)
            out.real(layer.bits_per_item)
            out.number(layer.bits)
            out.number(0)
            out.text(layer.data)
            out.number(layer.items)

    @classmethod
    def load(cls, source: Reader, version: int) -> Self:
        """Read a filter and validate all that the kernels rely on."""
        cls.check_version(version)
        items, count, options, expansion = (source.number() for _ in range(4))
        layers = [_load_layer(source) for _ in range(count)]
        bloom = cls._from_fields(items, layers, options, expansion)
        for layer in layers:
            bloom.append(layer)
        return bloom

    def header(self) -> bytes:
        """The first chunk of BF.SCANDUMP."""
        return _HEADER.pack(*self._fields()) + b"".join(
            _LAYER_HEADER.pack(it.nbytes, it.bits, it.items, it.error, it.bits_per_item, it.hashes, it.capacity, 0)
            for it in self.layers
        )

    @classmethod
    def from_header(cls, header: bytes) -> tuple[Self, list[Layer]]:
        """An empty filter and the layers to append to it; nothing large is allocated. Raises Malformed."""
        if len(header) < _HEADER.size:
            raise Malformed("the header is too short")
        items, count, options, expansion = _HEADER.unpack_from(header)
        if len(header) != _HEADER.size + count * _LAYER_HEADER.size:
            raise Malformed("the header does not match its number of sub-filters")
        layers = [_unpack_layer(header, offset) for offset in range(_HEADER.size, len(header), _LAYER_HEADER.size)]
        return cls._from_fields(items, layers, options, expansion), layers

    def rewrite(self, key: bytes) -> Iterator[list[bytes]]:
        return load_requests(b"BF.LOADCHUNK", key, self.header(), self.arrays)


def _load_layer(source: Reader) -> Layer:
    layer = Layer(source.number(), source.real(), source.number(), source.real(), source.number())
    log2_bits, layer.data, layer.items = source.number(), bytearray(source.text()), source.number()
    layer.check(len(layer.data), log2_bits)
    return layer


def _unpack_layer(header: bytes, offset: int) -> Layer:
    nbytes, bits, items, error, bits_per_item, hashes, capacity, log2_bits = _LAYER_HEADER.unpack_from(header, offset)
    layer = Layer(capacity, error, hashes, bits_per_item, bits)
    layer.items = items
    layer.check(nbytes, log2_bits)
    return layer
