"""Plays one seed on both servers, step by step.

Eviction is compared in two ways, because the servers need different amounts of memory. With *pages* the node alone
stays at a real limit and evicts large keys as it sees fit. These are then deleted in Redis, and their readers must be
told alike. In a *squeeze* ``maxmemory`` is 1 on both, which evicts every key with an expiry and refuses most writes.
"""

import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path
from random import Random
from ssl import SSLContext
from tempfile import TemporaryDirectory
from typing import Final

from tests.support.certificates import Authority
from tests.support.oracle import SETTINGS, Redis88
from tests.support.ports import free_port
from tests.support.processes import Node, OptionValue
from tests.support.wire import Client, request
from tests.support.wire_replies import Push, Refusal, Reply, as_dict

from .requests import EVENTS, PAGE, UNORDERED, USERS, WAKING, Request, Requests, Speaker

EVICTIONS: Final = ("pages", "squeeze", "none")  #: in turn, by the seed
PATIENCE: Final = 10.0  #: seconds that the node has for what Redis has sent
ROOM: Final = 3 << 20  #: bytes for keys under a real limit
_READING: Final = {
    "string": "GET {}",
    "hash": "HGETALL {}",
    "set": "SMEMBERS {}",
    "list": "LRANGE {} 0 -1",
    "zset": "ZRANGE {} 0 -1 WITHSCORES",
    "stream": "XRANGE {} - +",
    "array": "ARGETRANGE {} 0 200",
}


@dataclass
class Pair:
    """The servers."""

    node: Node
    redis: Redis88
    tls_port: int
    tls: SSLContext


@contextmanager
def servers(kind: type[Node] = Node, **options: OptionValue) -> Iterator[Pair]:
    """Redis, and a node with an AOF, a TLS port and these options."""
    common = SETTINGS | {"maxmemory_policy": "volatile-lru", "maxmemory_eviction_tenacity": 100}
    with TemporaryDirectory() as folder:
        authority, port = Authority(Path(folder)), free_port()
        own = authority.options(tls_port=port, appendonly="yes", appendfsync="no", **options)
        with kind(**common | own) as node, Redis88(**common) as redis:
            yield Pair(node, redis, port, authority.client())


@dataclass
class Heard:
    """What a client has received in one step, in the form in which it must be equal."""

    frames: list[Reply] = field(default_factory=list)
    invalidated: set[bytes | None] = field(default_factory=set)  #: None: all keys
    evicted: set[tuple[bytes, ...]] = field(default_factory=set)  #: events, whose order is not defined
    answered: int = 0

    def take(self, frame: Reply, asked: list[Request]) -> None:
        """Add a frame, which may answer the next of these requests."""
        if isinstance(frame, Push) and frame[0] == b"invalidate":
            self.invalidated.update(frame[1] or [None])
        elif isinstance(frame, Push) and not frame[0].endswith(b"subscribe"):
            text = b" ".join(frame.items)
            if PAGE.encode() in text and (b"evicted" in text or b"del" in text):
                return  # evicted here, deleted there
            if b"evicted" in text:
                self.evicted.add(frame.items)
            elif not (b"keymiss" in text and b":X" in text):  # Redis repeats the lookup of a blocked XREADGROUP
                self.frames.append(frame)
        else:
            name = asked[self.answered][0] if self.answered < len(asked) else ""
            self.answered += 1
            self.frames.append(_normal(name, frame))


def _normal(command: str, reply: Reply) -> Reply:
    if isinstance(reply, Refusal):
        return Refusal(reply.text.replace("NOPERM ACL failure", "ERR ACL failure"))  # the code of Redis 7.0
    if command in UNORDERED:
        return type(reply), as_dict(reply) if command == "HGETALL" else sorted(reply)
    return [_normal("", item) for item in reply] if isinstance(reply, list) else reply


@dataclass
class Twin:
    """One client, connected to both servers."""

    speaker: Speaker
    links: tuple[Client, Client]
    ids: list[int]
    asked: list[Request] = field(default_factory=list)  #: not answered yet


class _Play:
    def __init__(self, pair: Pair, seed: int, stack: ExitStack) -> None:
        self._pair, self._stack, self._rng = pair, stack, Random(seed)
        self._eviction, self._squeezed = EVICTIONS[seed % len(EVICTIONS)], False
        self._pages = self._eviction == "pages"
        self._requests = Requests(self._rng, self._eviction)
        self._admins = [stack.enter_context(server.client()) for server in (pair.node, pair.redis)]
        self.history: list[tuple[object, list[Request]]] = []
        self._order("CONFIG", "SET", "maxmemory", "1gb", "notify-keyspace-events", self._rng.choice(EVENTS))
        self._order("FLUSHALL")
        for user in USERS:
            self._order("ACL", "SETUSER", user, "reset", "on", "nopass", "+@all", "~a:*", "%R~b:*")
        speakers = [Speaker("default", resp3) for resp3 in (True, True, False)]
        speakers += [Speaker(user, resp3) for user, resp3 in zip((*USERS, USERS[0]), (True, True, False), strict=True)]
        self._twins = [*map(self._connect, speakers)]
        self._listener = self._connect(Speaker("default", resp3=True))
        for link in self._listener.links:
            link("PSUBSCRIBE", "*")
        if self._pages:
            self._admins[0].must("CONFIG", "SET", "maxmemory", _fact(self._admins[0], "used_memory") + ROOM)

    def _connect(self, speaker: Speaker) -> Twin:
        pair, mode = self._pair, self._requests.tracking(speaker)
        secure = self._rng.random() < 0.3 and type(pair.node) is Node  # a cluster's TLS port is no endpoint port
        links = (
            Client(pair.node.host, pair.tls_port, tls=pair.tls) if secure else pair.node.client(),
            pair.redis.client(),
        )
        ids = []
        for link in map(self._stack.enter_context, links):
            ids.append(as_dict(link.must("HELLO", 2 + speaker.resp3, "AUTH", speaker.user, "any"))[b"id"])
            if speaker.resp3:
                link.must(*mode)
        return Twin(speaker, links, ids)

    def _order(self, *words: str) -> None:
        self.history.append(("admin", [list(words)]))
        ours, theirs = (admin(*words) for admin in self._admins)
        assert ours == theirs, f"{ours} instead of {theirs}"

    def step(self) -> None:
        """Let a client or the administrator do something, and compare what follows."""
        rng, luck = self._rng, self._rng.random()
        idle = [twin for twin in self._twins if not twin.asked]
        if len(idle) < 2:
            blocked = rng.choice([twin for twin in self._twins if twin.asked])
            for admin, client in zip(self._admins, blocked.ids, strict=True):
                assert admin("CLIENT", "UNBLOCK", client) == 1
        elif len(idle) < 4 and luck < 0.5:
            self._order(*self._requests.one_of(WAKING))
        elif self._eviction == "squeeze" and luck > (0.85 if self._squeezed else 0.98):
            self._squeezed = not self._squeezed
            self._order("CONFIG", "SET", "maxmemory", "0")  # after a flush the node may still be counting its keys
            self._order("CONFIG", "SET", "maxmemory", "1" if self._squeezed else "1gb")
        elif luck < 0.08 and not self._squeezed:
            speakers = [twin.speaker for twin in self._twins]
            self._order(*self._requests.administration(speakers, len(self._twins) - len(idle)))
        else:
            self._send(rng.choice(idle))
        self._compare()

    def _send(self, twin: Twin) -> None:
        twin.asked = self._requests.pipeline(twin.speaker)
        self.history.append((self._twins.index(twin), list(twin.asked)))
        data = b"".join(request(*words) for words in twin.asked)
        twin.links[1].send_bytes(data)
        cuts = sorted(self._rng.choices(range(len(data)), k=self._rng.choice((0, 0, 1, 2, 5))))
        for start, end in pairwise([0, *cuts, len(data)]):
            if start:
                self._admins[0]("PING")  # so that the node has read the previous piece
            twin.links[0].send_bytes(data[start:end])

    def _compare(self) -> None:
        """Wait until every request is answered or blocks, and every client has heard the same from both."""
        twins = [*self._twins, self._listener]
        heard = [(Heard(), Heard()) for _ in twins]
        end = time.monotonic() + PATIENCE
        while True:
            self._receive(twins, heard)
            asked = sum(len(twin.asked) for twin in twins)
            waiting = {asked - sum(own.answered for own in side) for side in zip(*heard, strict=True)}
            blocked = {_fact(admin, "blocked_clients") for admin in self._admins} if waiting != {0} else {0}
            settled = len(blocked | waiting) == 1
            if settled and self._pages and self._delete_evicted_pages():
                continue
            for admin in self._admins:
                admin("PING")  # it may share a round with the last request, and the next one cannot
            self._receive(twins, heard)  # the messages that go with the last reply
            different = [number for number, (ours, theirs) in enumerate(heard) if ours != theirs]
            if settled and not different:
                break
            if time.monotonic() > end:
                assert different, f"{blocked} clients are blocked, and {waiting} requests not answered"
                raise AssertionError(f"client {different[0]}: {_difference(twins[different[0]], *heard[different[0]])}")
        for twin, (ours, _) in zip(twins, heard, strict=True):
            del twin.asked[: ours.answered]

    def _receive(self, twins: list[Twin], heard: list[tuple[Heard, Heard]]) -> None:
        for admin in self._admins:
            admin("PING")
        for twin, both in zip(twins, heard, strict=True):
            for link, own in zip(twin.links, both, strict=True):
                while link.pending():
                    own.take(link.read(), twin.asked)

    def _delete_evicted_pages(self) -> bool:
        """Returns whether there were any."""
        ours, theirs = self._admins
        deleted = False
        for database in (1, 0):
            here, there = (admin.pipeline([("SELECT", database), ("KEYS", f"{PAGE}*")])[1] for admin in (ours, theirs))
            if gone := set(there) - set(here):
                deleted = theirs.must("DEL", *gone) > 0
        return deleted

    def compare_data(self) -> None:
        """Both must have the same keys, and the node also after it has loaded its AOF."""
        ours, theirs = self._admins
        self._order("CONFIG", "SET", "maxmemory", "0")
        wanted = _contents(theirs)
        for when in ("at the end", "after loading the AOF"):
            found = _contents(ours)
            key = next((key for key in found | wanted if found.get(key) != wanted.get(key)), None)
            assert key is None, f"{when}, {key} is {found.get(key)} instead of {wanted.get(key)}"
            ours.must("DEBUG", "LOADAOF")


def _fact(admin: Client, name: str) -> int:
    section = "memory" if "memory" in name else "clients"
    return int(admin.must("INFO", section).partition(b"\n%b:" % name.encode())[2].split()[0])


def _contents(admin: Client) -> dict[tuple[int, bytes], Reply]:
    found = {}
    for database in (1, 0):
        admin.must("SELECT", database)
        for key in admin.must("KEYS", "[ab]:[A-Z]*"):
            words = _READING[admin("TYPE", key)].format(key.decode()).split()
            found[database, key] = _normal(words[0], admin(*words)), admin("TTL", key) > 0
    return found


def _difference(twin: Twin, ours: Heard, theirs: Heard) -> str:
    if ours.frames == theirs.frames:
        return f"told of {ours.invalidated | ours.evicted} instead of {theirs.invalidated | theirs.evicted}"
    pairs = zip(ours.frames, theirs.frames, strict=False)
    at = next((at for at, (one, two) in enumerate(pairs) if one != two), min(len(ours.frames), len(theirs.frames)))
    return f"frame {at} {twin.asked[at : at + 1]}: {ours.frames[at : at + 2]} instead of {theirs.frames[at : at + 2]}"


def compare(pair: Pair, seed: int, steps: int = 400) -> int:
    """The number of requests. Raises AssertionError at the first difference."""
    with ExitStack() as stack:
        play = _Play(pair, seed, stack)
        try:
            for _ in range(steps):
                play.step()
            play.compare_data()
        except AssertionError as difference:
            last = [f"  {who}: {', '.join(map(' '.join, asked))}" for who, asked in play.history[-3:]]
            lines = [f"seed {seed}: {difference}, after", *last]
            raise AssertionError("\n".join(line.replace("x" * 100, "")[:1500] for line in lines)) from None
    return sum(len(asked) for _, asked in play.history)
