"""``shardkv-admin restore`` reproduces a ``backup``: keys of every type in all databases, and functions."""

from tempfile import TemporaryDirectory
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from shardkv.persist.rdb.payload import dump
from tests.properties.rdb_values import CONFIG, VALUE, WORD
from tests.support.backup_clusters import DATABASES, admin, everything, library
from tests.support.backup_clusters import cluster as cluster
from tests.support.processes import Node

pytestmark = pytest.mark.wire

FAR = 4_000_000_000_000  # Unix milliseconds
KEYS = st.dictionaries(
    st.tuples(st.integers(0, DATABASES - 1), WORD.filter(bool)),
    st.tuples(VALUE, st.none() | st.integers(FAR, 2 * FAR)),
    max_size=12,
)
LIBRARIES = st.sets(st.sampled_from("abc"))


@settings(max_examples=20)  # each takes a second, because the tools and a node do real work
@given(KEYS, LIBRARIES)
def test_a_backup_restores_all_keys_and_functions(
    cluster: Node, keys: dict[tuple[int, bytes], tuple[Any, int | None]], libraries: set[str]
) -> None:
    place = f"127.0.0.1:{cluster.port}"
    with cluster.client() as client, TemporaryDirectory() as folder:
        client.must("FUNCTION", "FLUSH")
        client.must("FLUSHALL")
        for (database, key), (value, expires_at) in keys.items():
            client.must("SELECT", database)
            client.must("RESTORE", key, expires_at or 0, dump(value, CONFIG), "ABSTTL")
        for name in sorted(libraries):
            client.must("FUNCTION", "LOAD", library(name))
        before = everything(client)
        saved = admin("backup", place, folder, "--yes")
        assert saved.exit_code == 0, saved.output
        client.must("FUNCTION", "FLUSH")
        client.must("FLUSHALL")
        restored = admin("restore", place, folder, "--yes", "--json")
        assert restored.exit_code == 0, restored.output
        assert everything(client) == before
        again = admin("restore", place, folder, "--yes", "--replace")
        assert again.exit_code == 0, again.output
        assert everything(client) == before
