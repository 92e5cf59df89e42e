"""What Redis gained from 8.4 to 8.8: 73 recorded scenarios of 8.8.0, and its command table."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from shardkv.config import Config
from shardkv.persist.rdb.payload import dump, load, unsealed
from tests.support import recordings
from tests.support.engine_client import EngineClient, decode
from tests.support.oracle import Redis88
from tests.support.processes import Node, wait_for
from tests.support.recordings import Difference

from .versions import described_elsewise

RECORDING = Path(__file__).with_name("redis-8.8.jsonl.gz")


def _same_value(want: bytes, have: bytes) -> bool:
    body = unsealed(decode(want))
    return body is not None and dump(load(*body, Config()), Config()) == decode(have)


def _without_last_id(stream: list[list[bytes]]) -> list[list[bytes]]:
    return [words[:-1] if words[0] == b"XCLAIM" else words for words in stream if b"CREATECONSUMER" not in words]


KNOWN = [
    Difference("Redis 8.12 reaches the elements beyond a gap", "array: ARLASTITEMS", "ARLASTITEMS y 100"),
    Difference(
        "Redis 8.12 has the event class b",
        request="CONFIG SET notify-keyspace-events Q",
        accept=lambda want, have: want.replace(b"aSTIV", b"abSTIV") == have,
    ),
    Difference(
        "propagated as commands that older replicas know",
        request="DELEX|MSETEX|SET .* (?i:IF)",
        aspect="stream",
        accept=lambda want, have: bool(want and have),
    ),
    Difference(
        "duplicates are not propagated",
        aspect="stream",
        accept=lambda want, have: not have and want[0][0] == b"XADD" and b"*" in want[0],
    ),
    Difference(
        "each XCLAIM carries the group's position so far, as in 8.2",
        request="XREADGROUP|EXEC",
        aspect="stream",
        accept=lambda want, have: _without_last_id(want) == _without_last_id(have),
    ),
    Difference(
        "a new consumer is propagated even if it gets an entry",
        request="X(AUTO)?CLAIM",
        aspect="stream",
        accept=lambda want, have: b"CREATECONSUMER" in have[1] and have[2:-1] in (want, want[1:-1]),
    ),
    Difference(
        "reading pending entries again propagates their new delivery counts",
        request="XREADGROUP .* STREAMS s 0$",
        aspect="stream",
        accept=lambda want, have: not want and {words[0] for words in have} <= {b"MULTI", b"XCLAIM", b"EXEC"},
    ),
    Difference("names are in lower case", request="VRANGE", accept=lambda want, have: want.lower() == have.lower()),
    Difference("SCAN goes by slots", request="SCAN", accept=lambda want, have: sorted(want) == sorted(have)),
    Difference("array elements are written as strings", request="DUMP", accept=_same_value),
    Difference(
        "slices have no capacity that depends on their history",
        request="ARINFO d FULL",
        accept=lambda want, have: want[:-3] == have[:-3],
    ),
    Difference("n, o and c are kept", request="CONFIG GET notify", accept=lambda want, have: b"STIVnoc" in have),
    Difference(
        "every metric can be enabled at runtime", request="CONFIG [GS]ET cluster-slot-stats-enabled($| yes| net mem)"
    ),
    Difference("Valkey's URI is a choice too", request="CONFIG SET tls-auth-clients-user name"),
    Difference("help texts are our own", request="HOTKEYS HELP$"),
]


def test_scenarios_without_a_cluster() -> None:
    recordings.check(RECORDING, KNOWN, only="^(?!cluster:)")


@pytest.mark.wire
def test_scenarios_in_a_cluster(cluster_nodes: Callable[..., list[Node]]) -> None:
    (node,) = cluster_nodes(1)
    with node.client() as client:
        client.must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        wait_for(lambda: b"cluster_state:ok" in client.must("CLUSTER", "INFO"), 20)
        for scenario in recordings.load(RECORDING, "^cluster:"):
            client.must("FLUSHALL")
            for at, words in enumerate(recordings.to_bytes(scenario["cmds"])):
                if words[2:] != [b"cluster-slot-stats-enabled", b"yes"]:  # Redis refuses it at runtime
                    want, have = recordings.to_bytes(scenario["replies"][at]), client.raw(*words)
                    assert recordings.same_reply(want, have, varies=at in scenario.get("varies", ())), (words, have)


@pytest.mark.wire
def test_every_command_is_described_as_by_redis(redis88: Redis88) -> None:
    ours = EngineClient()
    differing: dict[str, Any] = {}
    with redis88.client() as theirs:
        for name in map(bytes.decode, theirs.must("COMMAND", "LIST")):
            (want,), (have,) = (decode(side.raw("COMMAND", "INFO", name)) for side in (theirs, ours))
            assert have is not None, name
            if want[:-1] != have[:-1] and name.lower() not in described_elsewise(redis88):
                differing[name] = [pair for pair in zip(want[:-1], have[:-1], strict=True) if pair[0] != pair[1]]
    assert not differing, "\n".join(map(str, differing.items()))
