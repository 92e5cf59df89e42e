"""Transactions across shards under random histories: primaries are killed or deposed, links break or stall, slots move.

``SEED=n HISTORIES=1`` replays one; the seed appears in every message.
"""

import os
from collections import Counter
from dataclasses import replace

import pytest

from shardkv.cluster.clients.routing import served_bitmap
from shardkv.cluster.effects import AwaitCopies
from shardkv.cluster.topology.nodes import Node
from shardkv.pubsub.channels import ChannelKind
from tests.sim.transaction_histories import History
from tests.sim.transaction_mutations import (
    MUTATIONS,
    Mutation,
    grants_on_demand_are_not_logged,
    primaries_without_slots_go_on,
)
from tests.sim.transaction_seeds import seeds
from tests.sim.transaction_world import TransactionWorld

#: The chance of a fault after each event.
FAULTS = 0.008


def live_through(numbers: range, *, quorum: bool, fast_paths: bool = False) -> Counter[str]:
    """Check histories. Returns what has happened in them."""
    seen: Counter[str] = Counter()
    for number in numbers:
        with TransactionWorld(number, quorum=quorum, fast_paths=fast_paths) as world:
            history = History(world, FAULTS)
            assert not (history.violation() if quorum else history.leftovers()), f"seed {number}"
            seen.update(operations=len(history.operations), failovers=len(world.processes) - 3, moves=world.moves)
            seen.update(bundles=world.bundles)
            for process in world.processes.values():
                facts = dict(process.transactions.statistics())
                seen.update(recoveries=facts["cross_shard_recoveries"], losses=facts["cross_shard_losses"])
    return seen


def test_histories_are_strictly_serializable_under_quorum(seed: int) -> None:
    seen = live_through(seeds(seed, 12), quorum=True)
    assert seen["failovers"] or "HISTORIES" in os.environ


def test_histories_are_strictly_serializable_on_the_fast_path(seed: int) -> None:
    assert live_through(seeds(seed + 2, 6), quorum=True, fast_paths=True)["bundles"]


def test_without_quorum_every_transaction_still_ends(seed: int) -> None:
    seen = live_through(seeds(seed, 6), quorum=False)
    assert seen["failovers"] or "HISTORIES" in os.environ


@pytest.mark.long
@pytest.mark.parametrize("quorum", [True, False])
def test_hundreds_of_histories_keep_the_guarantees(seed: int, quorum: bool) -> None:
    seen = live_through(seeds(seed + 1, 500), quorum=quorum)
    print(f"\n{'with' if quorum else 'without'} quorum: {dict(seen)}")
    assert seen["recoveries"]


def marked(mutation: Mutation) -> object:
    return pytest.param(mutation, marks=[pytest.mark.long] if MUTATIONS[mutation] else [])


@pytest.mark.parametrize("mutation", list(map(marked, MUTATIONS)))
@pytest.mark.extended
def test_without_a_rule_a_guarantee_breaks(seed: int, mutation: Mutation, monkeypatch: pytest.MonkeyPatch) -> None:
    mutation(monkeypatch)
    for number in seeds(seed, 600):
        with TransactionWorld(number) as world:
            if found := History(world, FAULTS).violation():
                print(f"seed {number}: {found}")
                return
    pytest.fail(f"no history has noticed (seed {seed})")


@pytest.mark.parametrize(("mutated", "count"), [(False, b"1"), (True, b"2")])
def test_a_deposed_coordinator_cannot_use_a_new_grant(
    seed: int, mutated: bool, count: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It is cut off after the script's first write, and goes on when its successor has long finished the script."""
    if mutated:
        grants_on_demand_are_not_logged(monkeypatch)
    with TransactionWorld(seed) as world:
        script = b"redis.call('incr', KEYS[2]) return redis.call('incr', 'a')"
        world.connect(world.owner(3300)).request([[b"EVAL", script, b"2", b"b", b"c"]], lambda replies: None)
        world.run(5000, lambda: world.owner(7365).engine.keys.databases.open(0).size)
        world.isolate(0, 5000)
        world.fail_over(0, kill=False)
        world.run(10_000)
        assert world.ask(world.connect(world.owner(15495)), "GET a") == [b"$1\r\n%b\r\n" % count], f"seed {seed}"


def test_a_coordinator_that_has_lost_its_slots_does_not_count_its_record_as_replicated(seed: int) -> None:
    """A third node has told it of its successor, so it waits for no copy any more, and is not a replica yet."""
    with TransactionWorld(seed) as world:
        old = world.owner(3300)
        old._acknowledge = old.learn = lambda *_: None
        world.connect(old).request([[b"MSET", b"b", b"1", b"c", b"1"]], lambda replies: None)
        world.run(5000, lambda: old.transactions.host.ledger.records)
        del old.stream[old.acknowledged :]
        world.fail_over(0, kill=False)
        heir = world.owner(3300)
        slotless, owner = Node(old.id, shard_id="0"), replace(heir.view.me, shard_id="0")
        old.view = heir.view.with_nodes([slotless, owner]).but(myself=old.id)
        old.handle(old.quorum_acks.apply_order, AwaitCopies((), 2, float("inf")))
        world.run(30_000)
        assert world.ask(world.connect(heir), "GET b", "GET c") == [b"$-1\r\n"] * 2, f"seed {seed}"


@pytest.mark.parametrize(("mutated", "value"), [(False, b"$-1\r\n"), (True, b"$1\r\n1\r\n")])
def test_a_coordinator_that_has_lost_its_slots_does_not_reply_with_a_write_that_was_lost(
    seed: int, mutated: bool, value: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    """As above, when it has read its own key and waits for the other."""
    if mutated:
        primaries_without_slots_go_on(monkeypatch)
    with TransactionWorld(seed) as world:
        old, calls, replies = world.owner(3300), world.owner(7365).engine.statistics.stats.by_command["_txn"], []
        old._acknowledge = old.learn = old.kill = lambda *_: None
        world.connect(old).request([[b"SET", b"b", b"1"]], lambda replies: None)
        world.run(5000, lambda: old.stream)
        world.connect(old).request([[b"MGET", b"b", b"c"]], replies.extend)
        world.run(5000, lambda: calls.calls == 2)
        monkeypatch.setattr("tests.sim.transaction_world._boundaries", lambda stream, start: [])
        world.fail_over(0, kill=False)
        heir = world.owner(3300)
        slotless, owner = Node(old.id, shard_id="0"), replace(heir.view.me, shard_id="0")
        old.view = heir.view.with_nodes([slotless, owner]).but(myself=old.id)
        old.engine.sharding.migrating_keys.route(served_bitmap(old.view))
        old.held.queue.clear()
        old.handle(old.quorum_acks.apply_order, AwaitCopies((), 2, float("inf")))
        world.run(30_000, lambda: replies)
        assert replies == [b"*2\r\n%b$-1\r\n" % value], f"seed {seed}"


def test_without_quorum_a_deposed_coordinator_cannot_repeat_a_step_on_a_shard_that_it_had_locked(seed: int) -> None:
    """The undeclared key is on the shard of the script lock, so its lock extends an earlier one."""
    with TransactionWorld(seed, quorum=False) as world:
        script = b"redis.call('incr', KEYS[2]) return redis.call('incr', 'b')"
        world.connect(world.owner(7365)).request([[b"EVAL", script, b"2", b"c", b"a"]], lambda replies: None)
        old = world.owner(7365)
        world.run(5000, lambda: world.owner(15495).engine.keys.databases.open(0).size)
        old.acknowledged = len(old.stream)
        world.isolate(1, 5000)
        world.fail_over(1, kill=False)
        world.run(10_000)
        assert world.ask(world.connect(world.owner(3300)), "GET b") == [b"$1\r\n1\r\n"], f"seed {seed}"


def test_a_pipeline_of_local_keys_that_begins_with_a_subcommand_is_answered(seed: int) -> None:
    with TransactionWorld(seed) as world:
        replies = world.ask(world.connect(world.owner(15495)), "OBJECT ENCODING a", "INCR a", "PING")
        assert replies == [b"$-1\r\n", b":1\r\n", b"+PONG\r\n"]


def test_sort_in_a_pipeline_reads_the_keys_of_its_patterns_on_other_shards(seed: int) -> None:
    with TransactionWorld(seed) as world:
        replies = world.ask(world.connect(), "SET b found", "RPUSH a b", "SORT_RO a ALPHA GET *", "LLEN a")
        assert replies[2:] == [b"*1\r\n$5\r\nfound\r\n", b":1\r\n"]


@pytest.mark.parametrize("shards", [3, 6, 12])
def test_messages_do_not_grow_with_the_shards_that_are_not_touched(seed: int, shards: int) -> None:
    with TransactionWorld(seed, shards) as world:
        client = world.connect(world.owner(3300))
        assert world.ask(client, "MULTI", "INCR b", "INCR a", "EXEC")[-1] == b"*2\r\n:1\r\n:1\r\n"
        world.run(5000)
        assert sum(process.transactions.host.messages for process in world.primaries) == 3  # lock, steps, release


def test_a_read_releases_its_locks_with_its_steps(seed: int) -> None:
    with TransactionWorld(seed) as world:
        assert world.ask(world.connect(world.owner(3300)), "MGET b a") == [b"*2\r\n$-1\r\n$-1\r\n"]
        assert not world.owner(15495).engine.sharding.locks.holds
        world.run(5000)
        assert world.owner(15495).engine.statistics.stats.by_command["_txn"].calls == 2


def test_commands_in_a_row_share_the_copies_of_their_keys(seed: int) -> None:
    with TransactionWorld(seed) as world:
        client = world.connect(world.owner(3300))
        world.ask(client, "SADD a 1 2")
        *_, reply = world.ask(client, "MULTI", *["COPY a c", "SADD c 3", "SCARD c", "DEL c"] * 50, "SCARD a", "EXEC")
        assert reply == b"*201\r\n" + b":1\r\n:1\r\n:3\r\n:1\r\n" * 50 + b":2\r\n"
        assert sum(process.transactions.host.messages for process in world.primaries) <= 8


def test_other_shards_are_told_of_each_subscription_once_and_of_its_end(seed: int) -> None:
    with TransactionWorld(seed) as world:
        client, other = world.connect(world.owner(3300)), world.owner(15495)
        channels, told = other.engine.observers.messages.channels, []
        receive, other.receive = other.receive, lambda *request: (told.extend(request[1]), receive(*request))
        for number in range(300):
            world.ask(client, f"SSUBSCRIBE room{number}")
            world.ask(client, f"SUNSUBSCRIBE room{number - 1}")
            world.run(20)
        assert 0 < channels.total(ChannelKind.SHARD) < 150
        assert sum(word.count(b"room") for words in told for word in words) <= 2 * 300


def test_a_transaction_that_needs_a_shard_that_is_down_changes_nothing(seed: int) -> None:
    with TransactionWorld(seed) as world:
        world.owner(15495).kill()
        client, other = world.connect(world.owner(3300)), world.connect(world.owner(3300))
        replies: list[list[bytes] | None] = []
        client.request([[b"MSET", b"b", b"1", b"c", b"1", b"a", b"1"]], replies.append)
        world.run(1000)
        began = world.now
        assert world.ask(other, "MGET b c") == [b"*2\r\n$-1\r\n$-1\r\n"]
        assert world.now - began < 1000, "it has kept its other keys locked"
        world.run(30_000, lambda: replies)
        assert replies[0][0].startswith(b"-CLUSTERDOWN")
        assert world.ask(other, "EXISTS b c") == [b":0\r\n"]


def test_a_shard_that_does_not_answer_does_not_keep_the_others_locked(seed: int) -> None:
    with TransactionWorld(seed) as world:
        world.isolate(2, 8000)
        client, other = world.connect(world.owner(3300)), world.connect(world.owner(7365))
        replies: list[list[bytes] | None] = []
        client.request([[b"DBSIZE"]], replies.append)
        world.run(1000)
        began = world.now
        assert world.ask(other, "MSET b 1 c 1") == [b"+OK\r\n"]
        assert world.now - began < 500
        world.run(30_000, lambda: replies)
        assert replies == [[b":2\r\n"]]


def test_of_two_scripts_that_deadlock_one_fails_and_says_so(seed: int) -> None:
    script = b"redis.call('incr', KEYS[1]) return redis.call('incr', ARGV[1])"
    with TransactionWorld(seed) as world:
        clients = {key: world.connect(world.owner(slot)) for key, slot in ((b"a", 15495), (b"c", 7365))}
        replies: list[list[bytes]] = []
        for key, client in clients.items():  # it keeps to its key until it is trusted to run without the script lock
            client.request([[b"EVAL", script, b"1", key, key]] * 20, replies.append)
        world.run(60_000, lambda: len(replies) == 2)
        world.run(1000)
        replies.clear()
        for key, other in ((b"a", b"c"), (b"c", b"a")):
            clients[key].request([[b"EVAL", script, b"1", key, other]], replies.append)
        world.run(60_000, lambda: len(replies) == 2)
        assert sorted(reply[:13] for (reply,) in replies) == [b"-ERR deadlock", b":42\r\n"]
        replies.clear()
        for key, other in ((b"a", b"c"), (b"c", b"a")):
            clients[key].request([[b"EVAL", script, b"1", key, other]] * 10, replies.append)
        world.run(60_000, lambda: len(replies) == 2)
        assert {reply[:1] for some in replies for reply in some} == {b":"}


def test_a_key_does_not_expire_between_the_steps_of_a_transaction(seed: int) -> None:
    script = b"local seen = 0 for i = 1, 200 do seen = seen + redis.call('exists', KEYS[2]) end return seen"
    with TransactionWorld(seed) as world:
        client, expiring = world.connect(world.owner(3300)), world.owner(15495).engine.keys.expiring
        world.ask(client, "SET a 1 PX 400")
        world.after_event = lambda: expiring.step(world.now, 1.0) and None
        replies: list[list[bytes] | None] = []
        client.request([[b"EVAL", script, b"2", b"b", b"a"], [b"EXISTS", b"a"]], replies.append)
        world.run(60_000, lambda: replies)
        assert replies == [[b":200\r\n", b":0\r\n"]]
