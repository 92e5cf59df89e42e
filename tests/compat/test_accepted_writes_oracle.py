"""Whatever a source has accepted can be taken from its AOF or its stream, also if a client of shardkv is refused it."""

from itertools import product

import pytest

from shardkv.engine.replication.aof_replay import Replay, ReplayFault
from shardkv.resp.parser import RequestParser
from shardkv.resp.request_bytes import pack_request
from tests.faults.boundaries.cases import command_examples
from tests.support.engine_client import EngineClient, encode_words
from tests.support.oracle import Redis88, Valkey

#: The source would need hundreds of megabytes, or would wait for ever.
LEFT_OUT = ("SETBIT", "SETRANGE", "BITFIELD", "PFDEBUG", "BL", "BR", "BZ", "XREADGROUP", "ARRING", "V")


def as_map(items):
    return dict(zip(items[::2], items[1::2], strict=True))


def options_in(arguments):
    """Each option of a grammar, with a value if it takes one."""
    for argument in map(as_map, arguments):
        if b"arguments" in argument:
            yield from options_in(argument[b"arguments"])
        elif b"token" in argument:
            values = {b"pure-token": [], b"unix-time": [b"4000000000000"], b"string": [b"hello world"]}
            yield [argument[b"token"], *values.get(argument[b"type"], [b"100"])]


def requests_for(example, grammar):
    """The example with edge values, and with one or two further options, however little sense they make together."""
    yield from (words for words in example.variants() if max(map(len, words)) < 100)
    words, options = example.words, list(options_in(grammar))
    for one, other in product(options, [[], *options]):
        yield [*words[:2], *one, *other, *words[2:]]
        yield from ([*words[:end], *one, *other] for end in range(2, len(words) + 1))


def logged_writes(server, kv):
    """Send all requests to a source, and return the commands of its AOF."""
    with server.client() as source:
        for example in command_examples():
            is_write = example.setup and kv.engine.commands.look_up(example.words).is_write
            docs = is_write and source.must("COMMAND", "DOCS", example.name.lower().replace(" ", "|"))
            if docs and not example.name.startswith(LEFT_OUT):
                clear = [b"DEL", *(word for words in (*example.setup, example.words) for word in words[1:])]
                for words in requests_for(example, as_map(docs[1]).get(b"arguments", [])):
                    source.send_bytes(b"".join(pack_request(tuple(each)) for each in (clear, *example.setup, words)))
                source.send("ECHO", "the end")
                while source.read() != b"the end":  # Redis answers a few invalid requests twice.
                    pass
    [aof] = server.folder.glob("appendonlydir/*.incr.aof")
    return RequestParser().feed(aof.read_bytes())


def is_read_correctly(words):
    """The sources cut LSET's index to 32 bits, and Valkey lets HSETEX's number of fields overflow."""
    is_cut = words[0] == b"LSET" and abs(int(words[2])) >= 2**31
    return not (is_cut or (words[0] == b"HSETEX" and b"-9223372036854775807" in words))


@pytest.mark.parametrize("kind", [Redis88, Valkey])
def test_every_write_that_a_source_logs_is_applied(kind):
    reader, faults = EngineClient(), {}
    with kind(appendonly="yes", appendfsync="no", auto_aof_rewrite_percentage=0) as server:
        logged = logged_writes(server, reader)
    reader.engine.time.begin(reader.now, applying_stream=True)
    replay = Replay(reader.engine)
    for words in filter(is_read_correctly, logged):
        try:
            replay.feed([words])
        except ReplayFault as fault:
            faults.setdefault(fault.reason, []).append(words)
        for failed, text in replay.refused:
            faults.setdefault(f"{failed[0]} is skipped: {text}", []).append(failed)
        replay.refused.clear()
    assert len(logged) > 10_000
    assert not faults


@pytest.mark.parametrize("source", ["snapshot", "stream"])
def test_a_field_that_expires_in_a_distant_year_arrives_from_valkey(valkey, source):
    kv, in_milliseconds = EngineClient(), 1_800_000_000_000
    request = ["HEXPIREAT", "session", in_milliseconds, "FIELDS", 1, "token"]
    if source == "snapshot":
        with valkey.client() as client:
            *_, payload = client.pipeline([["HSET", "session", "token", "abc"], request, ["DUMP", "session"]])
        kv("RESTORE", "session", 0, payload)
    else:
        kv("HSET", "session", "token", "abc")
        kv.engine.time.begin(kv.now, applying_stream=True)
        Replay(kv.engine).feed([encode_words(request)])
    kv("RESTORE", "copy", 0, kv("DUMP", "session"))
    assert kv("HPEXPIRETIME", "copy", "FIELDS", 1, "token") == [2**48 - 1]
    assert EngineClient().raw(*request) == b"-ERR invalid expire time in 'hexpireat' command\r\n"
