"""A command that returns an error changes no data, emits no notifications and leaves the node's state alone.

Requests are generated for every command, and sent directly, in a transaction or from a script.
"""

from collections.abc import Callable
from random import Random
from typing import Final

import pytest
from hypothesis import given
from hypothesis import strategies as st

from shardkv.commands.server.digest import digest_value
from shardkv.declaration.flags import Flags
from shardkv.declaration.spec import Command
from tests.compat.machine.draw import request
from tests.compat.machine.pools import ALL_KEYS, KEYS
from tests.support.command_tables import SERVER_COMMANDS
from tests.support.engine_client import EngineClient
from tests.support.telling import CALL, LIBRARIES, TELLING, payloads

COMMANDS: Final = [command for command in SERVER_COMMANDS.values() if not command.subcommands]
#: Groups whose commands change node or client state when they succeed. The next request then gets a new node.
OF_THE_NODE: Final = frozenset({"cluster", "connection", "pubsub", "scripting", "server", "transactions"})
#: Requests per example.
ASKED: Final = 12
#: A value of each type, at the keys that its commands are generated with.
FILLING: Final = {
    "string": [b"SET", b"12"],
    "bitmap": [b"SET", b"\x0f\xf0"],
    "hyperloglog": [b"PFADD", b"a"],
    "list": [b"RPUSH", b"a", b"b", b"1", b"2"],
    "hash": [b"HSET", b"a", b"1", b"b", b"x"],
    "set": [b"SADD", b"a", b"b", b"1"],
    "sorted-set": [b"ZADD", b"1", b"a", b"2", b"b"],
    "geo": [b"GEOADD", b"13.361389", b"38.115556", b"a", b"15.087269", b"37.502669", b"b"],
    "stream": [b"XADD", b"1-1", b"a", b"1"],
}
#: Requests that report the node's state other than its data.
STANDING: Final = (("CONFIG", "GET", "*"), ("ACL", "LIST"), ("FUNCTION", "LIST", "WITHCODE"), ("ROLE",))
#: The ways to send a request.
WAYS: Final[tuple[Callable[[list[bytes]], list[list[bytes]]], ...]] = (
    lambda words: [words],
    lambda words: [words],
    lambda words: [[b"MULTI"], words, [b"EXEC"]],
    lambda words: [[b"EVAL", CALL, b"0", *words]],
)
#: Errors that are raised before the command runs.
OF_ITS_FORM: Final = (
    b"-ERR unknown ",
    b"-ERR wrong number of arguments for ",
    b"-ERR Wrong number of args calling Redis command from script",
    b"-EXECABORT ",
)


class Watched:
    """An engine with a value of each type, whose propagation and notifications are recorded."""

    def __init__(self) -> None:
        self.listener = EngineClient()
        self.listener("CONFIG", "SET", "notify-keyspace-events", "KEA")
        self.sent = self.listener.propagated()
        self.listener.raw("PSUBSCRIBE", "__key*")
        self.maker = self.listener.other()
        self.client = self.listener.other()
        self.renew()
        self.dumped = payloads(self.maker)

    def renew(self) -> None:
        """The same values again, and a new client."""
        self.listener.engine.clients.disconnect(self.client.session)
        self.client = self.listener.other()
        make = self.maker.raw
        make("DEL", *ALL_KEYS)
        for group, (name, *words) in FILLING.items():
            for key in KEYS[group][:2]:
                make(name, key, *words)
        for key in KEYS["stream"]:
            make("XGROUP", "CREATE", key, "g", "0")
            make("XREADGROUP", "GROUP", "g", "c", "COUNT", "1", "STREAMS", key, ">")
        make("HEXPIRE", "h1", "100000", "FIELDS", "1", "a")
        make("EXPIRE", "l1", "100000")

    @property
    def held(self) -> bool:
        """Whether the client is blocked."""
        return self.client.session.held

    def data(self) -> list[bytes | int]:
        """Digests of the values of all keys that there may be, and how many keys there are."""
        databases = [
            database for database in self.client.engine.keys.databases if database is not None and database.size
        ]
        digests = [
            digest_value(database, key, value) if value is not None else b""
            for database in databases
            for key in ALL_KEYS
            for value in [database.get(key)]
        ]
        return [*digests, *(number for database in databases for number in (database.index, database.size))]

    def standing(self) -> list[bytes]:
        """The node's state other than its data."""
        return [self.maker.raw(*words) for words in STANDING]

    def drawn(self, rng: Random, command: Command) -> list[bytes]:
        """A request of a command."""
        tell = TELLING.get(command.name)
        return request(rng, command) if tell is None or rng.random() < 0.1 else tell(rng, self.dumped)

    def refusal(self, requests: list[list[bytes]], *, node: bool = False) -> bytes:
        """Send requests and return the last one's error, empty if none.

        Asserts that an error left the data unchanged, and with ``node`` also the node's state.
        """
        before, stood = self.data(), self.standing() if node else []
        self.listener.taken()
        self.sent.clear()
        reply = b""
        for words in requests:
            reply = self.client.raw(*words)
        refused = reply.removeprefix(b"*1\r\n")  # the reply of EXEC to one command
        if not refused.startswith(b"-"):
            return b""
        found = (self.data() == before, self.listener.taken(), self.sent)
        assert found == (True, b"", []), (requests, reply)
        if node:
            assert self.standing() == stood, (requests, reply)
        return refused


class Nodes:
    """Supplies a node, and replaces it after a state change."""

    def __init__(self) -> None:
        self.node = Watched()

    def refusal(self, rng: Random, command: Command) -> bytes:
        """Send a generated request of this command and return its error, empty if none."""
        watched = self.node
        if command.group == "scripting":
            watched.maker.raw("FUNCTION", "LOAD", "REPLACE", LIBRARIES[0])
        of_the_node = command.group in OF_THE_NODE
        requests = rng.choice(WAYS)(watched.drawn(rng, command))
        refused = watched.refusal(requests, node=of_the_node)
        if of_the_node and not refused:
            self.node = Watched()
        elif watched.held or (of_the_node and not watched.client.session.plain):
            watched.renew()
        return refused


@pytest.fixture(scope="module")
def nodes() -> Nodes:
    """Shared by all tests, because creating an engine is slow."""
    return Nodes()


@pytest.mark.extended
@pytest.mark.parametrize("group", sorted({command.group for command in COMMANDS}))
@given(seed=st.integers(0, 1 << 32))
def test_a_command_that_is_refused_changes_nothing(nodes: Nodes, group: str, seed: int) -> None:
    rng = Random(seed)
    nodes.node.renew()
    asked = [command for command in COMMANDS if command.group == group]
    for command in rng.sample(asked, min(len(asked), ASKED) if group in OF_THE_NODE else len(asked)):
        nodes.refusal(rng, command)


#: Write commands whose only possible error is the argument count.
NEVER: Final = frozenset({"del", "unlink", "persist", "mset", "msetnx", "setnx"})


def test_every_command_that_can_change_data_is_met_with_a_refusal_of_its_own(nodes: Nodes) -> None:
    rng = Random(1)
    never = set()
    for command in COMMANDS:
        if command.flags & Flags.WRITE or command.name in TELLING:
            for draw in range(200):
                if draw % 10 == 0:
                    nodes.node.renew()
                refused = nodes.refusal(rng, command)
                if refused and not refused.startswith(OF_ITS_FORM):
                    break
            else:
                never.add(command.name)
    assert never == NEVER
