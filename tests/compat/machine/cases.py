"""Types that describe differences in replies and keyspace events."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from math import copysign
from re import fullmatch
from typing import Any, Final

from tests.support.wire_replies import Push, Refusal

from .replies import canonical, leaves, number

#: Channel and payload of a key event.
type Event = tuple[bytes, bytes]

#: The prefix of a request that blocked before it got its reply.
WAITED: Final = b"waited:"


@dataclass(frozen=True, slots=True)
class Case:
    """Two unequal replies.

    ``name`` is the upper-case name of the command or the inspector's command, or ``events``. For a request that
    blocked, the words start with ``WAITED`` and the replies are lists, which may be empty.
    """

    name: str
    words: tuple[bytes, ...]
    ours: Any
    theirs: Any

    @property
    def waited(self) -> bool:
        """Whether these are replies to a request that blocked."""
        return self.words[:1] == (WAITED,)

    @property
    def both_refuse(self) -> bool:
        """Whether both replies are errors."""
        return isinstance(self.ours, Refusal) and isinstance(self.theirs, Refusal)

    @property
    def refusal(self) -> str:
        """The text of theirs if it is an error."""
        return self.theirs.text if isinstance(self.theirs, Refusal) else ""

    @property
    def our_refusal(self) -> str:
        """The text of ours if it is an error."""
        return self.ours.text if isinstance(self.ours, Refusal) else ""


@dataclass(frozen=True, slots=True)
class Difference:
    """An intended difference.

    ``fits`` matches replies. ``forgives`` excuses a keyspace event, given the requests that were rejected or matched
    ``telling``. With ``parts`` the data diverges, which ends the sequence. A case that matches ``after`` is accepted
    only after a ``telling`` request, and also ends it.
    """

    name: str
    reason: str
    fits: Callable[[Case], bool] = lambda case: False
    parts: bool = False
    forgives: Callable[[Event, Sequence[bytes]], bool] | None = None
    telling: Callable[[str, Sequence[bytes]], bool] = lambda name, words: False
    after: Callable[[Case], bool] = lambda case: False


def texts(*pairs: tuple[str, str]) -> Callable[[Case], bool]:
    """Errors that differ only in text: pairs of patterns for ours and theirs."""

    def fits(case: Case) -> bool:
        one = case
        if case.waited and len(case.ours) == len(case.theirs) == 1:
            one = replace(case, ours=case.ours[0], theirs=case.theirs[0])
        refused = one.both_refuse
        return refused and any(fullmatch(a, one.our_refusal) and fullmatch(b, one.refusal) for a, b in pairs)

    return fits


def encoded(ours: bytes, theirs: bytes) -> Callable[[Case], bool]:
    """The same value in a different encoding."""
    return lambda case: case.name == "OBJECT|ENCODING" and case.ours == ours and case.theirs == theirs


def only_invalidations(case: Case) -> bool:
    """Whether only invalidation messages differ."""

    def rest(messages: Any) -> list[Any]:
        return [one for one in messages if not invalidates(one)] if isinstance(messages, list) else [messages]

    return rest(case.ours) == rest(case.theirs)


def invalidates(message: Any) -> bool:
    """Whether this is an invalidation message."""
    if isinstance(message, Push):
        return message[0] == b"invalidate" or b"__redis__:invalidate" in message.items
    return isinstance(message, list) and message[:2] == [b"message", b"__redis__:invalidate"]


def same_scores(case: Case, *, signed_zero: bool = True) -> bool:
    """Whether replies differ in the digits of numbers only. ``signed_zero``: 0 and -0 differ."""
    if not case.name.startswith(("Z", "BZ", "GEO", "messages")):
        return False
    found = leaves(canonical(case.name, case.ours), canonical(case.name, case.theirs))
    return all(_same_number(ours, theirs, signed_zero) for ours, theirs in found) if found else False


def _same_number(ours: Any, theirs: Any, signed_zero: bool) -> bool:
    one, other = number(ours), number(theirs)
    if one is None or other is None or one != other:
        return False
    return not signed_zero or copysign(1.0, one) == copysign(1.0, other)


def event_of(event: Event) -> tuple[bytes, bytes]:
    """The event and the key, from either notification channel."""
    channel, payload = event
    kind, _, rest = channel.partition(b"__:")
    return (payload, rest) if kind.startswith(b"__keyspace") else (rest, payload)


def missed(event: Event, words: Sequence[bytes]) -> bool:
    """A miss of one of these keys."""
    name, key = event_of(event)
    return name == b"keymiss" and key in words
