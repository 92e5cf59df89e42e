"""Requests that arrive in one round share a transaction, and each still gets what it would have got alone."""

from collections.abc import Iterator, Sequence

import pytest

from shardkv.engine.cluster.transactions.groups import PATIENCE_MS
from shardkv.resp.reply_parser import parse_reply
from tests.sim.transaction_mutations import groups_fall_apart_after_they_have_written
from tests.sim.transaction_world import TransactionWorld

#: The slots of the keys b and a.
B, A = 3300, 15495


@pytest.fixture
def world(seed: int) -> Iterator[TransactionWorld]:
    with TransactionWorld(seed) as world:
        world.lag = lambda: 1
        yield world


def together(world: TransactionWorld, texts: Sequence[str]) -> dict[int, bytes]:
    """Send each text's requests from a client of its own, behind one that keeps the node busy. The result gets each
    client's last reply when it comes."""
    entry, replies = world.owner(B), {}
    with world.one_round(entry):
        world.connect(entry).request([b"MSET {b}busy 1 {c}busy 1".split()], lambda got: None)
        for number, text in enumerate(texts):
            client = world.connect(entry)
            requests = [request.encode().split() for request in text.split(";")]
            client.request(requests, lambda got, number=number: replies.update({number: got and got[-1]}))
    return replies


def messages(world: TransactionWorld) -> int:
    return sum(process.transactions.host.messages for process in world.primaries)


def test_requests_for_a_hot_key_share_their_messages_and_run_in_order_of_arrival(world: TransactionWorld) -> None:
    replies = together(world, [f"MULTI;INCR b;INCRBY a {number};ECHO {number};EXEC" for number in range(40)])
    world.run(1000)
    expected = [[number + 1, sum(range(number + 1)), b"%d" % number] for number in range(40)]
    assert [parse_reply(replies[number]) for number in range(40)] == expected
    assert messages(world) == 2 * 3
    assert dict(world.owner(B).transactions.statistics())["cross_shard_grouped_requests"] == 40


def test_requests_that_arrive_while_a_group_runs_form_the_next_one(world: TransactionWorld) -> None:
    together(world, ["MSET a 0 b 0"] * 2)
    for number in range(1, 4):
        world.run(1)
        world.connect(world.owner(B)).request([f"MSET a {number} b {number}".encode().split()], lambda got: None)
    world.run(1000)
    assert messages(world) == 3 * 3
    assert world.ask(world.connect(), "MGET a b") == [b"*2\r\n$1\r\n3\r\n$1\r\n3\r\n"]


def test_requests_through_a_node_without_their_keys_form_a_group_at_their_coordinator(world: TransactionWorld) -> None:
    replies = []
    world.connect(world.owner(B)).request([b"MSET {b}busy 1 {a}busy 1".split()], lambda got: None)
    with world.one_round(entry := world.owner(7365)):
        for _ in range(5):
            world.connect(entry).request([[b"MULTI"], [b"INCR", b"b"], [b"INCR", b"a"], [b"EXEC"]], replies.append)
    world.run(1000)
    assert [parse_reply(got[-1]) for got in replies] == [[count, count] for count in range(1, 6)]
    assert dict(world.owner(B).transactions.statistics())["cross_shard_grouped_requests"] == 5


def test_a_group_is_limited(world: TransactionWorld) -> None:
    replies = together(world, ["MULTI;INCR b;INCR a;EXEC"] * 300)
    world.run(1000)
    assert sorted(map(parse_reply, replies.values())) == [[count, count] for count in range(1, 301)]
    assert messages(world) == 4 * 3


def test_each_member_keeps_its_protocol_and_its_errors(world: TransactionWorld) -> None:
    world.ask(world.connect(world.owner(A)), "RPUSH a x")
    texts = [
        "MULTI;INCR a;GET b;EXEC",
        "HELLO 3;MULTI;INCR a;GET {b}none;EXEC",
        "MSET a 1 b 2",
        "MULTI;INCR a;GET b;EXEC",
    ]
    replies = together(world, texts)
    world.run(1000)
    assert replies[0].startswith(b"*2\r\n-WRONGTYPE")
    assert replies[0].endswith(b"\r\n$-1\r\n")
    assert replies[1] == b"*2\r\n:3\r\n_\r\n"
    assert (replies[2], replies[3]) == (b"+OK\r\n", b"*2\r\n:2\r\n$1\r\n2\r\n")


def test_a_key_that_stays_locked_delays_the_other_members_only_briefly(world: TransactionWorld) -> None:
    world.isolate(1, 400)
    world.connect(world.owner(A)).request([b"MSET {a}held 1 c 1".split()], lambda got: None)
    world.run(5)
    replies = together(world, ["MSET {a}held 2 {b}1 2", "MSET a 3 b 3"])
    world.run(PATIENCE_MS + 50)
    assert replies == {1: b"+OK\r\n"}
    world.run(1000)
    assert world.ask(world.connect(), "MGET {a}held {b}1") == [b"*2\r\n$1\r\n2\r\n$1\r\n2\r\n"]


def test_a_shard_without_memory_refuses_only_the_members_that_need_some(world: TransactionWorld) -> None:
    world.ask(world.connect(world.owner(A)), "SET a 1", "CONFIG SET maxmemory 1")
    replies = together(world, ["MULTI;SET b 1;SET a 2;EXEC", "DEL a b", "MSET a 1 b 1"])
    world.run(1000)
    assert replies[0].startswith(b"-EXECABORT Transaction discarded because of: OOM")
    assert replies[1] == b":1\r\n"
    assert replies[2].startswith(b"-OOM")


@pytest.mark.parametrize(("kill", "mutated"), [(True, False), (False, False), (False, True)])
def test_a_group_is_completed_once_by_the_successor_of_its_coordinator(
    world: TransactionWorld, kill: bool, mutated: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    if mutated:
        groups_fall_apart_after_they_have_written(monkeypatch)
    old, replies = world.owner(B), together(world, ["MULTI;INCR b;INCR a;EXEC"] * 5)
    world.run(1000, lambda: world.owner(A).engine.keys.databases.open(0).size)
    if not kill:
        monkeypatch.setattr(old, "kill", lambda: None)  # it stays, as a replica
    world.fail_over(0, kill=kill)
    world.later(1, old.handle, old.learn)
    world.run(5000)
    assert list(replies.values()) == [None] * 5 or mutated
    count = b"10" if mutated else b"5"
    assert parse_reply(world.ask(world.connect(world.owner(A)), "MGET a b")[0]) == [count, count]
