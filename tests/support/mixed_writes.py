"""Clients that continuously write all data types, as load for replication and import tests."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from random import Random
from typing import Final

from .processes import Server
from .wire import Client, Word
from .writers import Writer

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


def _write(dice: Random, slots: bool, client: Client, numbers: range) -> range:
    batch: Requests = []
    for _ in numbers:
        key, other = (str(dice.randrange(NAMES)) for _ in range(2))
        if slots:
            tag = dice.randrange(TAGS)
            key, other = f"{{{tag}}}{key}", f"{{{tag}}}{other}"
        batch += dice.choice(KINDS)(dice, key, other)
    client.pipeline(batch)
    return numbers


@contextmanager
def mixed_writes(servers: Sequence[Server], seed: int, *, slots: bool = False) -> Iterator[list[Writer]]:
    """One writer for each server. ``slots``: the keys of a command share a hash tag. Errors are ignored."""
    with ExitStack() as stack:
        writers = []
        for at, server in enumerate(servers):
            write = partial(_write, Random(f"{seed}/{at}"), slots)
            writers.append(
                stack.enter_context(Writer(partial(server.client, timeout=120), write, batch=BATCH, pause=PAUSE))
            )
        try:
            yield writers
        finally:
            for writer in writers:
                writer.ask_to_stop()
            for server in servers:
                with suppress(OSError), server.client() as client:
                    client("CLIENT", "UNPAUSE")  # otherwise a paused writer would block the exit
