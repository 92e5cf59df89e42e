"""Clusters with data of every kind, for the tests of backups and imports."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result
from shardkv_cli.admin import main

from tests.support.processes import Node, wait_for
from tests.support.wire import Client

DATABASES = 3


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
