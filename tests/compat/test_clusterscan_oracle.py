"""CLUSTERSCAN answers as valkey-server 9.1 does, and a full scan returns every key of all nodes."""

from collections.abc import Iterator

import pytest

from shardkv.keyspace.slots import key_slot
from tests.support.cluster_sides import Side, agree, two_of_each
from tests.support.oracle import Valkey
from tests.support.wire import Client

pytestmark = [pytest.mark.wire, pytest.mark.extended]


@pytest.fixture(scope="module")
def pairs() -> Iterator[tuple[Side, Side]]:
    """Two nodes of each kind: ``a`` has the slots 0-10000, ``b`` 10001-16000."""
    with two_of_each(Valkey) as sides:
        yield sides


SCRIPT = r"""
    CLUSTERSCAN
    CLUSTERSCAN 0
    b: CLUSTERSCAN 0
    b: CLUSTERSCAN 0 SLOT 5
    b: CLUSTERSCAN 0 SLOT 5 SLOT 5
    b: CLUSTERSCAN 0 SLOT 16384
    b: CLUSTERSCAN 0 SLOT -1
    b: CLUSTERSCAN 0 SLOT 05
    b: CLUSTERSCAN 0 SLOT
    b: CLUSTERSCAN 0 COUNT 0
    b: CLUSTERSCAN 0 COUNT x SLOT x
    b: CLUSTERSCAN 0 SLOT x COUNT x
    b: CLUSTERSCAN 0 TYPE Foo BAR
    b: CLUSTERSCAN 0 TYPE STRING
    b: CLUSTERSCAN 0 BAR 1
    b: CLUSTERSCAN 0 MATCH foo
    b: CLUSTERSCAN 0 MATCH {foo}*
    b: CLUSTERSCAN 0 MATCH *{foo}
    b: CLUSTERSCAN 0 MATCH {}*
    b: CLUSTERSCAN 0 MATCH {foo}* SLOT 5
    b: CLUSTERSCAN 0 MATCH {foo}* SLOT 12182
    CLUSTERSCAN 0-{06S}-0
    CLUSTERSCAN 0-{foo}-0
    CLUSTERSCAN 0-{06S}
    CLUSTERSCAN 0-{06S}-
    CLUSTERSCAN 0-{06S}-+1
    CLUSTERSCAN 0-{06S}--1
    CLUSTERSCAN 0-{06S}-x SLOT 5
    CLUSTERSCAN 0-{06S}-0x1
    CLUSTERSCAN 0-{06S}-18446744073709551615
    CLUSTERSCAN 0-{06S}-18446744073709551616
    CLUSTERSCAN a-b-{06S}-0
    CLUSTERSCAN -x{06S}y-0
    CLUSTERSCAN 0-{06S}-0 SLOT 5
    CLUSTERSCAN 0-{06S}-0 SLOT 0
    CLUSTERSCAN 0-{06S}-0 MATCH {460}*
    CLUSTERSCAN 0-{460}-0 MATCH {06S}*
    CLUSTERSCAN 0-{460}-0 MATCH {06S}* SLOT 5
    CLUSTERSCAN 0-{460}-0 MATCH {460}*
    SET {460}1 text
    RPUSH {06S}1 element
    CLUSTERSCAN 0-{06S}-0
    CLUSTERSCAN other-{460}-99
    CLUSTERSCAN 0-{06S}-0 TYPE list
    CLUSTERSCAN 0-{06S}-0 TYPE list MATCH *2
    CLUSTERSCAN 0-{06S}-0 SLOT 0
    EVAL "return redis.call('CLUSTERSCAN', KEYS[1])" 1 0-{06S}-0
    CLUSTER SETSLOT 0 MIGRATING <b>
    CLUSTERSCAN 0-{06S}-0
    CLUSTER SETSLOT 0 STABLE
    b: CLUSTERSCAN 0-{foo}-0
    b: CLUSTERSCAN 0-{06S}-0
    FLUSHALL
"""


def test_clusterscan_answers_as_in_valkey(pairs: tuple[Side, Side]) -> None:
    agree(*pairs, SCRIPT)


def test_a_walk_goes_from_node_to_node_and_meets_every_key(pairs: tuple[Side, Side]) -> None:
    nodes = pairs[0].nodes
    keys = {b"{%d}%d" % (number, number) for number in range(900)}
    keys |= {b"{460}%d" % number for number in range(3000)}  # too many for one step
    keys = {key for key in keys if key_slot(key) <= 16000}
    with nodes["a"].client() as a, nodes["b"].client() as b:

        def owner(key: bytes) -> Client:
            return a if key_slot(key) <= 10000 else b

        for key in keys:
            owner(key).must("SET", key, 1)
        cursor, met, steps = b"0", [], 0
        while steps == 0 or key_slot(cursor) <= 16000:  # higher slots are unassigned
            cursor, found = owner(cursor).must("CLUSTERSCAN", cursor, "COUNT", 200)
            met += found
            steps += 1
        assert sorted(met) == sorted(keys)
        assert 15 < steps < 40
        a.must("FLUSHALL")
        b.must("FLUSHALL")
