"""Clients that write to every shard of a cluster without pause, and remember what was acknowledged when.

A writer sets a new key each time and never the same twice, so what is missing afterwards was lost, whichever node owns
the slot by then.
"""

from collections.abc import Iterable, Sequence
from contextlib import ExitStack
from functools import partial
from typing import Self

from redis.backoff import ConstantBackoff, NoBackoff
from redis.cluster import RedisCluster
from redis.exceptions import RedisClusterException, RedisError
from redis.retry import Retry

from tests.support.namespaces import Network, Side
from tests.support.writers import Writer

PAUSE = 0.002  # seconds between two writes
READ_BACK = 500


def connect(addresses: Sequence[tuple[str, int]], retry: Retry | None = None) -> RedisCluster:
    """redis-py's cluster client, with its defaults except for short timeouts and a single retry."""
    retry = retry or Retry(NoBackoff(), 1)
    last: Exception | None = None
    for host, port in addresses:
        try:
            return RedisCluster(host=host, port=port, socket_timeout=0.5, socket_connect_timeout=0.5, retry=retry)
        except (RedisError, RedisClusterException, OSError, IndexError, KeyError, AttributeError) as error:
            last = error
    raise AssertionError(f"no node answers: {last}")


class Shard(Writer):
    """One shard's writes from one side."""

    def __init__(self, addresses: Sequence[tuple[str, int]], tag: str, side: Side, network: Network | None) -> None:
        super().__init__(partial(connect, addresses), self._set, pause=PAUSE, place=network and network.inside(side))
        self.tag, self.side = tag, side

    def key(self, number: int) -> str:
        """The key of a write."""
        return f"{{{self.tag}}}:{self.side}:{number}"

    def _set(self, client: RedisCluster, numbers: range) -> Iterable[int]:
        try:
            client.set(self.key(numbers[0]), numbers[0])
        except RedisError, RedisClusterException, OSError:
            return ()  # the client recovers by itself
        except (IndexError, KeyError, AttributeError) as error:
            raise ConnectionError("redis-py's table of nodes is empty") from error
        return numbers


class Load(ExitStack):
    """One writer per shard during the ``with`` block; on a ``network`` one more for the first, on the left side."""

    def __init__(
        self, addresses: Sequence[tuple[str, int]], tags: Sequence[str], network: Network | None = None
    ) -> None:
        super().__init__()
        self.shards = [Shard(addresses, tag, "right", network) for tag in tags]
        if network is not None:
            self.shards.append(Shard(addresses, tags[0], "left", network))
        self._addresses = list(addresses)

    def __enter__(self) -> Self:
        for shard in self.shards:
            self.enter_context(shard)
        return self

    def wrote_on(self, cut_at: float, healed_at: float) -> float:
        """Seconds for which writes on the left side were acknowledged after that was cut off."""
        (left,) = (shard for shard in self.shards if shard.side == "left")
        return max([0.0, *(when - cut_at for _, when in left.acknowledged if cut_at <= when < healed_at)])

    def lost(self) -> dict[str, int]:
        """How many acknowledged writes are not there, by tag. The load must have been stopped."""
        counts = {shard.tag: 0 for shard in self.shards}
        for shard, _ in self.missing():
            counts[shard.tag] += 1
        return counts

    def missing(self) -> list[tuple[Shard, float]]:
        """The acknowledged writes that are not there, with the time of each. The load must have been stopped."""
        missing: list[tuple[Shard, float]] = []
        # On a busy machine the nodes may take each other for failed once more, for a moment.
        with connect(self._addresses, Retry(ConstantBackoff(0.5), 60)) as client:
            for shard in self.shards:
                for start in range(0, len(shard.acknowledged), READ_BACK):
                    portion = shard.acknowledged[start : start + READ_BACK]
                    values = client.mget_nonatomic([shard.key(number) for number, _ in portion])
                    missing += [
                        (shard, when)
                        for (number, when), value in zip(portion, values, strict=True)
                        if value != str(number).encode()
                    ]
        return missing
