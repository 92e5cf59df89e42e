"""The sweep of ``sweep.py`` again, in each setting that could take a request off the fast path, beside Redis 8.8.

A setting is one row of ``SETTINGS_BY_NAME``: what is done to both servers first, how requests are wrapped, which
requests are sent, and whose CPU time counts.
"""

import resource
import statistics
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from tests.support.oracle import Redis88
from tests.support.processes import Node, Server, wait_for
from tests.support.replication import link_to
from tests.support.wire import Client, request

from . import sweep
from .figures import Figure
from .measure import SETTINGS, Plan, cpu_seconds

IDLE: Final = 1000
ARGUMENTS: Final = 10_000
#: As in production, the servers have a limit, under which a node weighs a value after each change.
MAXMEMORY: Final = "4gb"
#: Requests in one script, transaction or pipeline.
_BATCH: Final = 50
_MEGABYTE: Final = "m" * 1_000_000
_SCRIPT: Final = """
local at = 1
while ARGV[at] do
  local last = at + ARGV[at]
  redis.pcall(unpack(ARGV, at + 1, last))
  at = last + 1
end"""
#: Where Redis takes less than this many microseconds, the clock's noise would decide the ratio.
_LEAST: Final = 0.2

Words = list[str]


def _lines(name: str) -> tuple[str, ...]:
    return tuple(Path(__file__).with_name(name).read_text().splitlines())


def _pipeline(requests: Sequence[Words]) -> bytes:
    return b"".join(request(*words) for words in requests)


def _script(requests: Sequence[Words]) -> bytes:
    return request("EVAL", _SCRIPT, 0, *(word for words in requests for word in (str(len(words)), *words)))


def _transaction(requests: Sequence[Words]) -> bytes:
    return _pipeline([["MULTI"], *requests, ["EXEC"]])


def _fill(server: Server, client: Client, stack: ExitStack) -> None:
    client.must("CONFIG", "SET", "maxmemory", "1mb")


def _connections(*line: str) -> Callable[[Server, Client, ExitStack], None]:
    """Idle clients, each of which has sent this request."""

    def connect(server: Server, client: Client, stack: ExitStack) -> None:
        for number in range(IDLE):
            stack.enter_context(server.client()).send(*(word.replace("@", str(number)) for word in line))
        wait_for(lambda: client.must("CLIENT", "LIST").count(b"cmd=" + line[0].lower().encode()) == IDLE, what="all")

    return connect


def _things(*line: str) -> Callable[[Server, Client, ExitStack], None]:
    """Idle things, each of which this request makes. Redis 8.8 is built without search, and refuses indexes."""

    def make(server: Server, client: Client, stack: ExitStack) -> None:
        for number in range(IDLE):
            send = client if line[0] == "FT.CREATE" and isinstance(server, Redis88) else client.must
            send(*(word.replace("@", str(number)) for word in line))

    return make


@dataclass(frozen=True, slots=True)
class Setting:
    """``count`` requests of each kind are measured in a round."""

    arrange: Callable[[Server, Client, ExitStack], None] = lambda server, client, stack: None
    wrap: Callable[[Sequence[Words]], bytes] = _pipeline
    kinds: tuple[str, ...] = (*sweep.REQUESTS, *sweep.RECENT, *_lines("sweep-queues.txt"))
    count: int = 400
    goal: float = 10.0  #: The most times Redis's CPU that a request may cost. Those above half of it are listed.
    on_replica: bool = False
    leaves_out: tuple[str, ...] = ()  #: commands that are not allowed in this setting


_LIBRARY: Final = "#!lua name=library@\nredis.register_function('function@', function() return 1 end)"
SETTINGS_BY_NAME: Final = {
    "plain": Setting(),
    "script": Setting(wrap=_script, leaves_out=("EVAL", "CLIENT", "CONFIG")),
    "multi": Setting(wrap=_transaction),
    "replica": Setting(on_replica=True),
    "megabyte": Setting(kinds=_lines("sweep-megabyte.txt"), count=8),
    "arguments": Setting(kinds=_lines("sweep-arguments.txt"), count=3, goal=2.0),
    "full": Setting(_fill, leaves_out=("BRPOP",)),  # it would wait
    "clients": Setting(_connections("PING")),
    "waiters": Setting(_connections("BLPOP", "idle", "idle:@", "0")),
    "patterns": Setting(_connections("PSUBSCRIBE", "idle:@:*")),
    "groups": Setting(_things("XGROUP", "CREATE", "x", "idle@", "$")),
    "consumers": Setting(_things("XGROUP", "CREATECONSUMER", "x", "grp", "idle@")),
    "indexes": Setting(_things("FT.CREATE", "idle@", "PREFIX", "1", "idle:@:", "SCHEMA", "f", "TAG")),
    "users": Setting(_things("ACL", "SETUSER", "idle@", "on", "nopass", "~idle:*", "+get")),
    "functions": Setting(_things("FUNCTION", "LOAD", _LIBRARY)),
}


@dataclass(frozen=True, slots=True)
class Side:
    """A server that gets the requests, and the one whose time counts."""

    client: Client
    counted: Server
    setting: Setting

    def cost(self, kind: str, numbers: range) -> float:
        """Microseconds for one request; 0 if the setting's replica gets nothing to apply."""
        measured, _, setup = kind.partition(" <= ")
        for line in filter(None, setup.split(" | ")):
            self._send([_pipeline([_words(line, number) for number in numbers])])
        requests = [_words(measured, number) for number in numbers]
        batches = [self.setting.wrap(requests[at : at + _BATCH]) for at in range(0, len(requests), _BATCH)]
        written, before = self._written(), cpu_seconds(self.counted)
        self._send(batches)
        used = cpu_seconds(self.counted) - before
        return 0 if self.setting.on_replica and self._written() - written < len(numbers) else used / len(numbers) * 1e6

    def _send(self, batches: Sequence[bytes]) -> None:
        sweep.send(self.client, [batch + sweep.LAST_REQUEST for batch in batches])
        if self.setting.on_replica:
            self.client.must("WAIT", 1, 0)

    def _written(self) -> int:
        return self.client.must("ROLE")[1] if self.setting.on_replica else 0


def _words(line: str, number: int) -> Words:
    """As in ``sweep.REQUESTS``. Further, ``<MB>`` is a megabyte, and what follows ``...`` is repeated to 10,000
    arguments, with ``@`` for the number of the repetition."""
    head, _, tail = line.replace("#", str(number + 1)).partition(" ... ")
    words = [word.replace("_", " ").replace("<MB>", _MEGABYTE) for word in head.split()]
    for turn in range(ARGUMENTS // len(tail.split()) if tail else 0):
        words += tail.replace("@", str(turn + 1)).split()
    return words


def _side(stack: ExitStack, kind: type[Server], setting: Setting) -> Side:
    server = counted = stack.enter_context(kind(**SETTINGS, maxmemory=MAXMEMORY, repl_diskless_sync_delay=0))
    client = stack.enter_context(server.client())
    if setting.on_replica:
        counted = stack.enter_context(kind(**SETTINGS, maxmemory=MAXMEMORY))
        with counted.client() as follower:
            link_to(server, follower)
    sweep.prepare(client)
    sweep.prepare_recent(client)
    setting.arrange(server, client, stack)
    return Side(client, counted, setting)


def _compare(sides: Sequence[Side], kind: str, rounds: int) -> tuple[float, float]:
    count = sides[0].setting.count
    turns = [range(turn * count, (turn + 1) * count) for turn in range(rounds)]
    ours, theirs = map(statistics.median, zip(*([side.cost(kind, n) for side in sides] for n in turns), strict=True))
    return ours if theirs else 0, max(theirs, _LEAST)


def figures(plan: Plan) -> Iterator[Figure]:
    """``plan.cases`` may name settings in lower case and commands in upper case. A named command is always listed."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    named = set(filter(None, plan.cases.split(",")))
    commands = named - SETTINGS_BY_NAME.keys()
    for name, setting in SETTINGS_BY_NAME.items():
        if name not in named and named != commands:
            continue
        kinds = [kind for kind in setting.kinds if not commands or kind.split()[0] in commands]
        with ExitStack() as stack:
            sides = [_side(stack, kind, setting) for kind in (Node, Redis88)]
            costs = [
                Figure(
                    f"{name}: {kind.partition(' <= ')[0][:57]}", "µs", *_compare(sides, kind, plan.rounds), setting.goal
                )
                for kind in kinds
                if kind.split()[0] not in setting.leaves_out
            ]
        if costs := sorted((cost for cost in costs if cost.ours), key=lambda cost: -cost.value):
            yield Figure(f"{name}: median of {len(costs)}", "times", statistics.median(cost.value for cost in costs))
            yield from (cost for cost in costs if commands or cost.value > setting.goal / 2)
