"""COMPRESSION SQ8 and version 28 of the stored definitions, which is constructed from its description."""

import pytest

from shardkv.errors import ReplyError
from shardkv.module import Malformed, Reader, Writer
from shardkv.types.search.snapshot import load_definitions, save_definitions
from tests.support.engine_client import EngineClient
from tests.support.lines import ask

CREATE = "FT.CREATE i SCHEMA v VECTOR HNSW 10 DIM 1 DISTANCE_METRIC L2 COMPRESSION SQ8"


def test_an_index_is_accepted_and_says_that_it_does_not_compress():
    kv = EngineClient()
    for wrong in ("TYPE FLOAT64 M 4", "TYPE FLOAT32 TRAINING_THRESHOLD 102401"):
        with pytest.raises(ReplyError, match=r"SQ8 needs|training threshold"):
            ask(kv, f"{CREATE} {wrong}")
    ask(kv, f"{CREATE} TYPE FLOAT32 TRAINING_THRESHOLD 0; HSET k v abcd")
    assert "'compression', 'SQ8', 'training_threshold', 0, 'compressed', 'no'" in str(kv("FT.INFO", "i"))
    assert "SQ8 has no effect" in str(kv.world.asked)
    assert kv("FT.SEARCH", "i", "*=>[KNN 1 @v $b]", "NOCONTENT", "PARAMS", 2, "b", "abcd", "DIALECT", 2) == [1, "k"]


def stored(compression):
    vector = [4, 2, 1, 0, 0, 1, 0, 0, 16, 200, 10, 0.01, compression, 0, 0]
    rule = [b"HASH\0", 1, b"\0", 0, 0, 0, 0, 1.0, 0, 0]
    writer = Writer(out := [])
    for field in (1, b"i\0", 0x53, 1, b"v\0", 0, 16, 0, -1, *vector, *rule, 0, 0):
        {int: writer.signed, float: writer.real, bytes: writer.text}[type(field)](field)
    return Reader(b"".join(out))


@pytest.mark.parametrize(("number", "wanted"), [(0, ("NO_COMPRESSION", 10240)), (1, ("SQ8", 0))])
def test_version_28_is_read_and_survives_the_next_snapshot(number, wanted):
    save_definitions(Writer(out := []), load_definitions(stored(number), 28))
    [(schema, _)] = load_definitions(Reader(b"".join(out)), 23)
    assert (schema.fields[b"v"].vector["COMPRESSION"], schema.fields[b"v"].vector["TRAINING_THRESHOLD"]) == wanted


@pytest.mark.parametrize(("compression", "version", "named"), [(2, 28, "compression 2"), (0, 29, "version 29")])
def test_what_is_unknown_is_named(compression, version, named):
    with pytest.raises(Malformed, match=named):
        load_definitions(stored(compression), version)
