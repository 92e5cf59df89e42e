"""``shardkv-admin restore`` reproduces a ``backup``: keys of every type in all databases, and functions."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
from click.testing import CliRunner, Result
from hypothesis import given, settings
from hypothesis import strategies as st
from shardkv_cli.admin import main

from shardkv.persist.rdb.payload import dump
from tests.properties.test_rdb_round_trip import CONFIG, VALUE, WORD
from tests.support.processes import Node, wait_for
from tests.support.wire import Client

pytestmark = pytest.mark.wire

DATABASES = 3
FAR = 4_000_000_000_000  # Unix milliseconds
KEYS = st.dictionaries(
    st.tuples(st.integers(0, DATABASES - 1), WORD.filter(bool)),
    st.tuples(VALUE, st.none() | st.integers(FAR, 2 * FAR)),
    max_size=12,
)
LIBRARIES = st.sets(st.sampled_from("abc"))


@contextmanager
def lone_cluster(databases: int = DATABASES) -> Iterator[Node]:
    """A single-node cluster."""
    with Node(cluster_enabled="yes", cluster_databases=databases, save="") as node:
        with node.client() as client:
            client.must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
            wait_for(lambda: client("GET", "k") is None, 20)
        yield node


@pytest.fixture(scope="module")
def cluster() -> Iterator[Node]:
    with lone_cluster() as node:
        yield node


def admin(*words: str | Path) -> Result:
    """Runs shardkv-admin in this process."""
    return CliRunner().invoke(main, [str(word) for word in words])


def library(name: str) -> str:
    """A library with a uniquely named function."""
    return f"#!lua name=lib{name}\nredis.register_function('f{name}', function() return '{name}' end)"


def everything(client: Client) -> Any:
    """All that a cluster of one node holds."""
    found: dict[Any, Any] = {}
    for database in range(DATABASES):
        client.must("SELECT", database)
        keys: Any = client.must("KEYS", "*")
        for key in keys:
            found[database, key] = client.must("DUMP", key), client.must("PEXPIRETIME", key)
    return found, client.must("FUNCTION", "LIST", "WITHCODE")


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
