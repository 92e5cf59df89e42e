"""Shards whose indexes, aliases, dictionaries, synonyms or functions differ are reconciled to the latest."""

from dataclasses import replace
from shlex import split

import pytest

from shardkv.cluster.shared.definitions import Definitions, Kind, changes, reconciled
from shardkv.config import Config
from shardkv.errors import ReplyError
from shardkv.state.sharding import revisions
from shardkv.state.sharding.definitions import definitions_of
from tests.support.engine_client import EngineClient
from tests.unit.sample_definitions import CHANGED, CREATED


def shard(*requests):
    config = Config()
    config.assign(Config.cluster_enabled, True)
    client = EngineClient(config=config)
    for words in requests:
        client(*words)
    return client


def held(client):
    return definitions_of(client.engine.context)


def contents(client):
    return {name: entry.requests for name, entry in held(client).entries.items() if entry.requests}


def fix(*shards):
    wanted = reconciled(list(map(held, shards)))
    for client in shards:
        client("_SETDEFINITIONS", Definitions(changes(held(client).entries, wanted)).packed())


@pytest.mark.parametrize("missed", range(1, len(CREATED + CHANGED) + 1))
def test_one_current_shard_outweighs_two_that_have_missed_changes(missed):
    history = CREATED + CHANGED
    shards = [shard(*history[:-missed]), shard(*history[:-missed]), shard(*history)]
    expected = held(shards[-1])
    fix(*shards)
    assert list(map(held, shards)) == [expected] * 3


def test_a_replica_gets_the_adopted_definitions_with_their_revisions():
    primary, replica = shard(*CREATED), shard(*CREATED)
    stream, replica.session.is_primary = primary.propagated(), True
    fix(primary, shard(*CREATED, *CHANGED))
    for words in stream:
        replica.send(*words)
    assert held(replica) == held(primary)


@pytest.mark.parametrize("then", [[], [split("FT.CREATE kept SCHEMA other TAG"), ["FT.DICTADD", "words", "z"]]])
def test_a_flush_of_one_shard_drops_nothing_from_the_cluster(then):
    flushed, other = shard(*CREATED, *CHANGED, ["FLUSHALL"], *then), shard(*CREATED, *CHANGED)
    expected = contents(other)
    fix(flushed, other)
    assert contents(flushed) == contents(other) == expected


@pytest.mark.parametrize("then", [[], [split("FT.CREATE kept SCHEMA other TAG")]])
def test_a_snapshot_from_before_a_flush_brings_nothing_back(then):
    flushed = shard(*CREATED, ["FLUSHALL"], *then)
    restarted = replace(held(shard(*CREATED)), saved_at=flushed.now - 1)
    wanted = reconciled([restarted, held(flushed)])
    assert {name: entry.requests for name, entry in wanted.items() if entry.requests} == contents(flushed)


def test_an_earlier_revision_is_not_taken_over():
    current = shard(*CREATED, *CHANGED)
    expected = held(current)
    current("_SETDEFINITIONS", held(shard(*CREATED)).packed())
    assert held(current) == expected


def test_only_requests_that_define_something_are_run():
    client = shard(*CREATED, ["SET", "key", 1])
    entry = held(client).entries[Kind.INDEX, b"kept"]._replace(requests=((b"DEL", b"key"),))
    for packed in (b"junk", Definitions({(Kind.INDEX, b"other"): entry}).packed()):
        with pytest.raises(ReplyError, match=r"invalid definitions|cannot be run"):
            client("_SETDEFINITIONS", packed)
    assert client("EXISTS", "key") == 1


def test_the_latest_dropped_names_are_remembered(monkeypatch):
    monkeypatch.setattr(revisions, "DROPPED_MAX", 2)
    client = shard(*([command, name, "x"] for name in "abc" for command in ("FT.DICTADD", "FT.DICTDEL")))
    assert [name for _, name in held(client).entries] == [b"b", b"c"]
