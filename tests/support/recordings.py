"""Replays recorded Redis scenarios against an engine in this process.

A recording is a gzip file of JSON lines, one scenario each: ``name``, ``cmds``, the raw ``replies`` (RESP2) and
``resp3``, and optionally the keyspace ``events`` and the replication ``stream`` of each command. ``varies`` lists the
replies of which only the type is compared. Bytes that are not UTF-8 are written as ``{"hex": "00ff"}``.

Each scenario starts from an empty keyspace and runs in both protocols, through the Python commands and, where it is
compiled, through the fast path. Ignored: the order of maps and sets, memory sizes, and clock times in the stream.

``python -m tests.support.recordings FILE [PATTERN]`` prints the mismatches of the scenarios whose names match.
"""

import gzip
import json
import re
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from shardkv.engine.fast_path import make_fast_path

from . import wire
from .engine_client import EngineClient, decode_all
from .wire_replies import Map, Members, Reply

#: The engine's clock at the start, in Unix milliseconds: about when the recordings were made.
RECORDED_AT = 1_798_142_100_000
_MEMORY = re.compile(rb"(memoryUsage|Memory usage)\r\n:\d+")
_CLOCK_TIME = re.compile(rb"1\d{12}(-\d+)?")
#: Commands that leave state behind which FLUSHALL does not remove.
_STATEFUL = {b"CONFIG", b"ACL", b"HELLO", b"SELECT", b"CLIENT", b"DEBUG", b"RESET"}

Scenario = dict[str, Any]


@dataclass(frozen=True)
class Mismatch:
    """One command of a scenario that did not do what was recorded."""

    scenario: str
    request: str  #: its words, joined by spaces
    aspect: str  #: ``resp2`` and ``resp3`` (raw bytes), ``events`` and ``stream`` (lists of lists of bytes)
    want: Any
    have: Any
    fast_path: bool

    def __str__(self) -> str:
        title = f"[{self.scenario}] {self.request[:200]} ({self.aspect}{', fast_path' if self.fast_path else ''})"
        return f"{title}\n  want {self.want!r:.400}\n  have {self.have!r:.400}"


@dataclass(frozen=True)
class Difference:
    """An intended difference. ``scenario``, ``request`` and ``aspect`` are regular expressions, matched at the start;
    ``accept(want, have)`` narrows it to the expected values."""

    reason: str
    scenario: str = ""
    request: str = ""
    aspect: str = ""
    accept: Callable[[Any, Any], bool] | None = None

    def covers(self, found: Mismatch) -> bool:
        """Whether this difference explains a mismatch."""
        return bool(
            re.match(self.scenario, found.scenario)
            and re.match(self.request, found.request)
            and re.match(self.aspect, found.aspect)
            and (self.accept is None or self.accept(found.want, found.have))
        )


def to_bytes(recorded: Any) -> Any:
    """A recorded string, or nested lists of them, as bytes."""
    if isinstance(recorded, list):
        return [to_bytes(item) for item in recorded]
    return bytes.fromhex(recorded["hex"]) if isinstance(recorded, dict) else str(recorded).encode()


def load(path: Path, only: str = "") -> list[Scenario]:
    """The scenarios of a recording whose names contain the regular expression ``only``."""
    data = gzip.decompress(path.read_bytes()) if path.suffix == ".gz" else path.read_bytes()
    return [scenario for scenario in map(json.loads, data.splitlines()) if re.search(only, scenario.get("name", ""))]


def check(path: Path, known: Sequence[Difference] = (), *, only: str = "") -> None:
    """Fail on every mismatch that ``known`` does not explain, and on entries of ``known`` that explain none."""
    scenarios = load(path, only)
    assert scenarios, f"no scenario in {path.name} matches {only!r}"
    found = list(mismatches(scenarios))
    unexpected = [one for one in found if not any(difference.covers(one) for difference in known)]
    assert not unexpected, report(unexpected)
    stale = [difference.reason for difference in known if not any(map(difference.covers, found))]
    assert not stale, f"no longer different: {stale}"


def report(found: Iterable[Mismatch], limit: int = 40) -> str:
    """The first mismatch of each scenario."""
    first: dict[str, Mismatch] = {}
    for one in found:
        first.setdefault(one.scenario, one)
    return "\n".join([f"{len(first)} scenarios differ", *map(str, list(first.values())[:limit])])


def mismatches(scenarios: Sequence[Scenario]) -> Iterator[Mismatch]:
    """Replay scenarios in both protocols, with and without the fast path."""
    for fast_path in (False, True):
        for resp3 in (False, True):
            player = Player(resp3=resp3, fast_path=fast_path)
            if fast_path and player.fast_path is None:
                return
            for scenario in scenarios:
                yield from _replay(player, scenario)
                if any(to_bytes(words[0]).upper() in _STATEFUL for words in scenario["cmds"]):
                    player = Player(resp3=resp3, fast_path=fast_path)


class Player:
    """A client that collects what its requests cause. Events turn the fast path's handlers off, so it has one or the
    other."""

    def __init__(self, *, resp3: bool = False, fast_path: bool = False) -> None:
        self.protocol = "resp3" if resp3 else "resp2"
        self.client = EngineClient(resp3=resp3)
        self.client.engine.config.enable_debug_command = "yes"
        self.client.now = RECORDED_AT
        self.stream = self.client.propagated()
        self.fast_path = (
            make_fast_path(self.client.engine, None, self.client.engine.time.stopwatch) if fast_path else None
        )
        self._listener = self.client.other()
        if not fast_path:
            self._listener("CONFIG", "SET", "notify-keyspace-events", "KEAdmn")
            self._listener("PSUBSCRIBE", "__keyevent@*")

    def ask(self, words: Sequence[bytes]) -> bytes:
        """The raw reply to a request; a blocking one is given a second to time out."""
        client = self.client
        self.stream.clear()
        self._listener.taken()
        if self.fast_path is None or self.fast_path.feed(client.session, wire.request(*words)):
            client.send(*words)
        client.settle()
        if client.world.woken_at > client.now:  # DEBUG SLEEP
            client.now = client.world.woken_at
        for _ in range(100):
            if client.session.blocked is not None:
                client.wait(10)
        return client.taken()

    def events(self) -> list[list[bytes]]:
        """The keyspace events of the last request, as pairs of event and key."""
        return [[channel.split(b":", 1)[1], key] for _, _, channel, key in decode_all(self._listener.taken())]


def _replay(player: Player, scenario: Scenario) -> Iterator[Mismatch]:
    player.ask([b"FLUSHALL"])
    requests = to_bytes(scenario["cmds"])
    given = {word for words in requests for word in words}
    replies = to_bytes(scenario["replies" if player.protocol == "resp2" else "resp3"])
    for index, (words, recorded) in enumerate(zip(requests, replies, strict=True)):
        reply = player.ask(words)
        results: list[tuple[str, Any, Any]] = []
        if not same_reply(recorded, reply, varies=index in scenario.get("varies", ())):
            results.append((player.protocol, recorded, reply))
        if "stream" in scenario and player.protocol == "resp2":
            stream = to_bytes(scenario["stream"][index])
            results.append(("stream", _without_clock(stream, given), _without_clock(player.stream, given)))
            if player.fast_path is None:
                results.append(("events", to_bytes(scenario["events"][index]), player.events()))
        for aspect, want, have in results:
            if want != have:
                request = b" ".join(words).decode(errors="backslashreplace")
                yield Mismatch(scenario.get("name", ""), request, aspect, want, have, player.fast_path is not None)


def _without_clock(stream: list[list[bytes]], given: set[bytes]) -> list[list[bytes]]:
    """Mask the times that came from the server's clock and not from a request."""
    return [
        [b"<time>" if word not in given and _CLOCK_TIME.fullmatch(word) else word for word in words] for words in stream
    ]


def same_reply(want: bytes, have: bytes, *, varies: bool = False) -> bool:
    """Whether two raw replies are equal, apart from memory sizes and the order of maps and sets."""
    if varies:
        return want[:1] == have[:1]
    return want == have or _comparable(want) == _comparable(have)


def _comparable(raw: bytes) -> Reply:
    nulls = raw.count(b"$-1\r\n")  # decoding does not distinguish the nulls of the two protocols
    return nulls, _sorted(decode_all(_MEMORY.sub(rb"\1\r\n:0", raw)))


def _sorted(reply: Reply) -> Reply:
    match reply:
        case list():
            return [_sorted(item) for item in reply]
        case Members():
            return Members(tuple(sorted(map(_sorted, reply), key=repr)))
        case Map():
            return Map(tuple(sorted(((name, _sorted(value)) for name, value in reply.pairs), key=repr)))
    return reply


if __name__ == "__main__":
    print(report(mismatches(load(Path(sys.argv[1]), *sys.argv[2:3]))))
