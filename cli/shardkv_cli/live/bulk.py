"""Reads many keys, in batches that the ``read_limit`` allows. Those of one database need no object for each request."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

import trio

from shardkv.errors import ReplyError
from shardkv.keyspace.slots import key_slot

from ..survey.view import parse_info
from .changes import Name, by_database
from .read_limit import KEYS_MAX
from .reading import GONE, Value, steps_for
from .servers import CONNECTION_LOST, Answer, RequestBatch, Servers, answer_of, is_sound, text_of

#: How long what a server has said about its memory counts.
MEMORY_SECONDS: Final = 2.0
_EXPIRY: Final = b"*2\r\n$11\r\nPEXPIRETIME\r\n$%d\r\n%b\r\n"
_VALUE: Final = b"*2\r\n$4\r\nDUMP\r\n$%d\r\n%b\r\n" + _EXPIRY
_SIZE: Final = b"*3\r\n$6\r\nMEMORY\r\n$5\r\nUSAGE\r\n$%d\r\n%b\r\n"


@dataclass(frozen=True, slots=True)
class Readings:
    """For each key, the replies to DUMP and PEXPIRETIME. These may be errors, or the Failure of a connection."""

    payloads: list[Any]
    times: list[Any]

    def value(self, at: int) -> Value | None:
        """The value of a key, or None if it is missing or could not be read."""
        payload, time = self.payloads[at], self.times[at]
        return Value(payload, time) if type(payload) is bytes and type(time) is int and time != GONE else None

    def answer(self, at: int) -> Answer:
        return answer_of([self.payloads[at], self.times[at]])

    def only(self, places: list[int]) -> Readings:
        return Readings([self.payloads[at] for at in places], [self.times[at] for at in places])

    def add(self, payloads: list[Any], times: list[Any]) -> None:
        """Append the replies for further keys."""
        self.payloads.extend(payloads)
        self.times.extend(times)


def reading_requests(keys: list[bytes]) -> list[bytes]:
    """For each key, the encoded requests that ``read_keys`` sends."""
    return [_VALUE % (size := len(key), key, size, key) for key in keys]


async def read_keys(
    servers: Servers, database: int, keys: list[bytes], requests: list[bytes] | None = None
) -> Readings:
    """Read the values of keys. A caller that reads them twice may make their ``reading_requests`` once."""
    found, requests, lost = Readings([], []), requests or reading_requests(keys), servers.lost_connections
    while (first := len(found.times)) < len(keys) and servers.lost_connections == lost:
        some = keys[first : first + servers.read_limit.count(database)]
        if await _is_tight(servers):
            del some[servers.read_limit.fitting(await _sizes(servers, database, some)) :]
        payloads, times = await servers.send_encoded(database, some, requests[first : first + len(some)], 2)
        servers.read_limit.note_read(database, len(some), sum([len(each) for each in payloads if type(each) is bytes]))
        found.add(payloads, times)
    return _filled_up(found, len(keys))


async def read_names(servers: Servers, names: Sequence[Name]) -> Readings:
    """Read keys of any databases. A batch takes one round trip, however many databases it has."""
    databases = {database for database, _ in names}
    if len(databases) == 1:
        return await read_keys(servers, databases.pop(), [key for _, key in names])
    found, lost = Readings([], []), servers.lost_connections
    while (first := len(found.times)) < len(names) and servers.lost_connections == lost:
        some = await first_batch(servers, names[first : first + KEYS_MAX])
        answers = await servers.send([RequestBatch(key_slot(name[1]), steps_for([name])) for name in some])
        pairs = [answer if isinstance(answer, list) else [answer, answer] for answer in answers]
        note_payloads(servers, some, payloads := [payload for payload, _ in pairs])
        found.add(payloads, [time for _, time in pairs])
    return _filled_up(found, len(names))


def _filled_up(found: Readings, count: int) -> Readings:
    """No further batch is read after a connection was lost, because each could wait for the whole timeout."""
    unread = [CONNECTION_LOST] * (count - len(found.times))
    found.add(unread, unread)
    return found


async def first_batch(servers: Servers, names: Sequence[Name]) -> Sequence[Name]:
    """The first of these keys, as many as may be read at once. Pass the result to ``note_payloads``."""
    limit = servers.read_limit
    is_tight = await _is_tight(servers)
    estimates = {database: limit.estimate(database) for database in {database for database, _ in names}}
    names = names[: limit.fitting([estimates[database] for database, _ in names])]
    if not is_tight:
        return names
    sizes = {index: iter(await _sizes(servers, index, keys)) for index, keys in by_database(names).items()}
    return names[: limit.fitting([next(sizes[database]) for database, _ in names])]


def note_payloads(servers: Servers, names: Sequence[Name], payloads: Sequence[object]) -> None:
    """DUMP has had these replies for these keys."""
    sizes: Counter[int] = Counter()
    for (database, _), payload in zip(names, payloads, strict=True):
        sizes[database] += len(payload) if type(payload) is bytes else 0
    for database, count in Counter([database for database, _ in names]).items():
        servers.read_limit.note_read(database, count, sizes[database])


async def _is_tight(servers: Servers) -> bool:
    if trio.current_time() > servers.memory_asked_at + MEMORY_SECONDS:
        answers = await servers.everywhere([(0, [b"INFO", b"memory"])])
        servers.read_limit.note_memory(parse_info(text_of(answer[0])) for answer in answers if is_sound(answer))
        servers.memory_asked_at = trio.current_time()
    return servers.read_limit.is_tight


async def _sizes(servers: Servers, database: int, keys: list[bytes]) -> list[int | None]:
    """The bytes of each value, or None if the server does not tell."""
    if not servers.tells_sizes:
        return [None] * len(keys)
    (replies,) = await servers.send_encoded(database, keys, [_SIZE % (len(key), key) for key in keys], 1)
    servers.tells_sizes = not (isinstance(replies[0], ReplyError) and replies[0].code in ("NOPERM", "ERR"))
    return [reply if type(reply) is int else 0 if reply is None else None for reply in replies]


async def read_times(servers: Servers, database: int, keys: list[bytes]) -> list[Any]:
    """The ``times`` of ``Readings``, which show which keys exist."""
    (times,) = await servers.send_encoded(database, keys, [_EXPIRY % (len(key), key) for key in keys], 1)
    return times
