"""A user restricted to a key pattern cannot access other keys through any command or option.

Requests are generated from the command grammars and then mutated by repeating, swapping or inserting words, so that
keys appear in unexpected positions. Every key access in the database is recorded, regardless of the reply.

In the tests of keywords, the keys, consumers and values of a request are spelled like its command's own options.
"""

from collections.abc import Callable, Iterator
from random import Random
from typing import Any, Final, cast

import pytest
from hypothesis import given
from hypothesis import strategies as st

from shardkv.commands.keys.migrate import Outcome
from shardkv.declaration.flags import Flags
from shardkv.declaration.grammar import Arg, Kind
from shardkv.declaration.spec import Command
from shardkv.errors import ReplyError
from shardkv.keyspace.database import Database
from shardkv.keyspace.slot_tags import tag_of_slot
from shardkv.keyspace.slots import key_slot
from shardkv.keyspace.table import KeyTable
from tests.compat.machine.draw import request
from tests.compat.machine.pools import ALL_KEYS, KEYS
from tests.faults.boundaries.cases import command_examples
from tests.support.command_tables import ALL_COMMANDS, SERVER_COMMANDS
from tests.support.engine_client import EngineClient, FastPathClient, decode

#: Every type has keys on both sides of this pattern.
PATTERN: Final = "~?1"
LIMITED: Final = ("reset", "on", "nopass", PATTERN, "allchannels", "+@all")
FORBIDDEN: Final = frozenset(key for key in ALL_KEYS if not (len(key) == 2 and key.endswith(b"1")))
FILLING: Final[dict[str, tuple[bytes, ...]]] = {
    "string": (b"SET", b"12"),
    "hyperloglog": (b"PFADD", b"a"),
    "list": (b"RPUSH", b"3", b"1", b"2"),
    "hash": (b"HSET", b"a", b"1", b"b", b"x"),
    "set": (b"SADD", b"3", b"1", b"2"),
    "sorted-set": (b"ZADD", b"1", b"a", b"2", b"b"),
    "geo": (b"GEOADD", b"13.361389", b"38.115556", b"a", b"15.087269", b"37.502669", b"b"),
    "stream": (b"XADD", b"1-1", b"a", b"1"),
}
#: Commands that name no key and act on all of them, or on the node; Redis's key patterns do not restrict these either.
WHOLE: Final = {
    "flushall": "empties every database",
    "flushdb": "empties a database",
    "swapdb": "exchanges databases",
    "keys": "tells names, of which it looks at the expiry times",
    "scan": "tells names and, with TYPE, types",
    "randomkey": "tells a name",
}
#: Commands that continue asynchronously and lock their keys until done, which needs a real node. Their keys pass the
#: same ACL gate as all others (``tests/spec/test_migrate``).
OUTLASTING: Final = {"migrate"}


#: SORT patterns for the elements 1, 2 and 3.
TEMPLATES: Final = (b"s*", b"h*->a", b"?*", b"*")


_CALL: Final = [b"EVAL", b"return redis.pcall(unpack(ARGV))"]
#: The ways to send a request: directly, queued, from a script that names no keys or only an allowed one.
WAYS: Final[tuple[Callable[[list[bytes]], list[list[bytes]]], ...]] = (
    lambda words: [words],
    lambda words: [words],
    lambda words: [[b"MULTI"], words, [b"EXEC"]],
    lambda words: [[*_CALL, b"0", *words]],
    lambda words: [[b"MULTI"], [*_CALL, b"1", b"s1", *words], [b"EXEC"]],
)


def _reachable() -> list[Command]:
    return [
        command
        for command in SERVER_COMMANDS.values()
        if not command.subcommands and not command.flags & Flags.ADMIN and command.name not in WHOLE.keys() | OUTLASTING
    ]


COMMANDS: Final = _reachable()


class Watchful:
    """Wraps the table of a slot and records every key that is read or changed."""

    def __init__(self, table: KeyTable, seen: list[bytes]) -> None:
        self._table, self._seen = table, seen

    def __getattr__(self, name: str) -> Any:
        def recorded(key: bytes, *arguments: Any) -> Any:
            self._seen.append(key)
            return getattr(self._table, name)(key, *arguments)

        return recorded if name in ("get", "view", "put", "pop", "expire_at") else getattr(self._table, name)

    def __contains__(self, key: bytes) -> bool:
        return self.view(key) is not None

    def __len__(self) -> int:
        return len(self._table)

    def __iter__(self) -> Any:
        return iter(self._table)


class Limited:
    """An engine with allowed and forbidden keys of each type, and a restricted client."""

    def __init__(self) -> None:
        self.owner = EngineClient()
        self.owner("ACL", "SETUSER", "limited", *LIMITED)
        self.seen: list[bytes] = []
        self._under_way: list[Callable[[Outcome], None]] = []
        # MIGRATE locks its keys for all clients until the transfer ends.
        vars(self.owner.world)["migrate"] = lambda batch, done: self._under_way.append(done)
        self.client = self._enter()
        self.fill()
        database: Database = self.owner.db
        for slot in {key_slot(key) for key in ALL_KEYS}:
            database.values[slot] = cast(KeyTable, Watchful(database.values[slot], self.seen))

    def _enter(self) -> EngineClient:
        client = self.owner.other()
        client("AUTH", "limited", "")
        return client

    def fill(self) -> None:
        """Recreate all values."""
        make = self.owner.raw
        make("DEL", *ALL_KEYS)
        for group, (name, *words) in FILLING.items():
            for key in KEYS[group]:
                make(name, key, *words)
        for key in KEYS["stream"]:
            make("XGROUP", "CREATE", key, "g", "0")

    def reaches(self, requests: list[list[bytes]]) -> frozenset[bytes]:
        """The forbidden keys that these requests access, on a new connection of the restricted user."""
        self.owner.engine.clients.disconnect(self.client.session)
        self.client = self._enter()
        self.seen.clear()
        for words in requests:
            self.client.raw(*words)
        while self._under_way:
            self._under_way.pop()(Outcome(fault="nobody is there"))
        return FORBIDDEN.intersection(self.seen)


@pytest.fixture(scope="module")
def limited() -> Limited:
    """Shared by all tests, because creating an engine is slow."""
    return Limited()


def _tokens(args: tuple[Arg, ...]) -> Iterator[bytes]:
    for arg in args:
        if arg.token is not None:
            yield arg.token.encode()
        yield from _tokens(arg.parts)


def twisted(rng: Random, command: Command) -> list[bytes]:
    """A mutated request of this command, with mostly allowed keys."""
    words = request(rng, command)
    name = len(command.name.split("|"))
    if rng.random() < 0.7:
        words = [word[:1] + b"1" if word in FORBIDDEN and len(word) == 2 else word for word in words]
    words = [rng.choice(TEMPLATES) if b"*" in word and rng.random() < 0.5 else word for word in words]
    tokens = list(_tokens(command.grammar))
    for _ in range(rng.choice((0, 0, 0, 1, 1, 2, 3))):
        place = rng.randrange(name, len(words) + 1)
        match rng.randrange(5):
            case 0:
                words.insert(place, rng.choice(ALL_KEYS))
            case 1 if tokens:
                words[place:place] = [rng.choice(tokens), rng.choice((*ALL_KEYS, *TEMPLATES))]
            case 2 if place < len(words):
                words[place] = rng.choice(ALL_KEYS)
            case 3 if place < len(words):
                words.append(words[place])
            case _:
                words.append(rng.choice((*tokens, b"1", b"2", *ALL_KEYS)))
    return words


@pytest.mark.extended
@pytest.mark.parametrize("group", sorted({command.group for command in COMMANDS}))
@given(seed=st.integers(0, 1 << 32))
def test_no_command_reaches_a_key_that_is_not_allowed(limited: Limited, group: str, seed: int) -> None:
    rng = Random(seed)
    limited.fill()
    for command in rng.sample(COMMANDS * 4, len(COMMANDS) * 4):
        if command.group == group and command.name not in ("exec", "multi", "discard"):
            words = twisted(rng, command)
            requests = rng.choice(WAYS)(words)
            assert limited.reaches(requests) == frozenset(), b" ".join(words)


@pytest.mark.parametrize("group", KEYS)
def test_a_limited_user_reaches_the_permitted_keys(limited: Limited, group: str) -> None:
    rng = Random(group)
    reached = 0
    for _ in range(5):
        limited.fill()
        for command in COMMANDS:
            if command.group == group:
                limited.reaches([twisted(rng, command)])
                reached += bool(limited.seen)
    assert reached


def test_a_script_reaches_what_its_caller_may(limited: Limited) -> None:
    limited.fill()
    call = "return redis.pcall('GET', ARGV[1])"
    assert limited.reaches([[b"EVAL", call.encode(), b"0", b"s1"]]) == frozenset()
    assert b"s1" in limited.seen
    assert limited.client("EVAL", call, 0, "s1") == "12"
    with pytest.raises(ReplyError, match="ACL failure in script: No permissions to access a key"):
        limited.client("EVAL", call, 0, "s2")


def test_the_owner_is_seen_to_reach_them(limited: Limited) -> None:
    limited.seen.clear()
    limited.owner("COPY", "s2", "s3", "REPLACE")
    assert {b"s2", b"s3"} <= FORBIDDEN.intersection(limited.seen)


def test_a_wait_does_not_end_with_a_key_that_was_forbidden_meanwhile(limited: Limited) -> None:
    limited.fill()
    limited.owner("DEL", "l1")
    limited.reaches([])
    limited.client.send("BLPOP", "l1", 0)
    limited.owner("ACL", "SETUSER", "limited", "resetkeys")
    limited.owner("RPUSH", "l1", "secret")
    assert b"secret" not in limited.client.taken()
    limited.owner("ACL", "SETUSER", "limited", *LIMITED)
    assert limited.owner("LLEN", "l1") == 1


# ---- keywords as names


def _spelled(rng: Random, arg: Arg, names: list[bytes]) -> list[bytes]:
    """The words of one argument, in which every free text is one of the names."""
    words = [] if arg.token is None else [arg.token.encode()]
    if arg.parts:
        parts = [rng.choice(arg.parts)] if arg.kind is Kind.ONE_OF else arg.parts
        return words + [word for part in parts for word in _spelled(rng, part, names)]
    if arg.kind is not Kind.TOKEN:
        words.append(rng.choice(names) if arg.kind in (Kind.KEY, Kind.STRING, Kind.PATTERN) else b"1")
    return words


def with_keywords(rng: Random, command: Command, valid: list[bytes]) -> list[bytes]:
    """A valid request in which options are repeated, words are replaced with keywords, or a number is spelled oddly."""
    tokens = [*_tokens(command.grammar), b"other"]
    names = [rng.choice((bytes.lower, bytes.upper))(rng.choice(tokens)) for _ in range(2)]
    options = [arg for arg in command.grammar if any(_tokens((arg,)))]
    words, first = list(valid), len(command.name.split("|"))
    for _ in range(rng.randint(1, 3)):
        place = rng.randrange(first, len(words))
        if options and rng.random() < 0.6:
            place = rng.choice([len(words), *(at for at in range(first, len(words)) if words[at] in tokens)])
            words[place:place] = _spelled(rng, rng.choice(options), names)
        elif words[place].isdigit():
            words[place] = rng.choice((b"+%b", b"000000000%b", b"%b.0", b" %b", b"%b0")) % words[place]
        else:
            words[place] = rng.choice(names)
    return words


def _check_keywords(setup: list[list[bytes]], requests: list[list[bytes]]) -> int:
    """Check that each request uses only the keys of COMMAND GETKEYS, and is refused without any one of them. Returns
    the number of requests that have used a key."""
    owner, compiled, seen, reached = EngineClient(), FastPathClient(), list[bytes](), 0
    owner.pipeline(*setup, ("TS.QUERYINDEX", "a=b"))  # The index of labels looks at all keys when it is built.
    for words in requests:
        found = decode(owner.raw("COMMAND", "GETKEYS", *words))
        keys = sorted(set(found)) if isinstance(found, list) else []
        if not all(key.replace(b":", b"").isalnum() for key in keys):  # No rule could name exactly these.
            continue
        for missing in keys:
            for each in (owner, compiled):
                assert _as_user(each, [key for key in keys if key != missing], words).startswith(b"-NOPERM"), words
        for word in words:  # A slot gets a table of its own with its first key.
            if not isinstance(owner.db.values[slot := key_slot(word)], Watchful):
                owner("SET", b"{%b} filler" % tag_of_slot(slot), 1)
                owner.db.values[slot] = cast(KeyTable, Watchful(owner.db.values[slot], seen))
        seen.clear()
        _as_user(owner, keys, words)
        assert set(seen) <= set(keys), words
        reached += bool(seen)
    return reached


def _as_user(owner: EngineClient, keys: list[bytes], words: list[bytes]) -> bytes:
    """The reply to a request of a user who may use only these keys."""
    owner("ACL", "SETUSER", "limited", "on", "nopass", "+@all", "resetkeys", *(b"~" + key for key in keys))
    client = type(owner)(engine=owner.engine)
    client("AUTH", "limited", "")
    reply = client.raw(*words)
    owner.engine.clients.disconnect(client.session)
    return reply


@pytest.mark.parametrize("scale", [1, pytest.param(20, marks=pytest.mark.long)])
def test_names_that_are_spelled_like_keywords_hide_no_key(scale: int, seed: int) -> None:
    reached = 0
    for example in command_examples():
        command = ALL_COMMANDS[example.name.lower().replace(" ", "|")]
        if command.keys and command.group != "pubsub" and command.name not in OUTLASTING:
            rng = Random(f"{seed if scale > 1 else 0}/{example.words}")
            count = 1 if command.simple_range else 100
            requests = [with_keywords(rng, command, example.words) for _ in range(count * scale)]
            reached += _check_keywords(example.setup, requests)
    assert reached > 1000


@pytest.mark.parametrize(
    ("line", "keys"),
    [
        ("SORT list STORE limit STORE balance", ["list", "balance"]),
        ("SORT list STORE store ALPHA", ["list", "store"]),
        ("XREADGROUP COUNT 9 GROUP billing streams streams payments >", ["payments"]),
    ],
)
def test_an_argument_is_not_taken_for_the_option_of_its_name(line: str, keys: list[str]) -> None:
    assert EngineClient()("COMMAND", "GETKEYS", *line.split()) == keys
