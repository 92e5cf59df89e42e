"""Keyspace events: to which class each belongs, and which of them ``notify-keyspace-events`` asks for.

A class is a letter, as in the option: ``g`` generic, ``$`` strings, ``l`` lists, ``s`` sets, ``h`` hashes, ``z`` sorted
sets, ``t`` streams, ``a`` arrays, ``b`` bitmaps, ``x`` expired, ``e`` evicted, ``d`` modules, ``m`` misses, ``n`` new
keys, ``o`` overwritten keys, ``c`` changed types. ``A`` is all of them but the last four. ``K`` publishes by key, ``E``
by event; for ``S``, ``T``, ``I`` and ``V`` see ``field_events``.
"""

import re
from dataclasses import dataclass
from functools import lru_cache
from typing import Final

#: The letters that ``A`` stands for.
ALL: Final = "g$lshzxetdab"

_EVENTS: Final = {
    "g": "del expire persist rename_from rename_to move_from move_to copy_to restore bless unbless ts.incrby ts.decrby",
    "$": "set setrange append incrby incrbyfloat setbit pfadd",
    "l": "lpush rpush lpop rpop linsert lset lrem ltrim sortstore",
    "s": "sadd srem spop sinterstore sunionstore sdiffstore sexpire spersist sexpired",
    "h": "hset hincrby hincrbyfloat hdel hexpire hpersist hexpired",
    "z": "zadd zincr zrem zremrangebyscore zremrangebyrank zremrangebylex zpopmin zpopmax zunionstore zinterstore "
    "zdiffstore zrangestore geosearchstore georadiusstore",
    "t": "xadd xdel xtrim xsetid xgroup-create xgroup-createconsumer xgroup-delconsumer xgroup-destroy xgroup-setid",
    "a": "arset armset arinsert arring arseek ardel ardelrange",
    "b": "bitmap:setbit bitmap:set",
    "x": "expired",
    "e": "evicted",
    "m": "keymiss",
    "n": "new",
    "o": "overwritten",
    "c": "type_changed",
}

#: The events of the bitmap type have a class of their own, but the same names as those of strings.
PUBLISHED_AS: Final = {"bitmap:setbit": "setbit", "bitmap:set": "set"}

CLASS_OF: Final[dict[str, str]] = {event: letter for letter, events in _EVENTS.items() for event in events.split()}
"""The class letter of every core event. Other events are those of modules."""


_EVENT_CHANNEL: Final = re.compile(rb"__((?:sub)?key(?:space|event)|subkeyspaceitem|subkeyspaceevent)@\d+__:")


@dataclass(frozen=True, slots=True)
class Wanted:
    """What an option's value asks for: the events, and the channels on which they are published."""

    events: frozenset[str]
    by_key: bool
    by_event: bool
    of_modules: bool
    detailed: bool  #: also misses, new and overwritten keys, or hash fields

    def includes(self, event: str) -> bool:
        return event in self.events or (self.of_modules and event not in CLASS_OF)


@lru_cache(maxsize=64)
def wanted(letters: str) -> Wanted | None:
    """What the letters of ``notify-keyspace-events`` ask for; None when no event would be published."""
    by_key, by_event = "K" in letters, "E" in letters
    classes = letters.replace("A", ALL)
    events = frozenset(event for event, letter in CLASS_OF.items() if letter in classes)
    if not (events or "d" in classes) or not any(letter in letters for letter in "KESTIV"):
        return None
    return Wanted(events, by_key, by_event, "d" in classes, any(letter in letters for letter in "mnocSTIV"))


def key_of_event(channel: bytes, payload: bytes) -> bytes | None:
    """The key that a keyspace event is about; None for any other message."""
    found = _EVENT_CHANNEL.match(channel)
    if found is None:
        return None
    rest = channel[found.end() :]
    match found[1]:
        case b"keyevent":
            return payload
        case b"subkeyevent":
            size, _, rest = payload.partition(b":")
            return rest[: int(size)] if size.isdigit() and len(size) < 20 else rest
        case b"subkeyspaceitem":
            return rest.partition(b"\n")[0]
        case b"subkeyspaceevent":
            return rest.partition(b"|")[2]
    return rest


def key_channel(database: int, key: bytes) -> bytes:
    """The keyspace channel of a key."""
    return b"__keyspace@%d__:%b" % (database, key)


def event_channel(database: int, event: str) -> bytes:
    """The keyevent channel of an event."""
    return b"__keyevent@%d__:%b" % (database, event.encode())
