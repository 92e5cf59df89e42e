"""What a node writes of a definition, it reads back, whatever the fields and terms are called."""

import shutil
from pathlib import Path

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st
from shardkv_testing.server import Server

from shardkv.persist.rdb.events import ModuleAux
from shardkv.persist.rdb.reader import RdbReader
from shardkv.persist.rdb.writer import Snapshot
from shardkv.types.search.service import Indexes
from tests.support.engine_client import EngineClient
from tests.types.search.shop import at, pairs

#: What commit 06737c1 saved and logged of two indexes whose fields ``weight``, ``separator`` and ``unf`` were added by
#: FT.ALTER after fields that have such an option.
RELEASED = Path(__file__).parents[2] / "released/data/added_fields"
OPTIONS = "weight phonetic nostem separator casesensitive flat sortable unf noindex indexmissing AS TEXT plain"
KINDS = [
    "TEXT",
    "TEXT SORTABLE",
    "TAG",
    "NUMERIC",
    "GEOSHAPE",
    "VECTOR HNSW 8 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2 EPSILON 0.5",
]
names = st.sampled_from(OPTIONS.split())


def indexes_of(client):
    return client.engine.keys.services.get(Indexes)


@settings(max_examples=40, deadline=None)
@given(st.lists(st.tuples(names, names, st.sampled_from(KINDS)), min_size=1, max_size=5, unique_by=lambda f: f[1]))
@example([("plain", "plain", "TEXT"), ("weight", "weight", "NUMERIC")])
@example([("sortable", "TEXT", "TAG"), ("noindex", "AS", "TAG")])
def test_a_definition_survives_a_snapshot_and_a_rewrite(fields):
    client, other = EngineClient(), EngineClient()
    for number, (path, name, kind) in enumerate(fields):
        client(*f"{'FT.ALTER i SCHEMA ADD' if number else 'FT.CREATE i SCHEMA'} {path} AS {name} {kind}".split())
    client("FT.SYNUPDATE", "i", "group", "tank", "skipinitialscan")
    engine, schema = client.engine, indexes_of(client).indexes[b"i"].schema

    for words in engine.keys.services.requests():
        other(*words)
    data = b"".join(Snapshot([], engine.config, 0, module_data=engine.keys.services.records()))
    records = [event for event in RdbReader(engine.config).feed(data) if isinstance(event, ModuleAux)]
    loaded = engine.keys.services.read(records, engine.modules.tables.services)[Indexes]

    for copy in (indexes_of(other).indexes[b"i"].schema, loaded.indexes[b"i"].schema):
        assert (copy, list(copy.fields)) == (schema, list(schema.fields))


@pytest.mark.wire
@pytest.mark.parametrize("folder", ["snapshot", "log"])
def test_the_ambiguous_files_of_a_release_open_with_their_indexes(folder, tmp_path):
    shutil.copytree(RELEASED / folder, tmp_path, dirs_exist_ok=True)
    with Server(dir=str(tmp_path), appendonly=folder == "log", search_timeout=0) as node:
        for name in ("products", "newer"):
            assert at(node, f"FT.SEARCH {name} '@weight:[1 99]' NOCONTENT") == [1, b"product:1"]
        fields = [attribute[1] for attribute in pairs(at(node, "FT.INFO products"))[b"attributes"]]
        assert fields == [b"title", b"weight", b"kind", b"separator", b"unf", b"v"]
