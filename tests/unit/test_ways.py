"""Where requests go in a cluster of several shards."""

from types import SimpleNamespace

import pytest

from shardkv.declaration.reach import Reach
from shardkv.keyspace.slots import key_slot
from shardkv.state.mode import Mode
from shardkv.state.sharding.ways import Way, way_of
from tests.support.engine_client import EngineClient

#: What the commands without keys mean on the endpoint port. A container stands for its other subcommands.
ON_THE_ENDPOINT = {
    Way.HERE: "acl asking auth client cluster command config discard echo exec failover function hello himport lolwut "
    "module|list monitor multi pfselftest ping publish pubsub punsubscribe quit readonly readwrite replconf replicaof "
    "reset role script select slaveof time unsubscribe unwatch ft.cursor",
    Way.SUBSCRIBE: "client|tracking psubscribe subscribe",
    Way.TRANSACTION: "bless|scan dbsize flushall flushdb keys randomkey swapdb",
    Way.SCAN: "scan",
    Way.WAIT: "wait waitaof",
    Way.KILL: "function|kill script|kill",
    Way.ALL_SHARDS: "bgrewriteaof bgsave config|resetstat ft.config function|delete function|flush function|load "
    "function|restore info lastsave latency|history latency|latest latency|reset memory|purge save script|flush "
    "script|load slowlog",
    Way.REFUSE: "backup commandlog debug ft.debug hotkeys latency memory module psync shutdown sync trimslots",
}


class Front:
    """A client of the node that serves the key ``here``."""

    def __init__(self, *, endpoint: bool = True, spanning: bool = True) -> None:
        client = EngineClient()
        self.engine, self.session = client.engine, client.session
        self.session.offered = Mode.ENDPOINT if endpoint else Mode.SPANNING if spanning else Mode.FORWARDED
        self.session.refresh()
        sharding = self.engine.sharding
        me = SimpleNamespace(id="me", slots=1, primary=None, is_replica=False)
        nodes = {"me": me, "other": SimpleNamespace(id="other", slots=2)}
        sharding.cluster = SimpleNamespace(view=SimpleNamespace(myself="me", me=me, nodes=nodes, migrating={}))
        sharding.forwarder = SimpleNamespace(watching={})
        sharding.proxying, sharding.spanning = True, spanning
        self.table = self.engine.commands.names.table

    def way(self, *texts: str) -> Way:
        words = [text.encode() for text in texts]
        command, sharding = self.engine.commands.look_up(words), self.engine.sharding
        served = all(key_slot(words[at]) == key_slot(b"here") for at in command.key_positions(words))
        store = self.engine.scripts.store
        return way_of(sharding, store, self.session, command, words, served=served)


def test_every_command_without_keys_has_a_meaning_on_the_endpoint() -> None:
    front, stated = Front(), {name: way for way, names in ON_THE_ENDPOINT.items() for name in names.split()}
    found, expected = {}, {}
    for command in front.table.listed:
        name = command.name
        if not (command.keys or command.subcommands or command.asks_shards):
            found[name] = front.way(*name.split("|"))
            expected[name] = Way.HERE if name.endswith("|help") else stated.get(name, stated.get(command.parent))
    assert found == expected
    assert stated.keys() <= front.table.keys()


def test_every_reach_is_used_and_fits_the_keys_of_its_commands() -> None:
    with_keys = {each for each in Reach if each.value <= Reach.OWN_KEYS.value}
    commands = Front().table.listed
    assert {command.reach for command in commands} == set(Reach)
    for command in commands:
        either = command.reach in (Reach.SUBSCRIPTION, Reach.CONNECTION)
        assert either or bool(command.keys) == (command.reach in with_keys), command.name
        assert command.reach is not Reach.EACH_KEY or (command.first == 1 and command.last < 0), command.name


@pytest.mark.parametrize(
    ("request_text", "plain", "spanning"),
    [
        ("GET here", Way.HERE, Way.HERE),
        ("GET a", Way.FORWARD, Way.FORWARD),
        ("MGET a b", Way.SPLIT, Way.TRANSACTION),
        ("BLPOP a b 0", Way.SPLIT, Way.TRANSACTION),
        ("MSETNX a 1 b 2", Way.REDIRECT, Way.TRANSACTION),
        ("LMPOP 2 a b LEFT", Way.REDIRECT, Way.TRANSACTION),
        ("WATCH a b", Way.REDIRECT, Way.SPLIT),
        ("TS.CREATERULE a b AGGREGATION avg 1", Way.REDIRECT, Way.REDIRECT),
        ("MIGRATE host 1 a 0 1", Way.REDIRECT, Way.REDIRECT),
        ("SORT here BY a*", Way.HERE, Way.TRANSACTION),
        ("DBSIZE", Way.ALL_SHARDS, Way.TRANSACTION),
        ("CONFIG SET notify-keyspace-events KA", Way.HERE, Way.ALL_SHARDS),
        ("SAVE", Way.HERE, Way.HERE),
        ("SYNC", Way.HERE, Way.HERE),
    ],
)
def test_on_a_nodes_own_port_the_way_depends_on_transactions(request_text: str, plain: Way, spanning: Way) -> None:
    ways = [Front(endpoint=False, spanning=on).way(*request_text.split()) for on in (False, True)]
    assert ways == [plain, spanning]
