"""Encoding settings: compression, and whose format."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import cache
from typing import TYPE_CHECKING

from .primitives import compressed_blob, plain_blob, plain_string, short_string

if TYPE_CHECKING:
    from ...config import Config


@dataclass(frozen=True, slots=True)
class Packing:
    """The encoders' settings: the functions that write strings and packed blobs."""

    text: Callable[[bytes], bytes]
    blob: Callable[[bytes], bytes]
    compressed: bool = True  #: whether ``text`` and ``blob`` try to compress
    valkey: bool = False  #: in Valkey's own form where the two differ

    @classmethod
    def of(cls, config: Config, *, valkey: bool = False, compress: bool = True) -> Packing:
        """The settings for the current ``rdbcompression``."""
        return _packing(compress and config.rdbcompression, valkey)


@cache
def _packing(compressed: bool, valkey: bool) -> Packing:
    if compressed:
        return Packing(short_string, compressed_blob, valkey=valkey)
    return Packing(plain_string, plain_blob, compressed=False, valkey=valkey)
