"""Encoding settings: compression and node size."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import lru_cache
from typing import TYPE_CHECKING

from ...values import listpack
from ...values.lists import SAFETY, SIZES
from . import opcodes
from .primitives import compressed_blob, length_bytes, plain_blob, plain_string, short_string

if TYPE_CHECKING:
    from ...config import Config

_PACKED = length_bytes(opcodes.PACKED)


@dataclass(frozen=True, slots=True)
class Packing:
    """The encoders' settings: the functions that write strings and packed blobs, and the node size."""

    text: Callable[[bytes], bytes]
    blob: Callable[[bytes], bytes]
    node_bytes: int
    node_count: int
    compressed: bool = True  #: whether ``text`` and ``blob`` try to compress
    valkey: bool = False  #: in Valkey's own form where the two differ

    @classmethod
    def of(cls, config: Config, *, valkey: bool = False, compress: bool = True) -> Packing:
        """The settings for the current ``rdbcompression`` and ``list-max-listpack-size``."""
        return _packing(config.list_max_listpack_size, compress and config.rdbcompression, valkey)

    def node(self, parts: list[bytes]) -> bytes:
        """A list node built from encoded elements."""
        return _PACKED + self.blob(listpack.wrap(parts, len(parts)))


@lru_cache(maxsize=8)
def _packing(fill: int, compressed: bool, valkey: bool) -> Packing:
    return Packing(
        text=short_string if compressed else plain_string,
        blob=compressed_blob if compressed else plain_blob,
        node_bytes=SIZES[min(-fill, len(SIZES)) - 1] if fill < 0 else SAFETY,
        node_count=1 << 62 if fill < 0 else max(1, fill),
        compressed=compressed,
        valkey=valkey,
    )
