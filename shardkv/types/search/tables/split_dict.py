"""A mapping from keys, terms, tags or groups."""

from collections.abc import Hashable, Iterator
from typing import Any, Final

#: A prime, so that the keys of one part do not share the low bits of their hashes, which the dict itself uses.
_PARTS: Final = 61
_FREED_PER_SLICE: Final = 1024


class SplitDict[V]:
    """Dicts that grow one at a time: doubling a single one with a million entries would block the node for 40 ms."""

    __slots__ = ("parts",)

    def __init__(self) -> None:
        self.parts: list[dict[Any, V]] = [{} for _ in range(_PARTS)]  #: by the remainder of the key's hash

    def __len__(self) -> int:
        return sum(map(len, self.parts))

    def __contains__(self, key: object) -> bool:
        return key in self.parts[hash(key) % _PARTS]

    def __getitem__(self, key: Hashable) -> V:
        return self.parts[hash(key) % _PARTS][key]

    def __setitem__(self, key: Hashable, value: V) -> None:
        self.parts[hash(key) % _PARTS][key] = value

    def get(self, key: Hashable) -> V | None:
        """The value of a key, or None."""
        return self.parts[hash(key) % _PARTS].get(key)

    def pop(self, key: Hashable) -> V | None:
        """Remove and return the value of a key, if it has one."""
        return self.parts[hash(key) % _PARTS].pop(key, None)

    def take_apart(self) -> Iterator[None]:
        """Remove all entries, in slices."""
        freed = 0
        for part in self.parts:
            while len(part) > _FREED_PER_SLICE:
                for _ in range(_FREED_PER_SLICE):
                    part.popitem()
                yield
            freed += len(part)
            part.clear()
            if freed >= _FREED_PER_SLICE:
                freed = 0
                yield
