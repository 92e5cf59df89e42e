"""Compares XINFO replies of servers that create consumers at different times."""

import re
from typing import Any, Final

from tests.support.wire_replies import Map

from .cases import Case
from .replies import near

NEW_FIELDS: Final = tuple(
    b"idmp-duration idmp-maxsize pids-tracked iids-tracked iids-added iids-duplicates nacked-count".split()
)
_READ: Final = (b"lag", b"entries-read", *NEW_FIELDS)
_TIMES: Final = (b"idle", b"inactive", b"seen-time", b"active-time")


def consumers_apart(case: Case) -> bool:
    """Ours has extra consumers with no pending entries, and reports active times."""
    if case.name == "XGROUP|CREATECONSUMER":
        return bool(case.ours == 0 and case.theirs == 1)
    if not case.name.startswith("XINFO|"):
        return False
    return near(_without_consumers(case.ours), _without_consumers(case.theirs))


def lag_apart(case: Case) -> bool:
    """Only the groups' lag and entries-read differ."""
    return case.name.startswith("XINFO|") and near(_without(case.ours, _READ), _without(case.theirs, _READ))


def new_fields_apart(case: Case) -> bool:
    """Theirs lacks the fields of Redis 8.6 and 8.8, and nothing else differs."""
    return case.name == "XINFO|STREAM" and near(_without(case.ours, NEW_FIELDS), _without(case.theirs, ()))


def as_before_8_6(reply: bytes) -> bytes:
    """The bytes of XINFO STREAM without the fields of idempotent producers; any other reply as it is."""
    older, removed = re.subn(rb"\$\d+\r\n(%b)\r\n:\d+\r\n" % b"|".join(NEW_FIELDS), b"", reply)
    return {b"*32": b"*20", b"%16": b"%10"}[reply[:3]] + older[3:] if removed else reply


def _pairs(reply: Any) -> list[tuple[bytes, Any]] | None:
    """A map, or the flat array that stands for one."""
    if isinstance(reply, Map):
        return list(reply.pairs)
    if (
        isinstance(reply, list)
        and reply
        and len(reply) % 2 == 0
        and all(isinstance(name, bytes) for name in reply[::2])
    ):
        return list(zip(reply[::2], reply[1::2], strict=True))
    return None


def _without(reply: Any, names: tuple[bytes, ...]) -> Any:
    pairs = _pairs(reply)
    if pairs is not None:
        return {name: _without(value, names) for name, value in pairs if name not in names}
    return [_without(item, names) for item in reply] if isinstance(reply, list) else reply


def _without_consumers(reply: Any) -> Any:
    """An XINFO reply without consumers that have nothing pending, consumer counts, times and lag."""
    pairs = _pairs(reply)
    if pairs is not None:
        return {name: _without_consumers(value) for name, value in pairs if _counts(name, value)}
    if isinstance(reply, list):
        return [_without_consumers(item) for item in reply if not _idle(item)]
    return reply


def _counts(name: bytes, value: Any) -> bool:
    return name not in _TIMES + _READ and not (name == b"consumers" and isinstance(value, int))


def _idle(item: Any) -> bool:
    """Whether this describes a consumer with nothing pending."""
    told = dict(_pairs(item) or ())
    if not (b"name" in told and (b"idle" in told or b"seen-time" in told)):
        return False
    return bool(told.get(b"pel-count", told.get(b"pending")) == 0)
