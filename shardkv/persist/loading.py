"""Loading progress, as INFO reports it while clients get LOADING."""

from dataclasses import dataclass


@dataclass(slots=True)
class LoadProgress:
    """A file or stream that is being loaded. Sizes in bytes, ``started`` in Unix seconds."""

    started: int
    total: int
    used_memory: int = 0  #: the writer's used memory, if the file records it
    loaded: int = 0

    @property
    def percent(self) -> float:
        """How much of it is loaded."""
        return 100 * self.loaded / (self.total + 1)

    def seconds_left(self, now: int) -> int:
        """An estimate from the progress so far. As in Redis, 1 until there is any."""
        passed = now - self.started
        return passed * (self.total - self.loaded) // (self.loaded + 1) if passed else 1
