"""The kinds of events in the life of a cluster. Each function causes a batch of them, and leaves the data as they were.

It calls ``world.age`` while its events are under way, because only old garbage stays in a node.
"""

import socket
from contextlib import ExitStack, suppress
from uuid import uuid4

from shardkv_testing.ports import BUS_OFFSET

from shardkv.keyspace.slots import key_slot
from tests.support.endpoints import endpoint_of, info_of
from tests.support.processes import wait_for
from tests.support.wire import Client

#: Keys of the first shard and of the second.
LEFT, RIGHT = "{b}", "{a}"
#: A batch of cheap events has this size.
MANY = 50
EVENTS = []

_STATES = (
    "BLPOP {b}NAME 0",
    "XREAD BLOCK 0 STREAMS {b}NAME $",
    "WAIT 9 0",
    "SUBSCRIBE NAME | PSUBSCRIBE NAME*",
    "HELLO 3 | CLIENT TRACKING ON BCAST PREFIX NAME",
    "WATCH {b}NAME | MULTI | SET {b}NAME 1",
    "BLPOP {a}NAME {b}NAME 0",
    "WATCH {a}NAME {b}NAME",
)


def event(function):
    EVENTS.append(function)
    return function


def _requests(text, name):
    """In the text, ``_`` stands for a space inside a word."""
    lines = text.replace("NAME", name).split("|")
    return [[word.replace("_", " ") for word in line.split()] for line in lines]


def _abandon_clients(world, connect, before_closing=lambda: None):
    with ExitStack() as stack:
        for number in range(MANY):
            client = stack.enter_context(connect())
            client.must("PING")
            for words in _requests(_STATES[number % len(_STATES)], uuid4().hex):
                client.send(*words)
            client.send_bytes(b"*2\r\n$3\r\nGE" * (number % 3 == 0))
        world.age()
        before_closing()


def _wait_until_closed(connection):
    """A node answers a scrape in small steps, so unfinished scrapes would pile up like a leak."""
    with suppress(OSError):  # The node may have reset the connection.
        connection.shutdown(socket.SHUT_WR)
    with suppress(ConnectionResetError):
        while connection.recv(1 << 16):
            pass


def _create_and_delete(world, create, delete, count=MANY, names=()):
    names = names or [uuid4().hex for _ in range(count)]
    with endpoint_of(world.left) as client:
        for text in (create, delete):
            for words in (words for name in names for words in _requests(text, name)):
                client.must(*words)
            world.age()


# ---- connections


@event
def closed_clients(world):
    node = world.left
    _abandon_clients(world, lambda: Client(node.host, node.port))


@event
def killed_tls_clients(world):
    node = world.left
    _abandon_clients(
        world,
        lambda: Client(node.host, node.options["tls-port"], tls=world.tls),
        lambda: node.request("CLIENT", "KILL", "TYPE", "normal"),
    )


@event
def relayed_clients(world):
    node = world.replica
    _abandon_clients(world, lambda: endpoint_of(node))


@event
def failed_handshakes_and_scrapes(world):
    node, connections = world.left, []
    with ExitStack() as stack:
        for port in (node.options["tls-port"], node.options["metrics-port"], node.port + BUS_OFFSET):
            for data in 4 * (b"", b"\x16\x03\x01", b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n"):
                connections.append(stack.enter_context(socket.create_connection((node.host, port), 60)))
                connections[-1].sendall(data)
        world.age()
        for connection in connections:
            _wait_until_closed(connection)


# ---- requests


@event
def transactions_across_shards(world):
    script = "EVAL redis.pcall('INCR',KEYS[1])_return_redis.call('DEL',unpack(KEYS)) 2 {a}NAME {b}NAME"
    _create_and_delete(world, "MULTI | SET {a}NAME x | SET {b}NAME x | EXEC", script, 20)


@event
def consumer_groups(world):
    create = "XADD {b}NAME * f v | XGROUP CREATE {b}NAME g 0 | XREADGROUP GROUP g NAME STREAMS {b}NAME >"
    _create_and_delete(world, create, "DEL {b}NAME")


@event
def indexes(world):
    """The names repeat, because a node remembers thousands of dropped indexes before it forgets one."""
    create = "FT.CREATE NAME SCHEMA f TEXT n NUMERIC | HSET NAME f word | FT.SEARCH NAME word"
    _create_and_delete(world, create, "FT.DROPINDEX NAME | DEL NAME", names=[f"index{number}" for number in range(5)])


@event
def scripts_and_functions(world):
    """The names repeat, because a node remembers thousands of scripts and dropped libraries before it forgets one."""
    with endpoint_of(world.left) as client:
        for name in (f"f{number}" for number in range(10)):
            client.must("FUNCTION", "LOAD", f"#!lua name={name}\nredis.register_function('{name}', function() x() end)")
            assert client("FCALL", name, 0).code == client("EVAL", f"{name}()", 0).code == "ERR"
        world.age()
        client.must("FUNCTION", "FLUSH")
        client.must("SCRIPT", "FLUSH")


@event
def users_of_the_cluster(world):
    _create_and_delete(world, "ACL SETUSER NAME on >secret ~NAME +get", "ACL DELUSER NAME", 25)


# ---- replication and files


def _break_replication(world):
    primary = world.left

    def count_syncs():
        info = info_of(primary)
        return int(info["sync_full"]) + int(info["sync_partial_ok"])

    before = count_syncs()
    primary.request("CLIENT", "KILL", "TYPE", "replica")
    wait_for(lambda: count_syncs() > before, 30)
    world.age()


@event
def partial_syncs(world):
    _break_replication(world)


@event
def broken_and_whole_full_syncs(world):
    primary = world.left
    forks = info_of(primary)["total_forks"]
    primary.request("CONFIG", "SET", "rdb-key-save-delay", 1_000_000)
    world.replica.request("CLUSTER", "RESYNC")
    wait_for(lambda: info_of(primary)["total_forks"] != forks, 30)
    world.age()
    primary.request("CONFIG", "SET", "rdb-key-save-delay", 0)
    _break_replication(world)


@event
def saves_and_rewrites(world):
    for command in ("BGSAVE", "BGREWRITEAOF"):
        world.left.request(command)
        world.age()
        world.settle()


# ---- the cluster


@event
def failovers(world):
    for _ in range(2):
        world.cluster.failover(LEFT)
        world.age()


@event
def atomic_migrations(world):
    for target in (world.cluster.primary_of(RIGHT), world.left):
        world.cluster.reshard(LEFT, target)
        world.age()
        world.settle()


@event
def cancelled_migrations(world):
    source, target, slot = world.left, world.cluster.primary_of(RIGHT), key_slot(LEFT.encode())
    target.pause()
    source.request("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", target.id)
    source.request("CENSUS.AGE")
    source.request("CLUSTER", "CANCELSLOTMIGRATIONS")
    target.resume()


@event
def migrations_by_key(world):
    sides, slot = (world.left, world.cluster.primary_of(RIGHT)), key_slot(LEFT.encode())
    for source, target in (sides, sides[::-1]):
        target.request("CLUSTER", "SETSLOT", slot, "IMPORTING", source.id)
        source.request("CLUSTER", "SETSLOT", slot, "MIGRATING", target.id)
        source.request("MIGRATE", target.host, target.port, LEFT, 0, 30_000)
        world.age()
        for node in (target, source):
            node.request("CLUSTER", "SETSLOT", slot, "NODE", target.id)
        world.settle()


@event
def nodes_that_join_restart_and_leave(world):
    nodes, spare = world.cluster.nodes, world.spare

    def have_links(count):
        return all(len(node.request("CLUSTER", "LINKS")) == count for node in nodes)

    for node in nodes:
        spare.request("CLUSTER", "MEET", node.host, node.port)
    for step in (lambda: None, spare.restart):
        step()
        wait_for(lambda: have_links(2 * len(nodes)), 30)
        world.age()
    name = spare.request("CLUSTER", "MYID")
    spare.request("CLUSTER", "RESET", "HARD")
    for node in nodes:
        with Client(node.host, node.port) as client:
            client("CLUSTER", "FORGET", name)  # It may have heard of that from another node.
    wait_for(lambda: have_links(2 * len(nodes) - 2), 30)
