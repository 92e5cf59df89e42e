"""Clients of a ``TransactionWorld``, random faults, and the checks of the history that results.

Each operation appends its name to some lists and reads the lengths of others. The final lists then give the order of
all operations on each key, and these orders must agree with each other and with real time. Other lists have elements
that are only moved, by commands with two keys.
"""

import re
from collections.abc import Generator
from dataclasses import dataclass, field
from math import inf
from random import Random
from typing import Any

from shardkv.errors import ReplyError
from shardkv.keyspace.slots import key_slot
from shardkv.resp.reply_parser import parse_reply
from tests.sim.transaction_world import Connection, TransactionWorld, Words
from tests.support.anomalies import anomalies, in_words
from tests.support.history import Key, Outcome, Step, Transaction

#: Two of each shard.
KEYS = [b"b", b"f", b"c", b"g", b"a", b"d"]
#: The lists that operations append to.
LISTS = [*KEYS, b"{b}2", b"{a}2"]
QUEUES = [b"{b}q", b"{c}q", b"{a}q"]
ELEMENTS = [b"%d" % number for number in range(6)]
CLIENTS = 5
OPERATIONS = 12  #: of each client
#: Appends to its key, and then to two that it has not declared, which depend on what it has seen and on chance.
SCRIPT = b"""
local length = redis.call('rpush', KEYS[1], ARGV[1])
local at = (length + math.random(5)) % 5
redis.call('rpush', ARGV[2 + at], ARGV[1])
return redis.call('rpush', ARGV[2 + (at + 2) % 5], ARGV[1])
"""
#: Appends to a key of its hash tag that it has not declared, and then to its own.
TAGGED_SCRIPT = b"redis.call('rpush', ARGV[2], ARGV[1]) return redis.call('rpush', KEYS[1], ARGV[1])"
#: Appends to three of its four keys. Which they are depends on how often it has been called.
LIBRARY = b"""#!lua name=history
local calls = 0
redis.register_function('append', function(keys, args)
  calls = calls + 1
  for at = calls, calls + 2 do redis.call('rpush', keys[at % 4 + 1], args[1]) end
  return calls
end)"""

#: Stands for what a read has counted beyond the end of a final list.
_LOST = -1
_UNAVAILABLE = re.compile("CLUSTERDOWN|TRYAGAIN|(EXECABORT .*: )?NOREPLICAS")

Client = Generator[list[Words], list[Any]]
#: In the log if a script has lost two coordinators. It then stays partial by design.
_GIVEN_UP = "is not run again"


@dataclass(eq=False)
class Operation:
    """``ended`` stays infinite without a reply. ``refused``: its reply says that it has changed nothing."""

    name: bytes
    appends: int
    began: int
    ended: float = inf
    refused: bool = False
    lengths: dict[bytes, int] = field(default_factory=dict)  #: that it has read


class History:
    """One run."""

    def __init__(self, world: TransactionWorld, faults: float) -> None:
        """``faults``: the chance of one after each event. The function is called if the world has ``LIBRARY``."""
        self.world = world
        self.dice = Random(f"{world.seed}/history")
        self.operations: list[Operation] = []
        self.errors: list[str] = []
        self._busy = CLIENTS
        world.ask(world.connect(), "RPUSH {b}q " + b" ".join(ELEMENTS).decode())
        self._kinds = [self._append, self._append, self._read, self._script, self._tagged, self._watch, self._move]
        self._kinds += [self._single, self._singles, self._crowd]
        if world.library:
            self._kinds += [self._function] * 2
        world.run(100)
        for _ in range(CLIENTS):
            self._next(OPERATIONS, None)
        self._faults_left = 8
        world.after_event = lambda: self._disturb() if self.dice.random() < faults else None
        world.run(120_000, lambda: not self._busy)
        world.after_event = lambda: None
        world.settle()

    def _disturb(self) -> None:
        if self._faults_left:
            self._faults_left -= 1
            self.world.disturb(self.dice, list(map(key_slot, KEYS)))

    # ---- clients

    def _next(self, left: int, connection: Connection | None, client: Client | None = None) -> None:
        if not left:
            self._busy -= 1
            return
        connection = connection or self.world.connect()
        client = client or self.dice.choice(self._kinds)()

        def returned(replies: list[bytes] | None) -> None:
            if replies is None:
                self._next(left - 1, None)
                return
            try:
                connection.request(client.send(list(map(parse_reply, replies))), returned)
            except StopIteration:
                self._next(left - 1, connection)

        connection.request(next(client), returned)

    def _begin(self, appends: int) -> Operation:
        self.operations.append(Operation(b"t%d" % len(self.operations), appends, self.world.now))
        return self.operations[-1]

    def _end(self, operation: Operation, reply: Any) -> bool:
        """Note a reply. Returns whether it is a result."""
        operation.ended = self.world.now
        if isinstance(reply, ReplyError) and not _UNAVAILABLE.match(reply.text):
            self.errors.append(reply.text)
        operation.refused = reply is None or isinstance(reply, ReplyError)
        return not operation.refused

    def _transaction(self, written: list[bytes], read: list[bytes], operation: Operation) -> Client:
        pushes = [[b"RPUSH", key, operation.name] for key in written]
        *queued, reply = yield [[b"MULTI"], *pushes, *([b"LLEN", key] for key in read), [b"EXEC"]]
        if isinstance(reply, ReplyError):  # its cause
            reply = next((each for each in queued if isinstance(each, ReplyError)), reply)
        if self._end(operation, reply):
            operation.lengths |= dict(zip(read, reply[len(written) :], strict=True))

    def _append(self) -> Client:
        *written, read = self.dice.sample(KEYS, self.dice.choice([3, 4]))
        return self._transaction(written, [read], self._begin(len(written)))

    def _read(self) -> Client:
        return self._transaction([], self.dice.sample(KEYS, 4), self._begin(0))

    def _crowd(self) -> Client:
        """More clients, whose transactions may form a group."""
        process = self.world.connect().target
        with self.world.one_round(process):
            for _ in range(3):
                *written, read = self.dice.sample(KEYS[:4], 3)
                self._busy += 1
                self._next(1, self.world.connect(process), self._transaction(written, [read], self._begin(2)))
        yield [[b"PING"]]

    def _single(self) -> Client:
        operation = self._begin(1)
        self._end(operation, (yield [[b"RPUSH", self.dice.choice(KEYS), operation.name]])[0])

    def _singles(self) -> Client:
        """Ordinary reads, one after the other."""
        for key in self.dice.sample(KEYS, 4):
            operation = self._begin(0)
            (reply,) = yield [[b"LLEN", key]]
            if self._end(operation, reply):
                operation.lengths[key] = reply

    def _script(self) -> Client:
        operation, keys = self._begin(3), self.dice.sample(KEYS, 6)
        self._end(operation, (yield [[b"EVAL", SCRIPT, b"1", keys[0], operation.name, *keys[1:]]])[0])

    def _tagged(self) -> Client:
        operation, keys = self._begin(2), self.dice.sample(self.dice.choice([(b"b", b"{b}2"), (b"a", b"{a}2")]), 2)
        self._end(operation, (yield [[b"EVAL", TAGGED_SCRIPT, b"1", keys[0], operation.name, keys[1]]])[0])

    def _function(self) -> Client:
        operation = self._begin(3)
        self._end(operation, (yield [[b"FCALL", b"append", b"4", *self.dice.sample(KEYS, 4), operation.name]])[0])

    def _watch(self) -> Client:
        """What it reads under WATCH counts as a read of its transaction."""
        watched, *written = self.dice.sample(KEYS, 3)
        watching, length = yield [[b"WATCH", watched], [b"LLEN", watched]]
        operation = self._begin(len(written))
        if not isinstance(watching, ReplyError) and not isinstance(length, ReplyError):
            operation.lengths[watched] = length
        yield from self._transaction(written, [], operation)

    def _move(self) -> Client:
        source, target = self.dice.sample(QUEUES, 2)
        ways = ([b"RPOPLPUSH", source, target], [b"BRPOPLPUSH", source, target, b"0.05"], [b"RENAMENX", source, target])
        yield [self.dice.choice(ways)]

    # ---- checks

    def _final(self, key: bytes) -> list[bytes]:
        value = self.world.owner(key_slot(key)).engine.keys.databases.open(0).get(key)
        return [] if value is None else value.slice(0, len(value))

    def leftovers(self) -> str:
        """What has not come to an end, or was done twice. Without quorum durability that is all that is promised."""
        if self._busy:
            return "a client never gets its reply"
        for process in self.world.primaries:
            sharding = process.engine.sharding
            if sharding.ledger or sharding.locks.keys or sharding.locks.queue or process.transactions._jobs:
                return "a lock or a record stays"
        if any(len(set(names)) != len(names) for names in map(self._final, LISTS)):
            return "a step is doubled"
        return next((line for line in self.world.lines if "has lost a part" not in line and _GIVEN_UP not in line), "")

    def violation(self) -> str:
        """Which guarantee of quorum durability does not hold; empty if all do."""
        if any(_GIVEN_UP in line for line in self.world.lines):
            return self.leftovers()
        return self.leftovers() or self._wrong_data() or next(iter(self.errors or self.world.lines), "")

    def _wrong_data(self) -> str:
        if sorted(element for key in QUEUES for element in self._final(key)) != ELEMENTS:
            return "a moved element is lost or doubled"
        lists = {Key(key.decode()): [int(name[1:]) for name in self._final(key)] for key in LISTS}
        history = []
        for number, operation in enumerate(self.operations):
            # Scripts choose their keys themselves, so only the lists tell where an operation has appended.
            steps = [Step(key, number) for key, numbers in lists.items() if number in numbers]
            outcome = (
                Outcome.REFUSED if operation.refused else Outcome.DONE if operation.ended < inf else Outcome.UNKNOWN
            )
            if (steps or outcome is Outcome.DONE) and len(steps) != operation.appends:
                return f"{operation.name.decode()} is partial"
            for name, length in operation.lengths.items():
                key = Key(name.decode())
                steps.append(Step(key, seen=[*lists[key], _LOST][:length]))
            history.append(Transaction(steps, operation.began, operation.ended, outcome, operation.name.decode()))
        return in_words(anomalies(history, lists))
