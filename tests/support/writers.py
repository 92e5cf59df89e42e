"""Clients that continuously write all data types, as load for replication and import tests."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Sequence
from random import Random
from types import TracebackType
from typing import Final, Self

from .processes import Server
from .wire import Word

BATCH: Final = 20
#: Seconds between batches, which leaves CPU time for the follower on a small machine.
PAUSE: Final = 0.03
#: Keys per type. There are few, so that most writes hit an existing value.
NAMES: Final = 300
TAGS: Final = 40
_LONG: Final = "x" * 200

Requests = list[tuple[Word, ...]]


def _strings(dice: Random, key: str, other: str) -> Requests:
    return [
        dice.choice(
            [
                ("SET", f"s:{key}", dice.randrange(1000)),
                ("SET", f"s:{key}", dice.randrange(1000), "PX", dice.randrange(50, 3000)),
                ("INCR", f"n:{key}"),
                ("APPEND", f"a:{key}", "more"),
                ("GETEX", f"s:{key}", "EX", 1000),
                ("MSET", f"s:{key}", 1, f"s:{other}", 2),
                ("DEL", f"s:{key}", f"s:{other}", f"a:{key}"),
                ("BITOP", "OR", f"b:{key}", f"s:{other}", f"s:{key}"),
            ]
        )
    ]


def _collections(dice: Random, key: str, other: str) -> Requests:
    field, number = f"f{dice.randrange(20)}", dice.randrange(100)
    return [
        dice.choice(
            [
                ("HSET", f"h:{key}", field, number),
                ("HINCRBY", f"h:{key}", "count", 1),
                ("HDEL", f"h:{key}", field),
                ("RPUSH", f"l:{key}", number, _LONG),
                ("LPOP", f"l:{key}", 3),
                ("LMOVE", f"l:{key}", f"l:{other}", "LEFT", "RIGHT"),
                ("SADD", f"m:{key}", number, field),
                ("SPOP", f"m:{key}"),
                ("SUNIONSTORE", f"m:{key}", f"m:{key}", f"m:{other}"),
                ("ZADD", f"z:{key}", number, field),
                ("ZINCRBY", f"z:{key}", 1.5, field),
                ("ZPOPMIN", f"z:{key}"),
                ("XADD", f"x:{key}", "MAXLEN", "~", 50, "*", field, number),
                ("PFADD", f"p:{key}", number),
            ]
        )
    ]


def _sessions(dice: Random, key: str, other: str) -> Requests:
    """Keys with short TTLs that are refreshed."""
    name = f"session:{key}"
    return dice.choice(
        [
            [("HSET", name, f"f{dice.randrange(9)}", dice.randrange(9)), ("PEXPIRE", name, dice.randrange(20, 4000))],
            [("PEXPIRE", name, dice.randrange(20, 4000))],
            [("PERSIST", name)],
            [("RENAME", name, f"session:{other}")],
            [("COPY", name, f"session:{other}", "REPLACE")],
        ]
    )


def _together(dice: Random, key: str, other: str) -> Requests:
    script = "redis.call('INCR', KEYS[1]); redis.call('RPUSH', KEYS[2], ARGV[1]); redis.call('LTRIM', KEYS[2], -9, -1)"
    return dice.choice(
        [
            [("MULTI",), ("INCR", f"n:{key}"), ("LPUSH", f"l:{key}", 1), ("SREM", f"m:{other}", 1), ("EXEC",)],
            [("EVAL", script, 2, f"n:{key}", f"t:{key}", dice.randrange(9))],
        ]
    )


KINDS: Final[Sequence[Callable[[Random, str, str], Requests]]] = (_strings, _collections, _sessions, _together)


class Writers:
    """Runs one writer thread per server during a ``with`` block.

    ``slots``: the keys of a command share a hash tag. Errors are ignored.
    """

    def __init__(self, servers: Sequence[Server], seed: int, *, slots: bool = False) -> None:
        self._servers = servers
        self._seed = seed
        self._slots = slots
        self._over = threading.Event()
        self._threads = [threading.Thread(target=self._write, args=(at,)) for at in range(len(servers))]
        self.written = 0

    def __enter__(self) -> Self:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self._over.set()
        for server in self._servers:
            with contextlib.suppress(OSError), server.client() as client:
                client("CLIENT", "UNPAUSE")  # otherwise a paused writer would block the exit
        for thread in self._threads:
            thread.join()

    def _write(self, at: int) -> None:
        dice = Random(f"{self._seed}/{at}")
        while not self._over.is_set():
            try:
                with self._servers[at].client(timeout=120) as client:
                    while not self._over.is_set():
                        batch = self.requests(dice)
                        client.pipeline(batch)
                        self.written += len(batch)
                        self._over.wait(PAUSE)
            except OSError:
                self._over.wait(0.05)  # it has died, or is not up yet

    def requests(self, dice: Random) -> Requests:
        """The next batch of requests."""
        batch: Requests = []
        for _ in range(BATCH):
            key, other = (str(dice.randrange(NAMES)) for _ in range(2))
            if self._slots:
                tag = dice.randrange(TAGS)
                key, other = f"{{{tag}}}{key}", f"{{{tag}}}{other}"
            batch += dice.choice(KINDS)(dice, key, other)
        return batch
