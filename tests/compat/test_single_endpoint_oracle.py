"""Random commands on random keys get the same replies from three shards as from a standalone server.

A reply may also be that of a standalone node: where that differs from Redis's is the subject of ``test_differential``.
"""

import os
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import replace
from random import Random

import pytest
from shardkv_testing.cluster import Cluster

from shardkv.commands import TABLE
from shardkv.declaration.flags import Flags
from shardkv.declaration.spec import Command
from shardkv.resp.reply_cutter import elements
from tests.compat.machine.pools import ALL_KEYS
from tests.compat.machine.profiles import redis_profile
from tests.compat.machine.sequences import draw
from tests.support.oracle import SETTINGS, Redis
from tests.support.processes import Node
from tests.support.wire import Client, request

pytestmark = pytest.mark.wire

SEED = int(os.environ.get("SEED", "1"))
#: Words that make a result depend on the clock.
TIMED = {b"EX", b"PX", b"EXAT", b"PXAT", b"*", b"IDLE"}
UNORDERED = {"sinter", "sunion", "sdiff", "smembers", "keys"}
#: Runs any request inside a script, without declaring its keys.
IN_A_SCRIPT = b"return redis.pcall(unpack(ARGV))"
Words = list[bytes]


def is_comparable(command: Command) -> bool:
    if command.name in ("keys", "dbsize"):
        return True
    by_chance = "nondeterministic_output" in command.tips and command.name != "xadd"
    timed = "expire" in command.name or command.name.endswith("setex") or "claim" in command.name
    other = command.group in ("pubsub", "transactions") or command.parent in ("object", "xinfo") or command.asks
    return bool(command.keys) and not (by_chance or timed or other)


def requests(name: str, keys: dict[bytes, bytes]) -> Iterator[tuple[Command, Words]]:
    """Random requests, of which about half can have several keys."""
    profile = redis_profile()
    some = [command for command in profile.commands if is_comparable(command)]
    several = [command for command in some if command.first != command.last or not command.simple_range]
    for step in draw(replace(profile, commands=(TABLE["multi"], *some, *several * 2)), name, 150).steps:
        command = TABLE.get(step.words[0].decode("latin-1").lower())
        words = [keys.get(word, word) for word in step.words]
        timed = not TIMED.isdisjoint(word.upper() for word in words)
        if command in some and command.fewest <= len(words) <= command.most and (not timed or command.name == "keys"):
            yield command, words


def comparable(command: Command, reply: bytes) -> object:
    return sorted(elements(reply)) if command.name in UNORDERED and reply[0] in b"*~" else reply


def outcome(client: Client, batch: list[tuple[Command, Words]], way: str) -> list[object]:
    """The replies to requests that are sent by themselves, as a pipeline, as a transaction, or each inside a script."""
    if way == "exec":
        for words in ([b"MULTI"], *(words for _, words in batch)):
            client.raw(*words)
        reply = client.raw("EXEC")  # Redis 7.0 may refuse to queue a later option
        replies = [reply] * len(batch) if reply.startswith(b"-") else elements(reply)
    elif way == "pipeline":
        client.send_bytes(b"".join(request(*words) for _, words in batch))
        replies = [client.read_raw() for _ in batch]
    else:
        replies = [client.raw(*(["EVAL", IN_A_SCRIPT, 0] * (way == "script")), *words) for _, words in batch]
    return [comparable(command, reply) for (command, _), reply in zip(batch, replies, strict=True)]


@pytest.mark.parametrize("sequences", [12, pytest.param(600, marks=pytest.mark.long)])
def test_three_shards_answer_random_commands_as_one_server(sequences: int) -> None:
    with (
        Cluster(shards=3, replicas=1, single_endpoint=True, enable_debug_command="yes") as cluster,
        Node(**SETTINGS) as node,
        Redis(**SETTINGS) as oracle,
    ):
        for number in range(sequences):
            name = f"{SEED}:{number}"
            dice, entry, resp3 = Random(name), cluster.nodes[number % 6], number % 4 > 1
            keys = {key: key + b":%d" % dice.randrange(1000) for key in ALL_KEYS}
            with ExitStack() as stack:
                ours = stack.enter_context(Client(entry.host, entry.port, resp3))
                alone, theirs = (stack.enter_context(server.client(resp3)) for server in (node, oracle))
                for client in (ours, alone, theirs):
                    client.must("FLUSHALL")
                left = list(requests(name, keys))
                while left:
                    batch, left = left[: (size := dice.randrange(1, 5))], left[size:]
                    blocks = any(Flags.BLOCKING in command.flags for command, _ in batch)
                    way = "exec" if blocks else dice.choice(["plain", "pipeline", "exec", "script"])
                    got, *expected = (outcome(client, batch, way) for client in (ours, alone, theirs))
                    for at, (_, words) in enumerate(batch):
                        assert got[at] in [each[at] for each in expected], f"seed {name}, {way}: {words}"
                assert ours("WAIT", 1, 10_000) == 1
                assert_same_data(cluster, alone, list(keys.values()), name)


def assert_same_data(cluster: Cluster, alone: Client, keys: Words, name: str) -> None:
    """Each key of the standalone node is on one primary and its replica, and nothing else is."""
    held = [node.request("DEBUG", "DIGEST-VALUE", *keys) for node in cluster.nodes]
    for key, expected, digests in zip(
        keys, alone.must("DEBUG", "DIGEST-VALUE", *keys), zip(*held, strict=True), strict=True
    ):
        found = [digest for digest in digests if digest.strip("0")]
        assert found == [expected] * (2 if expected.strip("0") else 0), f"seed {name}: {key!r}"
