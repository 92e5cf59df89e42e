"""Blocking commands (BLPOP, XREAD BLOCK and the like) on keys of other nodes.

For keys of one slot, the client blocks on the owner and follows the slot if it moves. For keys of several slots, the
plan polls which keys exist and pops from the first. No element is popped twice or left undelivered.
"""

from collections.abc import Callable, Generator, Iterator, Sequence
from itertools import chain, repeat
from typing import Final

from ...keyspace.slots import key_slot
from ...resp.reply_cutter import elements, text_of
from .division import Words
from .plans import Views
from .remote_requests import Pause, Plan, RemoteRequest, enclose, is_refusal, node_named

#: Polling intervals in seconds: initially, and after ``_EAGER`` polls.
_SOON: Final = 0.02
_LATER: Final = 0.1
_EAGER: Final = 100
_ERROR: Final = ord("-")
_ASK: Final = b"-ASK "

#: The position of each command's timeout, and its units per second. XREAD uses a keyword instead.
_PLACES: Final = {
    "blpop": (-1, 1),
    "brpop": (-1, 1),
    "bzpopmin": (-1, 1),
    "bzpopmax": (-1, 1),
    "blmove": (-1, 1),
    "blmovem": (5, 1),
    "bzmove": (4, 1),
    "brpoplpush": (-1, 1),
    "blmpop": (1, 1),
    "bzmpop": (1, 1),
}


def stream_options(words: Words) -> dict[bytes, int]:
    """The options of XREAD or XREADGROUP, up to STREAMS, each with the position that follows it."""
    found, at = {}, 1
    while at < len(words) and b"STREAMS" not in found:
        option = words[at].upper()
        found[option] = at + 1
        at += 3 if option == b"GROUP" else 1 if option == b"NOACK" else 2
    return found


class Timeout:
    """A request's timeout. ``clock`` returns seconds. An invalid timeout is left for the owner to reject."""

    __slots__ = ("_clock", "_place", "_scale", "_words", "until")

    def __init__(self, name: str, words: Words, clock: Callable[[], float]) -> None:
        self._words = words
        self._clock = clock
        self._place, self._scale = _PLACES.get(name, (0, 1))
        if name in ("xread", "xreadgroup"):
            self._place, self._scale = stream_options(words).get(b"BLOCK", 0), 1000
        self.until: float | None = None
        if self._place:
            try:
                seconds = float(words[self._place]) / self._scale
            except ValueError, IndexError:
                return
            if seconds > 0:
                self.until = clock() + seconds

    @property
    def waits(self) -> bool:
        """Whether the request blocks."""
        return bool(self._place)

    @property
    def over(self) -> bool:
        """Whether the timeout has expired."""
        return self.until is not None and self._clock() >= self.until

    def left(self) -> Words:
        """The request with its remaining timeout."""
        if self.until is None:
            return self._words
        left = max(self.until - self._clock(), 0.001) * self._scale
        words = list(self._words)
        words[self._place] = b"%d" % max(1, round(left)) if self._scale > 1 else b"%.3f" % left
        return words


def pin_last_ids(words: Words, streams: int, slot: int) -> Generator[Sequence[RemoteRequest], list[bytes], Words]:
    """Replace each ``$`` in an XREAD of one slot with the stream's current last ID. The IDs are read over the shared
    connection, so the read is ordered before later requests of other clients."""
    pinned = list(words)
    places = [at for at in range(len(words) - streams, len(words)) if words[at] == b"$"]
    if places:
        probes = [(b"XREVRANGE", words[at - streams], b"+", b"-", b"COUNT", b"1") for at in places]
        (found,) = yield (enclose(probes, slot, repeatable=True),)
        for at, reply in zip(places, () if found[0] == _ERROR else elements(found), strict=False):
            pinned[at] = last_id(reply)
    return pinned


def last_id(reply: bytes) -> bytes:
    """Return the ID in the reply to an XREVRANGE of one entry. If there is no entry, return the ID that precedes all
    others."""
    entries = [] if reply[0] == _ERROR else elements(reply)
    return (text_of(elements(entries[0])[0]) or b"") if entries else b"0-0"


def at_the_owner(timeout: Timeout, slot: int, views: Views, nothing: bytes, *, repeatable: bool) -> Plan:
    """Block on the keys' current owner. ``nothing`` is the reply on timeout."""
    words = timeout.left()
    while True:
        owner = views().owner_of(slot)
        if owner is not None:
            remote = RemoteRequest((words,), node=owner.id, repeatable=repeatable, private=True)
            (reply,) = yield (remote,)
            if reply.startswith(_ASK):
                taker = node_named(views(), reply, owner.id)
                if taker is not None:
                    asking = ((b"ASKING",), words)
                    (reply,) = yield (RemoteRequest(asking, node=taker.id, repeatable=repeatable, private=True),)
            if not is_refusal(reply):
                return reply
        if timeout.over:
            return nothing
        yield Pause(_SOON, nothing)
        words = timeout.left()


def first_of(pop: bytes, keys: Sequence[bytes], timeout: Timeout, nothing: bytes) -> Plan:
    """Pop from the first non-empty key, as soon as there is one."""
    pause = pauses()
    while True:
        found = yield [RemoteRequest(((b"EXISTS", key),), key_slot(key), repeatable=True) for key in keys]
        for key, there in zip(keys, found, strict=True):
            if there == b":0\r\n":
                continue
            (reply,) = yield (RemoteRequest(((pop, key),), key_slot(key)),)
            if reply[0] == _ERROR:
                return reply
            name = b"$%d\r\n%b\r\n" % (len(key), key)
            if reply[0] in b"*":
                taken = elements(reply)
                if taken:  # a member and its score
                    return b"*3\r\n%b%b" % (name, b"".join(taken))
            elif text_of(reply) is not None:
                return b"*2\r\n%b%b" % (name, reply)
        if timeout.over:
            return nothing
        yield Pause(next(pause), nothing)


def pauses() -> Iterator[float]:
    """The polling intervals, in seconds."""
    return chain(repeat(_SOON, _EAGER), repeat(_LATER))
