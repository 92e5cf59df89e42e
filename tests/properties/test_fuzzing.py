"""Damaged requests, payloads and snapshots for the compiled readers. ``make sanitize`` runs many, under ASan."""

from random import Random

import pytest

from shardkv.engine.modules.tables import load_config
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.loader import RdbLoader
from shardkv.persist.rdb.payload import sealed, unsealed
from shardkv.persist.rdb.writer import Snapshot
from shardkv.resp.parser import RequestParser
from shardkv.resp.request_bytes import pack_request
from tests.support.engine_client import FastPathClient, decode_all, encode_words

from .handler_requests import INDEPENDENT, REQUESTS, fill

NUMBERS = (b"-1", b"0", b"255", b"4096", b"2147483648", b"9223372036854775807", b"18446744073709551616")
#: Length prefixes and terminators of RESP, RDB and listpacks.
MARKS = (b"\r\n", b"*", b"$", b"\0", b"\x7f", b"\x80", b"\x81", b"\xc3", b"\xf0", b"\xf4", b"\xff", b"\xff" * 4)
#: A request is played on a new engine after so many cases, when the earlier ones have changed its keys.
CASES_PER_ENGINE = 500


@pytest.fixture(params=[1, pytest.param(200, marks=pytest.mark.long)], ids=["short", "long"])
def engines(request, seed):
    """Filled engines, each with a source of randomness. The short run is always the same."""

    def generate():
        for number in range(request.param):
            kv = FastPathClient(config=load_config())
            kv("CONFIG", "SET", "proto-max-bulk-len", "1mb")  # bounds what SETBIT and SETRANGE allocate
            fill(kv)
            yield kv, Random(f"{seed}/{number}" if request.param > 1 else 0)

    return generate()


def damaged(data, rng):
    data = bytearray(data)
    for _ in range(rng.choice((1, 1, 1, 2, 4))):
        at = rng.randrange(len(data) + 1)
        start = rng.randrange(len(data) + 1)
        new = rng.choice((b"", rng.randbytes(1), rng.choice(MARKS), rng.choice(NUMBERS), data[start : start + 8]))
        data[at : at + rng.choice((len(new), len(new), len(new), 0, 1, 5))] = new
    return bytes(data[: rng.randrange(len(data) + 1)] if rng.random() < 0.05 else data)


def use(kv, key, rng):
    """Read and change a key by some paths of its type; an error is as good as a result, but there is one reply."""
    requests = [words for words in INDEPENDENT if key.decode() in words[1:3]]
    for words in (*rng.sample(requests, min(4, len(requests))), ("DUMP", key)):
        assert len(decode_all(kv.raw(*words))) == 1


def test_the_compiled_parser_takes_only_whole_requests(engines):
    for kv, rng in engines:
        for _ in range(10 * CASES_PER_ENGINE):
            data = damaged(b"".join(pack_request(tuple(encode_words(words))) for words in rng.sample(REQUESTS, 2)), rng)
            session = kv.engine.clients.open()
            rest = kv.fast_path.feed(session, data)
            kv.engine.clients.disconnect(session)
            kv.world.woken.clear()
            assert data.endswith(rest)
            parser = RequestParser()
            parser.authenticated = True
            parser.feed(data[: len(data) - len(rest)])
            assert parser.fault is None, data
            assert parser.between_requests, data


def test_a_damaged_payload_is_refused_or_gives_a_usable_value(engines):
    outcomes = set()
    for kv, rng in engines:
        payloads = [(key, unsealed(decode_all(kv.raw("DUMP", key))[0])) for key in sorted(kv.db)]
        for _ in range(2 * CASES_PER_ENGINE):
            key, (body, version) = rng.choice(payloads)
            kv("DEL", key)
            reply = kv.raw(rng.choice(("RESTORE", "RESTORE-ASKING")), key, 0, sealed(damaged(body, rng), version))
            assert kv("EXISTS", key) == (reply == b"+OK\r\n")
            outcomes.add(reply[:1])
            use(kv, key, rng)
    assert outcomes == {b"+", b"-"}


def test_a_damaged_snapshot_is_refused_or_gives_usable_values(engines):
    refused = set()
    for kv, rng in engines:
        kv("DEL", "large-set", "large-hash", "large-zset", "visitors")  # they would take most of the damage
        keys, config = sorted(kv.db), kv.engine.config
        config.rdbchecksum = False
        snapshot = b"".join(Snapshot([kv.db], config, kv.now))
        for _ in range(CASES_PER_ENGINE // 2):
            kv("FLUSHALL")
            data, step = damaged(snapshot, rng), rng.choice((50, 1000, 100_000))
            loader = RdbLoader(config, lambda _, db=kv.db: db, kv.now, size=len(data))
            try:
                for start in range(0, len(data), step):
                    loader.feed(data[start : start + step])
                loader.finish()
            except RdbFault:
                refused.add(True)
            else:
                refused.add(False)
                for key in keys:
                    use(kv, key, rng)
    assert refused == {True, False}
