"""Reads many keys at once. Those of one database need no object for each request."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

from shardkv.keyspace.slots import key_slot

from .changes import Name
from .reading import GONE, Value, steps_for
from .servers import Answer, RequestBatch, Servers, answer_of

_EXPIRY: Final = b"*2\r\n$11\r\nPEXPIRETIME\r\n$%d\r\n%b\r\n"
_VALUE: Final = b"*2\r\n$4\r\nDUMP\r\n$%d\r\n%b\r\n" + _EXPIRY


@dataclass(frozen=True, slots=True)
class Readings:
    """For each key, the replies to DUMP and PEXPIRETIME. These may be errors, or the Failure of a connection."""

    payloads: list[Any]
    times: list[Any]

    @property
    def size(self) -> int:
        """The bytes of the payloads."""
        return sum([len(payload) for payload in self.payloads if type(payload) is bytes])

    def value(self, at: int) -> Value | None:
        """The value of a key, or None if it is missing or could not be read."""
        payload, time = self.payloads[at], self.times[at]
        return Value(payload, time) if type(payload) is bytes and type(time) is int and time != GONE else None

    def answer(self, at: int) -> Answer:
        return answer_of([self.payloads[at], self.times[at]])

    def only(self, places: list[int]) -> Readings:
        return Readings([self.payloads[at] for at in places], [self.times[at] for at in places])


def reading_requests(keys: list[bytes]) -> list[bytes]:
    """For each key, the encoded requests that ``read_keys`` sends."""
    return [_VALUE % (size := len(key), key, size, key) for key in keys]


async def read_keys(
    servers: Servers, database: int, keys: list[bytes], requests: list[bytes] | None = None
) -> Readings:
    """Read the values of keys. A caller that reads them twice may make their ``reading_requests`` once."""
    return Readings(*await servers.send_encoded(database, keys, requests or reading_requests(keys), 2))


async def read_names(servers: Servers, names: Sequence[Name]) -> Readings:
    """Read keys of any databases in one round trip."""
    databases = {database for database, _ in names}
    if len(databases) == 1:
        return await read_keys(servers, databases.pop(), [key for _, key in names])
    answers = await servers.send([RequestBatch(key_slot(name[1]), steps_for([name])) for name in names])
    pairs = [answer if isinstance(answer, list) else [answer, answer] for answer in answers]
    return Readings([payload for payload, _ in pairs], [time for _, time in pairs])


async def read_times(servers: Servers, database: int, keys: list[bytes]) -> list[Any]:
    """The ``times`` of ``Readings``, which show which keys exist."""
    (times,) = await servers.send_encoded(database, keys, [_EXPIRY % (len(key), key) for key in keys], 1)
    return times
