"""Two transactions across two shards that stop halfway, until a client subscribes to a channel.

``python -m tests.released.unfinished`` has the fourth release write them to ``data/fourth/unfinished`` anew.
"""

import shutil
from collections.abc import Sequence
from contextlib import ExitStack

from tests.released.released import V0_4
from tests.released.write import DATA, PORTS
from tests.support.processes import Node, wait_for
from tests.support.wire import Client

FOLDER = DATA / "fourth" / "unfinished"
OPTIONS = {"cluster_enabled": "yes", "cluster_proxy": "yes", "cluster_proxy_cross_slot": "yes", "save": ""}
#: It writes a random number to both keys, once before and once after the wait, and then to its argument.
_BODY = """
local number = math.random(1000000)
redis.call('rpush', keys[1], number) redis.call('rpush', keys[2], number)
redis.call('publish', 'halfway', '')
while redis.call('pubsub', 'numsub', 'go')[2] == 0 do for i = 1, 2000000 do end end
redis.call('rpush', keys[1], number) redis.call('rpush', keys[2], number)
return redis.call('rpush', args[1], number)"""
_SCRIPT = "local keys, args = KEYS, ARGV" + _BODY
_LIBRARY = f"#!lua name=halves\nredis.register_function('halves', function(keys, args) {_BODY} end)"


def form(low: Node, high: Node) -> None:
    """Make two nodes a cluster. The first has the tag b, and the second the tag a."""
    with low.client() as one, high.client() as two:
        one.must("CLUSTER", "ADDSLOTSRANGE", 0, 8191)
        two.must("CLUSTER", "ADDSLOTSRANGE", 8192, 16383)
        one.must("CLUSTER", "MEET", high.host, high.port, two.must("CONFIG", "GET", "cluster-port")[1])
        wait_for(lambda: all(b"cluster_state:ok" in each.must("CLUSTER", "INFO") for each in (one, two)), 30)


def begin(stack: ExitStack, low: Node, high: Node) -> None:
    """Begin a function at ``high``, and an EXEC with a script at ``low``."""
    one, two = stack.enter_context(low.client()), stack.enter_context(high.client())
    two.must("FUNCTION", "LOAD", _LIBRARY)
    with high.client() as gate:
        gate.must("SUBSCRIBE", "go")
        for _ in range(16):  # from then on it does not wait for the other script
            two.must("FCALL", "halves", 3, "{a}trial", "{b}trial", "{a}trial", "{a}trial")
    wait_for(lambda: two.must("PUBSUB", "NUMSUB", "go")[1] == 0)
    listener = stack.enter_context(low.client())
    listener.must("SUBSCRIBE", "halfway")
    two.send("FCALL", "halves", 3, "{a}function", "{b}function", "{a}after", "{a}after")
    one.must("SADD", "{a}members", 1, 2)
    one.must("ACL", "SETUSER", "app", "on", "nopass", "~*", "&*", "+@all", "-@dangerous")
    one.must("HELLO", 3, "AUTH", "app", "any")
    for words in (
        ("MULTI",),
        ("INCR", "{a}count"),
        ("EVAL", _SCRIPT, 2, "{b}script", "{a}script", "{a}last"),
        ("SUNIONSTORE", "{b}members", "{a}members"),
        ("INCR", "{b}count"),
        ("EXEC",),
    ):
        one.send(*words)
    for _ in range(2):
        listener.read()


def finish(nodes: Sequence[Node]) -> None:
    """Let the transactions go on, and check that each of their writes has happened once."""
    with ExitStack() as stack:
        for node in nodes:
            stack.enter_context(node.client()).must("SUBSCRIBE", "go")
        clients = [stack.enter_context(node.client()) for node in nodes]
        wait_for(lambda: all(_fact(each, "cross_shard_locked_keys") == 0 for each in clients), 30)
        for name, last in (("function", "{a}after"), ("script", "{a}last")):
            lists = [clients[0].must("LRANGE", key, 0, -1) for key in (f"{{a}}{name}", f"{{b}}{name}", last)]
            number = lists[0][0]
            assert lists == [[number] * 2, [number] * 2, [number]]
        assert clients[0].must("MGET", "{a}count", "{b}count") == [b"1", b"1"]
        assert clients[0].must("SCARD", "{b}members") == 2
        assert sum(_fact(each, "cross_shard_recoveries") for each in clients) == 2
        assert sum(_fact(each, "cross_shard_losses") for each in clients) == 0


def _fact(client: Client, name: str) -> int:
    return int(client.must("INFO", "cluster").partition(name.encode() + b":")[2].split()[0])


def write() -> None:
    """The first node's AOF has its transaction as commands, and the second's in its base."""
    with ExitStack() as stack:
        low, high = (
            stack.enter_context(V0_4(port=port, cluster_port=port + 10, appendonly="yes", **OPTIONS))
            for port in PORTS[:2]
        )
        form(low, high)
        begin(stack, low, high)
        with high.client() as client:
            client.must("BGREWRITEAOF")
            wait_for(lambda: b"aof_rewrite_in_progress:0" in client.must("INFO", "persistence"))
        shutil.rmtree(FOLDER, ignore_errors=True)
        for node in (low, high):
            stack.enter_context(node.client()).must("SAVE")
        for node in (low, high):
            node.kill()
            folder = FOLDER / str(node.port)
            shutil.copytree(node.folder / "appendonlydir", folder / "appendonlydir")
            for name in ("nodes.conf", "dump.rdb"):
                shutil.copy(node.folder / name, folder)


if __name__ == "__main__":
    write()
