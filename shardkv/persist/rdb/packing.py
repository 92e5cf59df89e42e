"""Encoding settings: compression, and whose format."""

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
    long_back_lengths: bool = False  #: for Redis before 8.8 and Valkey before 9.1; see ``listpack.back_length``

    @classmethod
    def of(
        cls, config: Config, *, valkey: bool = False, compress: bool = True, long_back_lengths: bool = False
    ) -> Packing:
        """The settings for the current ``rdbcompression``."""
        return _packing(compress and config.rdbcompression, valkey, long_back_lengths)


@cache
def _packing(compressed: bool, valkey: bool, long_back_lengths: bool) -> Packing:
    if compressed:
        return Packing(short_string, compressed_blob, True, valkey, long_back_lengths)
    return Packing(plain_string, plain_blob, False, valkey, long_back_lengths)
