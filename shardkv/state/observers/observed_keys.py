"""The keys that clients watch or are blocked on, so that a write to any other key costs one lookup at most."""

from .interests import Interest, Interests


class ObservedKeys:
    """Keys of all databases count alike."""

    __slots__ = ("_interests", "counts", "declared")

    def __init__(self, interests: Interests) -> None:
        self._interests = interests
        self.counts: dict[bytes, int] = {}  #: of observers
        self.declared = False

    def add(self, key: bytes) -> None:
        """Count one more observer of a key."""
        self.counts[key] = self.counts.get(key, 0) + 1
        if not self.declared:
            self.declared = True
            self._interests.declare(Interest.OBSERVED_KEYS, True)

    def remove(self, key: bytes) -> None:
        """Count one observer less."""
        left = self.counts[key] - 1
        if left:
            self.counts[key] = left
        else:
            del self.counts[key]

    def tick(self) -> None:
        """Withdraw the interest if no key is observed. That waits for a tick, since workers block again at once."""
        if self.declared and not self.counts:
            self.declared = False
            self._interests.declare(Interest.OBSERVED_KEYS, False)
