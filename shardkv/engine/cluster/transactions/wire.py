"""Encodes and decodes ``messages``. Each is a msgpack array of its code and its fields.

Decoding checks every field against its type hint, with the compiler of the bus. As there, further fields are ignored.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import fields
from operator import attrgetter
from typing import Any, Final, TypeVar, get_args, get_origin

import msgpack

from ....cluster.bus.codec import Check, Compiler
from ....values.corruption import Malformed
from . import messages as m
from .messages import Answer, Message, Notice

T = TypeVar("T")

#: In the order of their codes, each with the class of its answer with the code 0.
_MESSAGES: Final[dict[type, type]] = {
    m.Lock: m.Locked,
    m.Run: m.Ran,
    m.Release: m.Done,
    m.Known: m.Truth,
    m.Wound: m.Done,
    m.Wait: m.Done,
    m.Unwait: m.Done,
    m.Submit: m.Done,
    m.Cancel: m.Done,
    m.Kill: m.Truth,
    m.Mark: m.Done,
    m.Listen: m.Done,
    m.Track: m.Done,
    m.AboutScans: m.Truth,
    m.Adjust: m.Done,
}
#: The answers from the code 1 on.
_OTHER_ANSWERS: Final = (m.Queued, m.Busy, m.Later, m.Ask, m.Changed, m.Lost)
_NOTICES: Final = (m.Granted, m.Woken, m.Finished)


class _Compiler(Compiler):
    """Also reads lists, dicts, data of any type, and the answer in a notice. msgpack writes them all by itself."""

    def hint(self, hint: Any) -> tuple[Check, Check]:
        origin, arguments = get_origin(hint), get_args(hint)
        if hint is Any:
            return _same, _same
        if hint == Answer:
            return self.one_of((m.Locked, *_OTHER_ANSWERS)), _same
        if origin is list:
            return _words if arguments == (bytes,) else _list_of(self.hint(arguments[0])[0]), _same
        if origin is dict:
            return _dict_of(*(self.hint(each)[0] for each in arguments)), _same
        return super().hint(type(None) if hint is None else hint)

    @staticmethod
    def _row(pairs: list[tuple[Check, Check]]) -> tuple[Check, Check]:
        checks = [read for read, _ in pairs]

        def read_row(value: Any) -> tuple[Any, ...]:
            if type(value) is not tuple:
                raise ValueError("expected an array")
            return tuple([read(item) for read, item in zip(checks, value, strict=True)])

        return read_row, _same

    def one_of(self, classes: Sequence[type]) -> Check:
        """The reader of an array that begins with the position of its class."""
        readers = [self.record(each)[0] for each in classes]

        def read(value: Any) -> Any:
            if type(value) is not tuple or not value or type(value[0]) is not int or not 0 <= value[0] < len(readers):
                raise ValueError("unknown kind")
            return readers[value[0]](value[1:])

        return read


def _same(value: Any) -> Any:
    return value


def _words(value: Any) -> list[bytes]:
    if type(value) is not tuple:
        raise ValueError("expected an array")
    for word in value:
        if type(word) is not bytes:
            raise ValueError("expected bytes")
    return list(value)


def _list_of(read: Check) -> Check:
    def read_all(value: Any) -> list[Any]:
        if type(value) is not tuple:
            raise ValueError("expected an array")
        return list(map(read, value))

    return read_all


def _dict_of(read_key: Check, read_value: Check) -> Check:
    def read_all(value: Any) -> dict[Any, Any]:
        if type(value) is not dict:
            raise ValueError("expected a map")
        return {read_key(key): read_value(each) for key, each in value.items()}

    return read_all


def _writer(code: int, kind: type) -> Callable[[Any], tuple[Any, ...]]:
    names = [each.name for each in fields(kind)]
    if not names:
        return lambda value: (code,)
    pick = attrgetter(*names)
    return (lambda value: (code, pick(value))) if len(names) == 1 else lambda value: (code, *pick(value))


_COMPILER: Final = _Compiler()
_read_message: Final = _COMPILER.one_of([*_MESSAGES])
_read_notice: Final = _COMPILER.one_of(_NOTICES)
_ANSWER_READERS: Final = {kind: _COMPILER.one_of((done, *_OTHER_ANSWERS)) for kind, done in _MESSAGES.items()}
_WRITERS: Final[Mapping[type, Callable[[Any], tuple[Any, ...]]]] = {
    kind: _writer(code, kind)
    for family in (_MESSAGES, _NOTICES, *((done, *_OTHER_ANSWERS) for done in set(_MESSAGES.values())))
    for code, kind in enumerate(family)
}


def packer() -> Callable[[Message | Notice | list[Answer]], bytes]:
    """A function that encodes. It keeps a buffer, so threads cannot share it."""
    pack: Callable[[Any], bytes] = msgpack.Packer(default=lambda value: _WRITERS[type(value)](value)).pack
    return pack


def _decode(read: Callable[[Any], T], data: bytes) -> T:
    try:
        return read(msgpack.unpackb(data, use_list=False, strict_map_key=False))
    except (ValueError, TypeError) as error:  # the second for a map's key
        raise Malformed(str(error) or "invalid msgpack") from None


def decode_message(data: bytes) -> Message:
    """Raises Malformed, like those that follow."""
    message: Message = _decode(_read_message, data)
    return message


def decode_notice(data: bytes) -> Notice:
    """The data of a push."""
    notice: Notice = _decode(_read_notice, data)
    return notice


def decode_answers(data: bytes, kinds: Sequence[type]) -> list[Answer]:
    """The answers to messages of these classes."""
    return _decode(lambda all: [_ANSWER_READERS[kind](each) for kind, each in zip(kinds, all, strict=True)], data)


def decode_as(kind: type[T], values: Any) -> T:
    """A dataclass from the values of its fields, as msgpack has or would have decoded them."""
    read: Callable[[Any], T] = _COMPILER.record(kind)[0]
    return _decode(read, msgpack.packb(values))
