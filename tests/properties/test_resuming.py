"""A node that restarts from any prefix of its AOF ends equal to its primary, by a partial sync where that is safe."""

import re
from random import Random

from hypothesis import given
from hypothesis import strategies as st

from shardkv.engine.replication.aof_replay import Replay
from shardkv.persist.aof.marks import MarkReader, MarkWriter
from shardkv.persist.aof.reader import AofReader
from shardkv.persist.aof.records import Recorder
from tests.support.replication_sim import SimWorld, digest


class Logged:
    """A simulated node with an AOF. It has been there from the first write on, so the file needs no base."""

    def __init__(self, world):
        self.node = world.node(**{"repl-timeout": "3600"})
        self.recorder, self.marks, self.file = Recorder(), MarkWriter(), b""
        self.node.replication.propagation.sinks.append(self.recorder.take)

    def commit(self):
        replication = self.node.replication
        self.file += self.recorder.give() + self.marks.marks(replication.written(), replication.point())


def restarted(world, data):
    node = world.node(**{"repl-timeout": "3600"})
    replay, marks, reader = Replay(node.engine), MarkReader(), AofReader()
    for run in [*reader.feed(data), *reader.held_back()]:
        replay.feed(run.commands)
        if run.commands:
            marks.commands()
        elif run.mark is not None:
            marks.mark(run.mark)
    if marks.point is not None:
        node.replication.restore(marks.point)
    return node


def play(world, primary, logged, rng, count):
    for _ in range(count):
        key = f"k{rng.randrange(4)}"
        requests = [("INCR", key), ("INCR", key), ("SELECT", rng.randrange(3)), ("PUBLISH", "news", key)]
        primary(*rng.choice([*requests, ("EVAL", "redis.call('INCR', KEYS[1]) redis.call('INCR', 'n')", 1, key)]))
        world.deliver(rng.choice((0, 30, 1 << 20)))
        if rng.random() < 0.1:
            world.wait(11)  # a ping
        for each in logged:
            if rng.random() < 0.7:
                each.commit()


def three_nodes():
    world = SimWorld()
    first, second, third = logged = [Logged(world) for _ in range(3)]
    for each in (second, third):
        each.node("REPLICAOF", first.node.name, 1)
    world.settle()
    return world, logged


def rejoin(world, gone, primary, length):
    """Restart a node from so much of its file, and return whether it has needed a full sync."""
    before = primary.replication.syncs.full
    node = restarted(world, gone.file[:length])
    node("REPLICAOF", primary.name, 1)
    primary("INCR", "afterwards")
    world.settle(120)
    assert len({digest(each) for each in world.nodes}) == 1
    return primary.replication.syncs.full > before


def leave(world, logged):
    logged.commit()
    world.nodes.remove(logged.node)
    world.cut()


@given(st.integers(0, 1 << 32), st.booleans())
def test_a_replica_needs_no_full_sync_unless_its_file_was_cut(seed, is_cut):
    rng, (world, logged) = Random(seed), three_nodes()
    first, second, _ = logged
    play(world, first.node, logged, rng, 20)
    leave(world, second)
    play(world, first.node, [], rng, 10)
    world.settle()
    length = rng.randrange(len(second.file)) if is_cut else len(second.file)
    assert not rejoin(world, second, first.node, length) or is_cut


@given(st.integers(0, 1 << 32), st.booleans())
def test_a_former_primary_needs_one_only_for_writes_that_its_successor_lacks(seed, is_cut):
    rng, (world, logged) = Random(seed), three_nodes()
    first, second, third = logged
    play(world, first.node, logged, rng, 20)
    leave(world, first)
    # If the database has changed in the file's last round, its point includes a ping that has followed the last write.
    marked = int(re.findall(rb"#R:\w+:(\d+)", first.file)[-1])
    has_tail = max(first.node.replication.written(), marked) > second.node.offset
    second.node("REPLICAOF", "NO", "ONE")
    third.node("REPLICAOF", second.node.name, 1)
    play(world, second.node, [], rng, 10)
    world.settle()
    length = rng.randrange(len(first.file)) if is_cut else len(first.file)
    assert not rejoin(world, first, second.node, length) or is_cut or has_tail


@given(st.integers(0, 1 << 32))
def test_a_file_with_two_histories_is_never_taken_for_the_wrong_one(seed):
    """The node was promoted and wrote on its own, while the old primary went on."""
    rng, (world, logged) = Random(seed), three_nodes()
    first, second, _ = logged
    play(world, first.node, logged, rng, 5)
    second.node("REPLICAOF", "NO", "ONE")
    begun = len(second.file)
    play(world, second.node, [second], rng, 2)
    leave(world, second)
    play(world, first.node, [], rng, 20)
    world.settle()
    rejoin(world, second, first.node, rng.randint(begun, len(second.file)))


def test_a_script_that_keeps_a_write_from_the_aof_rules_out_a_partial_sync():
    world, (first, second, third) = three_nodes()
    first.node("EVAL", "redis.set_repl(redis.REPL_REPLICA) redis.call('SET', 'a', 1)", 0)
    first.node("SET", "b", 2)
    world.settle()
    leave(world, first)
    second.node("REPLICAOF", "NO", "ONE")
    third.node("REPLICAOF", second.node.name, 1)
    world.settle()
    assert rejoin(world, first, second.node, len(first.file))


@given(st.integers(0, 2), st.integers(0, 2), st.booleans())
def test_a_restarted_primary_selects_the_database_of_its_first_write(before, after, has_sent_snapshot):
    world, (first, second, third) = three_nodes()
    first.node("SELECT", before)
    first.node("SET", "job", "old")
    if has_sent_snapshot:
        world.node()("REPLICAOF", first.node.name, 1)
    world.settle()
    leave(world, first)
    primary = restarted(world, first.file)
    primary.name = first.node.name
    primary("SELECT", after)
    primary("SET", "job", "new")
    world.settle(120)
    assert primary.replication.syncs.full == 0
    assert digest(primary) == digest(second.node) == digest(third.node)
