"""Clusters with keys in the slots that move."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from redis.cluster import RedisCluster

from tests.support.formed_clusters import addresses, admin, redis_cli, state_of
from tests.support.processes import Node, Server, wait_for

# A node timeout that a busy machine keeps.
OPTIONS: dict[str, Any] = {"cluster_node_timeout": 10_000, "repl_diskless_sync_delay": 0, "enable_debug_command": "yes"}


@contextmanager
def beside(work: Callable[[threading.Event, list[Any]], None]) -> Iterator[None]:
    """Runs ``work(done, wrong)`` in a thread during the block, and asserts that it reported no errors."""
    done = threading.Event()
    wrong: list[Any] = []
    thread = threading.Thread(target=work, args=(done, wrong))
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join(30)
    assert not wrong, wrong


@contextmanager
def counting(node: Node, tag: str) -> Iterator[dict[int, int]]:
    """A client increments fifty counters of one slot without pause and records the replies. No error may reach it."""
    told: dict[int, int] = {}

    def count(done: threading.Event, wrong: list[Any]) -> None:
        with RedisCluster(host="127.0.0.1", port=node.port) as client:
            number = 0
            while not done.is_set():
                try:
                    told[number % 50] = client.incr(f"{{{tag}}}:{number % 50}")
                except Exception as error:
                    wrong.append(error)
                    return
                number += 1

    with beside(count):
        yield told


def make(nodes: list[Node], *words: object) -> list[str]:
    """A cluster of the nodes; their addresses."""
    admin("create-cluster", *addresses(nodes), "--yes", *words)
    wait_for(lambda: all(state_of(node) == "ok" for node in nodes), 20)
    return addresses(nodes)


def fill(node: Server, count: int) -> None:
    """Keys in all slots, each with its name as its value."""
    with RedisCluster(host=node.host, port=node.port) as client:
        client.mset_nonatomic({f"key:{number}": f"key:{number}" for number in range(count)})


def is_linked(node: Node) -> bool:
    """Whether a replica has all that its primary has."""
    return "master_link_status:up" in redis_cli("-p", node.port, "INFO", "replication")


def all_there(node: Server, count: int) -> bool:
    """Whether each of those keys has its value."""
    names = [f"key:{number}" for number in range(count)]
    with RedisCluster(host=node.host, port=node.port) as client:
        return bool(client.mget_nonatomic(names) == [name.encode() for name in names])


def slots_of(node: Node, owner: str) -> int:
    """How many slots a node gives another one (by id)."""
    with node.client() as client:
        reply: Any = client("CLUSTER", "SLOTS")
    return sum(end - start + 1 for start, end, primary, *_ in reply if primary[2].decode() == owner)


def job(client: Any) -> dict[str, str]:
    """A node's latest migration."""
    first = client("CLUSTER", "GETSLOTMIGRATIONS")[0]
    return {text(name): text(value) if isinstance(value, bytes) else str(value) for name, value in pairs(first)}


def pairs(flat: list[Any]) -> Iterator[tuple[Any, Any]]:
    """A RESP2 map."""
    return zip(flat[::2], flat[1::2], strict=True)


def text(reply: object) -> str:
    """A bulk string as text."""
    assert isinstance(reply, bytes)
    return reply.decode()
