"""No request path leaks memory."""

from collections.abc import Callable
from itertools import cycle, islice
from pathlib import Path

import pytest

from tests.support.processes import Node
from tests.support.wire import Client, request

pytestmark = [pytest.mark.wire, pytest.mark.long]

#: Requests of each kind, and warm-up requests before the first measurement.
OPERATIONS = 1_000_000
WARM = 200_000
BATCH = 2_000
#: What the allocator may keep, in bytes: an object lost with every hundredth request would take more.
GROWTH_MOST = 512 << 10
END = b"the very last reply"

#: Requests one after the other, which leave the keys as they were; ``_`` stands for a space inside a word.
KINDS = {
    "strings": """
        SET a 1 | GET a | INCR a | INCRBYFLOAT a 0.5 | APPEND a 7 | GETRANGE a 0 1 | SETEX b 100 v |
        MSET a 1 b 2 a 3 | MGET a b c | GETDEL b | SET a word NX GET | SETRANGE a 3 xyz | STRLEN a | DEL a
    """,
    "keys": """
        SET a 1 | EXPIRE a 100 | TTL a | PERSIST a | TYPE a | EXISTS a b | RENAME a b | COPY b a | UNLINK a b |
        SCAN 0 | RANDOMKEY | TOUCH a
    """,
    "bits": """
        SETBIT b 900 1 | GETBIT b 900 | BITCOUNT b | BITPOS b 1 | BITFIELD b INCRBY u8 16 3 | BITOP NOT c b |
        PFADD p a b | PFCOUNT p | DEL b c
    """,
    "hashes": """
        HSET h f 1 g 2 | HGET h f | HMGET h f g x | HINCRBY h f 3 | HGETALL h | HKEYS h | HEXISTS h g | HLEN h |
        HSETNX h i v | HDEL h f g i
    """,
    "lists": """
        RPUSH l a b c | LPUSH l d | LRANGE l 0 -1 | LINDEX l 1 | LSET l 1 x | LMOVE l m LEFT RIGHT | LLEN l |
        LTRIM l 0 1 | LPOP l | RPOP l | LPOP m
    """,
    "sets": """
        SADD s a b 3 | SISMEMBER s a | SMEMBERS s | SCARD s | SADD t 3 4 | SINTER s t | SUNIONSTORE u s t |
        SMOVE s t a | SPOP u | SREM s b 3 | DEL t u
    """,
    "sorted sets": """
        ZADD z 1 a 2 b 3.5 c | ZSCORE z a | ZRANGE z 0 -1 WITHSCORES | ZRANK z b | ZINCRBY z 2 a |
        ZRANGEBYSCORE z 1 3 | ZCOUNT z 1 3 | ZPOPMIN z | ZADD y 1 a | ZUNIONSTORE x 2 z y | ZREM z a b c | DEL x y
    """,
    "streams": """
        XADD x MAXLEN 20 * f v | XGROUP CREATE x g 0 MKSTREAM | XREADGROUP GROUP g c COUNT 5 STREAMS x > |
        XPENDING x g | XRANGE x - + COUNT 3 | XLEN x | XACK x g 1-1 | XTRIM x MAXLEN 5 | DEL x
    """,
    "transactions": """
        MULTI | SET a 1 | INCR a | LPUSH l a | GET a | EXEC | DEL l | WATCH a | MULTI | GET a | DISCARD
    """,
    "scripts": """
        EVAL return_redis.call('SET',KEYS[1],ARGV[1]) 1 a v | EVAL return_{redis.call('GET',KEYS[1]),1,'x'} 1 a |
        EVAL return_redis.pcall('LPUSH',KEYS[1],'x') 1 a
    """,
    "messages": """
        PUBLISH c hello | SPUBLISH c hello | ECHO hello | PING
    """,
    "refusals": """
        SET a 1 | LPUSH a x | HGET a f | INCR a x | NOSUCH thing | SET a 1 NX XX | EVAL error('x') 0 | GET |
        ZADD z x y
    """,
}


@pytest.mark.parametrize("kind", KINDS)
def test_memory_stays_as_it_is(start_node: Callable[..., Node], kind: str) -> None:
    lines = [[word.replace("_", " ") for word in line.split()] for line in KINDS[kind].split("|")]
    rounds = BATCH // len(lines)
    batch = b"".join(request(*words) for words in islice(cycle(lines), rounds * len(lines))) + request("ECHO", END)
    node = start_node()
    with node.client() as client, node.client() as listener:
        listener.must("SUBSCRIBE", "other")
        ask(client, batch, WARM // BATCH)
        before = resident(node)
        ask(client, batch, OPERATIONS // BATCH)
        grown = resident(node) - before
    print(f"{kind}: {grown >> 10} KiB more after {OPERATIONS:,} requests")
    assert grown < GROWTH_MOST


def ask(client: Client, batch: bytes, times: int) -> None:
    for _ in range(times):
        client.send_bytes(batch)
        tail = b""
        while END not in tail:
            tail = tail[-len(END) :] + client.socket.recv(1 << 20)


def resident(node: Node) -> int:
    """Bytes of memory that the node has from the system."""
    for line in Path(f"/proc/{node.pid}/status").read_text().splitlines():
        if line.startswith("VmRSS:"):
            return int(line.split()[1]) << 10
    pytest.fail("no VmRSS of the node")
