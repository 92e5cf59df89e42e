"""A module as written for version 1 of the interface. Never edit it: every later version has to run it."""

from collections.abc import Iterator
from hashlib import blake2b
from typing import Annotated, Self

from shardkv.module import Between, Changes, Context, Malformed, Module, Reader, Reads, Value, Writer

module = Module("seen", version="1.0.0", api=1)


class Filter(Value, name="seen-bits", version=1):  # nine characters: how RDB files name the type
    __slots__ = ("bits", "hashes")

    def __init__(self, bits: bytearray, hashes: int) -> None:
        self.bits, self.hashes = bits, hashes

    def save(self, out: Writer) -> None:
        out.number(self.hashes)
        out.text(self.bits)

    @classmethod
    def load(cls, source: Reader, version: int) -> Self:
        hashes, bits = source.number(), source.text()
        if not bits or hashes > 64:
            raise Malformed("a filter without bits, or with too many hashes")
        return cls(bytearray(bits), hashes)

    def places(self, item: bytes) -> Iterator[tuple[int, int]]:
        digest = blake2b(item, digest_size=16).digest()
        first, second = int.from_bytes(digest[:8]), int.from_bytes(digest[8:])
        return (divmod((first + turn * second) % (8 * len(self.bits)), 8) for turn in range(self.hashes))


@module.command("SEEN.ADD")
def add(ctx: Context, key: Changes, item: bytes, *, size: Annotated[int, Between(1, 1 << 29)] = 4096) -> bool:
    """Adds an item to a filter, which is created with ``size`` bytes. Returns whether the item is new."""
    held = ctx.edit(key, Filter, lambda: Filter(bytearray(size), 7))
    new = [(byte, bit) for byte, bit in held.places(item) if not held.bits[byte] >> bit & 1]
    for byte, bit in new:
        held.bits[byte] |= 1 << bit
    if new:
        ctx.touch(key, "seen.add")
    return bool(new)


@module.command("SEEN.HAS")
def has(ctx: Context, key: Reads, item: bytes) -> bool:
    """Returns whether an item was probably added."""
    held = ctx.read(key, Filter)
    return held is not None and all(held.bits[byte] >> bit & 1 for byte, bit in held.places(item))
