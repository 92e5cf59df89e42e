"""What came after Redis 7.0 in the data: replicas of redis-server 8.2 and Valkey 9.1, and those two as replicas."""

from contextlib import ExitStack

import pytest

from tests.support.oracle import SETTINGS, RedisOfWheel, Valkey
from tests.support.processes import Node, Server, wait_for
from tests.support.replication import digests_agree, fill, link_is_up, link_to, replication
from tests.support.wire import Client, Word

pytestmark = pytest.mark.wire

PAIRS = [(RedisOfWheel, Node), (Node, RedisOfWheel), (Valkey, Node), (Node, Valkey)]
OPTIONS = {**SETTINGS, "repl_diskless_sync_delay": 0}
FAR = 4_000_000_000_000


def fill_newer(client: Client, seed: int, *, valkey: bool) -> None:
    """Hashes whose fields have times, groups with pending entries, and vector sets, which Valkey has not."""
    requests: list[tuple[Word, ...]] = [("XGROUP", "CREATE", "x", f"late{seed}", "0")]
    for number in range(20 * seed, 20 * seed + 20):
        requests += [
            ("HSET", "timed", f"f{number}", number, f"g{number}", number),
            ("HPEXPIREAT", "timed", FAR + number, "FIELDS", 1, f"f{number}"),
            ("HSETEX", "timed", "PXAT", FAR, "FIELDS", 1, f"h{number}", number),
            ("XREADGROUP", "GROUP", f"late{seed}", f"reader{number % 3}", "COUNT", 1, "STREAMS", "x", ">"),
        ]
        if valkey:
            continue
        place = ("VALUES", 3, number, number * number % 17, 1)
        requests += [
            ("VADD", "int8", *place, f"e{number}", "SETATTR", f'{{"number":{number}}}'),
            ("VADD", "floats", *place, f"e{number}", "NOQUANT", "M", 4),
            ("VADD", "bits", *place, f"e{number}", "BIN"),
        ]
    if not valkey:
        requests += [("VREM", "int8", f"e{20 * seed}"), ("VSETATTR", "int8", f"e{20 * seed + 1}", "")]
    for words in requests:
        client.must(*words)


def agree(one: Client, two: Client, *, valkey: bool) -> bool:
    """Whether both have the same data. Valkey's digest of a hash says nothing of the times of its fields."""
    if not valkey:
        return digests_agree(one, two)
    keys = sorted(key for key in one.must("KEYS", "*") if key != b"timed")
    assert one.must("DEBUG", "DIGEST-VALUE", *keys) == two.must("DEBUG", "DIGEST-VALUE", *keys)
    assert sorted(one.must("HGETALL", "timed")) == sorted(two.must("HGETALL", "timed"))
    return True


def nearest(client: Client, key: str) -> dict[Word, Word]:
    """All elements of a vector set with their similarity to a vector; equal ones have no order."""
    reply = client.must("VSIM", key, "VALUES", 3, 3, 4, 1, "WITHSCORES", "TRUTH", "COUNT", 100)
    return dict(zip(reply[::2], reply[1::2], strict=True))


@pytest.mark.parametrize(
    "kinds", PAIRS, ids=["redis-8.2-to-node", "node-to-redis-8.2", "valkey-9.1-to-node", "node-to-valkey-9.1"]
)
def test_data_of_every_kind_goes_over_whole_and_so_does_what_follows(kinds: tuple[type[Server], type[Server]]) -> None:
    valkey = Valkey in kinds
    with ExitStack() as stack:
        primary, replica = (stack.enter_context(kind(**OPTIONS)) for kind in kinds)
        one, two = stack.enter_context(primary.client()), stack.enter_context(replica.client())
        fill(one, 0)
        fill_newer(one, 0, valkey=valkey)
        link_to(primary, two)
        wait_for(lambda: agree(one, two, valkey=valkey), 10)
        fill(one, 1)
        fill_newer(one, 1, valkey=valkey)
        wait_for(lambda: agree(one, two, valkey=valkey), 10)
        one.must("CLIENT", "KILL", "TYPE", "replica")
        fill_newer(one, 2, valkey=valkey)
        wait_for(lambda: link_is_up(two) and agree(one, two, valkey=valkey), 10)
        assert replication(one, "stats")["sync_full"] == "1"
        asked: list[tuple[Word, ...]] = [
            ("HPEXPIRETIME", "timed", "FIELDS", 3, "f1", "g1", "h1"),
            ("XPENDING", "x", "late1"),
            ("XINFO", "GROUPS", "x"),
        ]
        if not valkey:
            for name in ("int8", "floats", "bits"):
                assert nearest(one, name) == nearest(two, name)
            asked += [("VGETATTR", "int8", "e5"), ("VEMB", "bits", "e7"), ("VCARD", "int8")]
        for words in asked:
            assert one.must(*words) == two.must(*words), words
