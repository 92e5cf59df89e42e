"""Queues on streams: the fast path replies, blocks, changes and replicates as the Python commands do."""

from hypothesis import given
from hypothesis import strategies as st

from shardkv.engine.replication.primary_stream import PrimaryFeed
from shardkv.resp.request_bytes import pack_request
from tests.support.accounting import assert_counted
from tests.support.engine_client import EngineClient, FastPathClient

from . import fast_path_comparison as common

#: Alternatives are separated by ``|``, and the words of one by commas.
TEMPLATES = """
XADD x $new f v
XADD x $new f v
XADD x ACKED|DELREF MAXLEN|MINID ~|= 2|4 $new f v
XTRIM x MAXLEN|MINID 0|2|4 |ACKED|DELREF
XDEL x $id |$id
XACK x $group $id |$id
XACKDEL x $group |ACKED|DELREF|keepref IDS 1,$id|2,$id,$id
XNACK x $group FAIL IDS 1 $id
XCLAIM x $group $consumer 0|3|-1 $id |$id |FORCE |JUSTID |IDLE,5|TIME,7|TIME,99999999999999|RETRYCOUNT,4|LASTID,$id|no
XAUTOCLAIM x $group $consumer 0|3 -|$id |COUNT,1|COUNT,0 |JUSTID
XPENDING x $group |IDLE,3|IDLE,-1 -|$id +|$id 0|1|9|-1 |$consumer
XPENDING x $group
XGROUP SETID x $group $id ENTRIESREAD -1|0|2|99|-2
XGROUP DESTROY|CREATE x h |0
XREADGROUP GROUP $group $consumer |COUNT,1|COUNT,2 |BLOCK,0|BLOCK,3 |NOACK|CLAIM,2 STREAMS x >|>|>|0|$id
XREADGROUP GROUP $group $consumer |COUNT,1 BLOCK 0|3 STREAMS x >
XREADGROUP GROUP $group $consumer |COUNT,2 MAXCOUNT 0|1|2|3 |BLOCK,0|BLOCK,30 CLAIM -1|0|2|20|9999 STREAMS x >|>|>|0
XREAD |COUNT,2 MAXCOUNT 1|2 |CLAIM,2 |BLOCK,3 STREAMS x $|$id
XREAD |COUNT,1 BLOCK 0|3 STREAMS x $|$id
BRPOP l x 0|0.003
LPUSH l a
""".strip().splitlines()
NAMED = {"$id": "1-1|2-1|3-1|4-1|5-1|6-1|7-1|2|9-9", "$group": "g|g|g|h", "$consumer": "c|c|d|d|new"}
START = """XGROUP CREATE x g 0 MKSTREAM | XGROUP CREATE x h 0 |
XGROUP CREATECONSUMER x g d | XGROUP CREATECONSUMER x h c |
XADD x 1-1 f v | XADD x 2-1 f v | XADD x 3-1 f v | XREADGROUP GROUP g c COUNT 2 STREAMS x >"""
SCRIPT = b"return redis.pcall(unpack(ARGV))"


def words_of(rng, template, number):
    for choices in template.split():
        for word in filter(None, rng.choice(choices.split("|")).split(",")):
            yield (f"{number + 4}-1" if word == "$new" else rng.choice(NAMED.get(word, word).split("|"))).encode()


def stream_in(kv):
    held = kv.db.get(b"x")
    held.check()
    return common.stream_state(held)


@given(rng=st.randoms(use_true_random=True), node=st.sampled_from([1, 3, 100]), resp3=st.booleans())
def test_workers_get_the_same_and_replicas_too(rng, node, resp3):
    sides = [FastPathClient(resp3=resp3), EngineClient(resp3=resp3)]
    replicas = [FastPathClient(), EngineClient()]
    for kv in (*sides, *replicas):
        kv("CONFIG", "SET", "stream-node-max-entries", node)
    for kv in replicas:
        kv.engine.replication.replicate_from("primary", 1)
    feeds = [PrimaryFeed(kv.engine, kv.engine.replication.feed_in) for kv in replicas]
    sent = [kv.propagated() for kv in sides]
    clients = [[kv, *(type(kv)(engine=kv.engine, resp3=resp3) for _ in range(4))] for kv in sides]
    batch, place, added = [request.encode().split() for request in START.split("|")], 0, 0
    for _ in range(60):
        assert clients[0][place].pipeline(*batch) == clients[1][place].pipeline(*batch), batch
        pause = rng.choice([0, 0, 2])
        for kv in sides:
            kv.settle()
            kv.wait(pause)
            assert_counted(kv)
        assert [each.taken() for each in clients[0]] == [each.taken() for each in clients[1]], batch
        assert common.state(sides[0]) == common.state(sides[1]), batch
        assert common.counted(sides[0]) == common.counted(sides[1]), batch
        assert sent[0] == sent[1], batch
        for feed, stream in zip(feeds, sent, strict=True):
            feed.feed(b"".join(pack_request(tuple(words)) for words in stream))
            stream.clear()
        assert stream_in(replicas[0]) == stream_in(replicas[1]), batch
        free = [at for at, each in enumerate(clients[0]) if each.session.blocked is None]
        template = rng.choice(TEMPLATES)
        words, place = [*words_of(rng, template, added)], rng.choice(free)
        added += "$new" in template
        nested = [[[b"MULTI"], words, [b"EXEC"]], [[b"EVAL", SCRIPT, b"0", *words]]]
        batch = rng.choice(nested if place == 0 else [[words]] * 4 + nested)  # the first client never blocks
