"""The history: the AOFs that rewrites and full syncs have replaced, from which the data of an earlier second can be
rebuilt. Times are Unix seconds."""

import json
from collections.abc import Callable, Iterable, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any, Final, Protocol

#: A replication offset that no write reaches.
NO_LIMIT: Final = 1 << 62
#: The most bytes that a node reads for one request.
READ_MAX: Final = 1 << 18


@dataclass(frozen=True, slots=True)
class Period:
    """One AOF, whose files have the data as they were at the end of each second from ``begins`` to before ``ends``."""

    begins: int
    ends: int = 0
    files: tuple[str, ...] = ()  #: in the order of loading
    sizes: tuple[int, ...] = ()  #: of those first files that only the history has
    shard: str = ""
    #: A failover has discarded the writes after this replication offset. It is -1 if that may be all of them.
    last_offset: int = NO_LIMIT
    ends_with_full_sync: bool = False

    @property
    def name(self) -> str:
        """What identifies it on its node, also once it has moved into the history."""
        return f"{self.begins}-{self.files[0]}"

    @property
    def size(self) -> int:
        """The bytes that it takes on the disk."""
        return sum(self.sizes)

    def covers(self, second: int) -> bool:
        """Whether it can have the data of this second."""
        return self.begins <= second < self.ends and self.last_offset >= 0

    def packed(self) -> bytes:
        """Its form in a file and in a reply."""
        return json.dumps(asdict(self)).encode()

    @classmethod
    def unpack(cls, packed: bytes) -> Period:
        """The reverse of ``packed``. Unknown fields are skipped. Raises ValueError."""
        try:
            found: dict[str, Any] = json.loads(packed)
            numbers = {name: int(found[name]) for name in ("begins", "ends", "last_offset")}
            files, sizes = tuple(map(str, found["files"])), tuple(map(int, found["sizes"]))
            shard, is_synced = str(found["shard"]), bool(found["ends_with_full_sync"])
            period = cls(files=files, sizes=sizes, shard=shard, ends_with_full_sync=is_synced, **numbers)
        except (KeyError, TypeError, OverflowError, RecursionError) as error:
            raise ValueError(f"it is no description of an AOF: {error!r}") from None
        if not period.files or any("/" in name for name in period.files):
            raise ValueError("it names no files of its folder")
        return period

    def cut_at(self, offset: int) -> Period:
        """Without the writes after a replication offset."""
        return replace(self, last_offset=min(self.last_offset, offset))


def earliest(periods: Iterable[Period]) -> int | None:
    """The first second that any of them covers."""
    return min((period.begins for period in periods if period.last_offset >= 0), default=None)


class HistoryPort(Protocol):
    """The node's side."""

    @property
    def since(self) -> int | None:
        """The first second for which the history or the present AOF has the data of the node's shard."""

    def periods(self) -> Sequence[Period]:
        """Those of the history, the oldest first, and that of the present AOF if it has timestamps."""

    def read(self, period: str, file: str, offset: int, done: Callable[[bytes | OSError], None]) -> None:
        """Read up to ``READ_MAX`` bytes of a file in the background."""

    def erase(self) -> int:
        """Delete the history, and return how many AOFs it had. Raises OSError."""
