"""Clusters for the simulation tests. ``SEED=n`` replays a run, ``NODES=n`` sizes the large cluster, and
``TIMING=NAME=value`` changes a constant of ``timing.py``."""

import os
import sys
from ast import literal_eval

import pytest
from shardkv_testing.simulation.network import Cluster

from shardkv.cluster.quorum.wishes import Wish

NODE_TIMEOUT = 2.0
#: Nodes with these settings look like those of the last release, so their cluster makes no voter list by itself.
WITHOUT_LIST = {"wish": Wish.UNSPOKEN}


@pytest.fixture(autouse=True)
def _changed_timing(monkeypatch):
    name, _, value = os.environ.get("TIMING", "").partition("=")
    for path, module in list(sys.modules.items()) if name else ():
        if path.startswith(("shardkv.cluster", "tests.sim")) and name in vars(module):
            monkeypatch.setattr(module, name, literal_eval(value))


@pytest.fixture
def seed() -> int:
    """The seed of this run; printed with a failure."""
    return int(os.environ.get("SEED", "1"))


@pytest.fixture
def cluster(seed: int) -> Cluster:
    """Five primaries that know each other and share the slots."""
    world = Cluster(5, seed, node_timeout=NODE_TIMEOUT)
    world.form()
    return world


@pytest.fixture
def unlisted(seed: int) -> Cluster:
    """The same without a voter list."""
    world = Cluster(5, seed, node_timeout=NODE_TIMEOUT, **WITHOUT_LIST)
    world.form()
    return world


@pytest.fixture
def strangers(seed: int) -> Cluster:
    """Three nodes that have not met."""
    return Cluster(3, seed, node_timeout=NODE_TIMEOUT)


@pytest.fixture
def shards(seed: int) -> Cluster:
    """Three primaries ``n0 n1 n2``; ``n3`` and ``n6`` follow n0, ``n4 n7`` n1, ``n5 n8`` n2; replication is running."""
    world = Cluster(9, seed, node_timeout=NODE_TIMEOUT)
    world.form_shards(3, 2)
    return world


@pytest.fixture
def pairs(seed: int) -> Cluster:
    """Three primaries ``n0 n1 n2`` with one replica each, ``n3 n4 n5``; replication is running."""
    world = Cluster(6, seed, node_timeout=NODE_TIMEOUT)
    world.form_shards(3, 1)
    return world
