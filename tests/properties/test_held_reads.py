"""Under ``durability quorum`` a read is answered at once only if the replica would give the same reply.

For each way in which a key can change, a mutation that overlooks it must release a read that the replica contradicts.
"""

from math import inf

import pytest

from shardkv.cluster.quorum.in_sync import AwaitCopies, Copy
from shardkv.engine import engine as engine_module
from shardkv.engine.fast_path.quorum import FastPathQuorum
from shardkv.engine.replication.primary_stream import PrimaryFeed
from shardkv.resp.request_bytes import pack_request
from shardkv.state.replication import key_scopes, recent_writes
from shardkv.state.replication.held_replies import HeldReplies, Recipient, mark_replies, revealed_in
from shardkv.state.replication.recent_writes import AT_ONCE
from tests.faults.boundaries.cases import command_examples
from tests.support.engine_client import EngineClient, FastPathClient, encode_words
from tests.support.key_changes import CHANGES, Change, requests

COPY = Copy("replica", "1")
both_ways = pytest.mark.parametrize("compiled", [False, True], ids=["python", "compiled"])


class Shard:
    """A primary, and a replica that gets the stream only when it is told to."""

    def __init__(self, compiled, setup=""):
        self.client, self.replica = (FastPathClient if compiled else EngineClient)(), EngineClient()
        self.engine, self.replication = self.client.engine, self.client.engine.replication
        self.replication.history.keep(1 << 20)
        self.replication.downstream.listen()
        self.replication.downstream.await_copies(AwaitCopies((COPY,), 1, inf))
        self.replica.engine.replication.replicate_from("primary", 1)
        self.replica.engine.replication.online()
        self.feed = PrimaryFeed(self.replica.engine, self.replica.engine.replication.feed_in)
        self.held = HeldReplies(self.replication.quorum_acks, self.replication.propagation.synced)
        self.fast_path = FastPathQuorum(self.engine, self.held) if compiled else None
        self.run(f"SET untouched 1;{setup}")
        self.replicate()
        assert self.read("GET untouched") == b"$1\r\n1\r\n"

    def run(self, lines):
        for words in requests(lines):
            self.client(*words)
        self.replication.flush()

    def replicate(self):
        self.feed.feed(self.replication.history.backlog.since(self.replica.engine.replication.history.offset + 1))
        self.replication.quorum_acks.acknowledged(COPY, self.replication.quorum_acks.written, 0.0)

    def read(self, line):
        """The reply if it is sent at once, else None."""
        [words] = requests(line)
        reader = self.client.other()
        reader.send(*words)
        self.replication.flush()
        if self.fast_path is None:
            keys = revealed_in(reader.session.out)
        else:
            keys = self.fast_path.keys_revealed_by(pack_request(tuple(encode_words(words))))
        return (
            reader.taken() if (self.fast_path or self.held).awaited_offset(Recipient(), keys, 0.0) == AT_ONCE else None
        )

    def misleads(self, line):
        """Whether a read gets a reply that a failover to the replica would take back."""
        return self.read(line) not in (None, self.replica.raw(*requests(line)[0]))


def expire_on_access(shard):
    shard.client.engine.time.begin(shard.client.now + 2000)


def expire_in_the_background(shard):
    expire_on_access(shard)
    shard.engine.keys.expiring.step(shard.client.now, 1.0)
    assert b"k" not in list(shard.client.db)


def evict(shard):
    shard.run("CONFIG SET maxmemory-policy volatile-random maxmemory 1;PING;CONFIG SET maxmemory 0")


def serve_a_blocked_client(shard):
    shard.client.other().send("BLMOVE", "other", "k", "LEFT", "LEFT", 0)
    shard.run("RPUSH other job")


def write_more_than_is_kept(shard):
    shard.run("SET k new")
    for _ in range(recent_writes.UNPARSED_MOST):
        shard.replication.downstream.feed(None, [b"PING"])
        shard.replication.flush()


WAYS = CHANGES | {
    "expiry on access": Change("SET k old EX 1", expire_on_access, "GET k", "del"),
    "expiry in the background": Change("SET k old EX 1", expire_in_the_background, "GET k", "del"),
    "expiry of a field": Change("HSET k f 1 g 2;HEXPIRE k 1 FIELDS 1 f", expire_on_access, "HGETALL k", "hdel"),
    "eviction": Change("SET k old EX 100", evict, "GET k", "del"),
    "blocked client": Change("", serve_a_blocked_client, "LLEN k", "lmove"),
}


def changed(way, compiled):
    shard = Shard(compiled, way.setup)
    shard.run(way.change) if isinstance(way.change, str) else way.change(shard)
    shard.replication.flush()
    return shard


@both_ways
@pytest.mark.parametrize("name", WAYS)
def test_a_read_waits_for_a_change_of_its_key_and_for_no_other(name, compiled):
    way = WAYS[name]
    shard = changed(way, compiled)
    assert shard.read(way.read) is None
    assert shard.read("PING") == b"+PONG\r\n"
    if way.names_its_keys:
        assert shard.read("GET untouched") == b"$1\r\n1\r\n"
    shard.replicate()
    assert shard.read(way.read) == shard.replica.raw(*requests(way.read)[0])


def overlook(patch, carrier):
    """The mutation: these commands of the stream change no key. Without any, every command keeps to its first
    argument."""
    changed_by = key_scopes.changed_by

    def first_argument(command):
        return key_scopes.Scope(1, 1, 1)

    def all_but_the_carrier(command):
        return key_scopes.Scope(1, 0, 1) if command.name in carrier.split() else changed_by(command)

    for module in (key_scopes, recent_writes):
        patch.setattr(module, "changed_by", all_but_the_carrier if carrier else first_argument)
    for module in () if carrier else (key_scopes, engine_module):
        patch.setattr(module, "revealed_by", first_argument)


@both_ways
@pytest.mark.parametrize("name", WAYS)
def test_a_mutation_that_overlooks_a_change_is_caught(name, compiled, monkeypatch):
    way = WAYS[name]
    assert not changed(way, compiled).misleads(way.read)
    overlook(monkeypatch, way.carrier)
    assert changed(way, compiled).misleads(way.read)


@both_ways
def test_a_write_that_is_no_longer_kept_counts_for_all_keys(compiled):
    shard = Shard(compiled, "SET k old")
    write_more_than_is_kept(shard)
    assert shard.read("GET k") is None


@both_ways
def test_a_read_waits_for_its_keys_last_write_and_not_for_later_ones(compiled):
    shard = Shard(compiled)
    shard.run("SET k new")
    offset = shard.replication.quorum_acks.written
    shard.run("SET other 1")
    assert (shard.fast_path or shard.held).awaited_offset(Recipient(), [b"k"], 0.0) == offset


@both_ways
def test_a_read_needs_the_lease_and_ping_does_not(compiled):
    shard = Shard(compiled)
    shard.replication.downstream.await_copies(AwaitCopies((COPY,), 1, 0.0))
    assert shard.read("GET untouched") is None
    assert shard.read("PING") == b"+PONG\r\n"


def test_a_replica_of_a_restarted_primary_needs_all_loaded_writes_to_join():
    acks = EngineClient().engine.replication.quorum_acks
    acks.apply_order(AwaitCopies(None, 1, 0.0))
    acks.wrote(1000, b"")
    acks.acknowledged(COPY, 900, 0.0)
    acks.apply_order(AwaitCopies((COPY,), 2, inf))
    assert [state.whole for state in acks.states([COPY], 0.0)] == [False]


def test_a_reply_with_a_message_in_it_waits_for_all_writes():
    shard = Shard(False, "SET k old EX 1")
    listener = shard.client.other(resp3=True)
    listener("CLIENT", "TRACKING", "ON", "BCAST")
    listener.send("GET", "untouched")
    assert revealed_in(listener.session.out) is None


def dumps(client):
    return {key: (client.raw("DUMP", key), client.db.expiry(key)) for key in list(client.db)}


def test_every_write_command_changes_only_keys_that_reads_then_wait_for():
    shard, checked = Shard(compiled=True), 0
    for example in command_examples():
        command = shard.engine.commands.look_up(example.words)
        if command is None or not command.is_write or example.needs_cluster:
            continue
        shard.client.pipeline(["FLUSHALL"], *example.setup)
        shard.replication.flush()
        shard.replication.quorum_acks.acknowledged(COPY, shard.replication.quorum_acks.written, 0.0)
        before, writer = dumps(shard.client), FastPathClient(engine=shard.engine)
        writer.send(*example.words)
        shard.engine.clients.disconnect(writer.session)  # it may be blocked
        shard.replication.flush()
        if shard.held.may_send(0.0):
            continue  # nothing was replicated: as in Redis, an empty XREADGROUP changes a consumer's time only here
        after = dumps(shard.client)
        for key in (key for key in before | after if before.get(key) != after.get(key)):
            checked += 1
            assert shard.fast_path.awaited_offset(Recipient(), [key], 0.0) != AT_ONCE, (example.words, key)
    assert checked > 200


def test_a_large_value_is_marked_without_a_copy_and_hides_no_other_output() -> None:
    large = bytes(100_000)
    out = [b"*1\r\n", b"$100000\r\n", large, b"\r\n"]
    mark_replies(out, 0, [b"key"])
    assert out == [b"*1\r\n$100000\r\n", large, b"\r\n"]
    assert out[1] is large
    assert revealed_in(out) == [b"key"]
    assert revealed_in([*out, large]) is None
    assert revealed_in([out[0], bytes(100_000)]) is None
