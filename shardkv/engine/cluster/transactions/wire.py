"""Encodes and decodes ``messages``. Each is a msgpack array of its code and its fields.

Decoding checks every field against its type hint, with the compiler of the bus, and ignores extra fields.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import fields
from operator import attrgetter
from typing import Any, Final, get_args, get_origin

import msgpack

from ....cluster.bus.codec import Check, Compiler
from ....values.corruption import Malformed
from . import messages as m
from .messages import Answer, Message, Notice

#: The messages in the order of their codes. Each maps to its answer for success, which has the code 0.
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
#: The answers that any message can get, in the order of their codes, which begin at 1.
_OTHER_ANSWERS: Final = (m.Queued, m.Busy, m.Later, m.Ask, m.Changed, m.Lost)
_NOTICES: Final = (m.Granted, m.Woken, m.Finished)


class _Compiler(Compiler):
    """Extends the compiler of the bus with readers for lists, dicts, data of any type, and the answer in a notice.
    These need no writers, because msgpack encodes them by itself."""

    def hint(self, hint: Any) -> tuple[Check, Check]:
        origin, arguments = get_origin(hint), get_args(hint)
        if hint is Any:
            return _identity, _identity
        if hint == Answer:
            return self.make_union_reader((m.Locked, *_OTHER_ANSWERS)), _identity
        if origin is list:
            return _read_words if arguments == (bytes,) else _make_list_reader(self.hint(arguments[0])[0]), _identity
        if origin is dict:
            return _make_dict_reader(*(self.hint(each)[0] for each in arguments)), _identity
        return super().hint(type(None) if hint is None else hint)

    @staticmethod
    def _row(pairs: list[tuple[Check, Check]]) -> tuple[Check, Check]:
        checks = [read for read, _ in pairs]

        def read_row(value: Any) -> tuple[Any, ...]:
            if type(value) is not tuple:
                raise ValueError("expected an array")
            return tuple([read(item) for read, item in zip(checks, value, strict=True)])

        return read_row, _identity

    def make_union_reader(self, classes: Sequence[type]) -> Check:
        """Make the reader of an array whose first item is the index of its class in ``classes``."""
        readers = [self.record(each)[0] for each in classes]

        def read(value: Any) -> Any:
            if type(value) is not tuple or not value or type(value[0]) is not int or not 0 <= value[0] < len(readers):
                raise ValueError("unknown kind")
            return readers[value[0]](value[1:])

        return read


def _identity(value: Any) -> Any:
    return value


def _read_words(value: Any) -> list[bytes]:
    if type(value) is not tuple:
        raise ValueError("expected an array")
    for word in value:
        if type(word) is not bytes:
            raise ValueError("expected bytes")
    return list(value)


def _make_list_reader(read: Check) -> Check:
    def read_all(value: Any) -> list[Any]:
        if type(value) is not tuple:
            raise ValueError("expected an array")
        return list(map(read, value))

    return read_all


def _make_dict_reader(read_key: Check, read_value: Check) -> Check:
    def read_all(value: Any) -> dict[Any, Any]:
        if type(value) is not dict:
            raise ValueError("expected a map")
        return {read_key(key): read_value(each) for key, each in value.items()}

    return read_all


def _make_writer(code: int, kind: type) -> Callable[[Any], tuple[Any, ...]]:
    names = [each.name for each in fields(kind)]
    if not names:
        return lambda value: (code,)
    pick = attrgetter(*names)
    return (lambda value: (code, pick(value))) if len(names) == 1 else lambda value: (code, *pick(value))


_COMPILER: Final = _Compiler()
_read_message: Final = _COMPILER.make_union_reader([*_MESSAGES])
_read_notice: Final = _COMPILER.make_union_reader(_NOTICES)
_ANSWER_READERS: Final = {
    kind: _COMPILER.make_union_reader((done, *_OTHER_ANSWERS)) for kind, done in _MESSAGES.items()
}
_WRITERS: Final[Mapping[type, Callable[[Any], tuple[Any, ...]]]] = {
    kind: _make_writer(code, kind)
    for family in (_MESSAGES, _NOTICES, *((done, *_OTHER_ANSWERS) for done in set(_MESSAGES.values())))
    for code, kind in enumerate(family)
}


def make_packer() -> Callable[[Message | Notice | list[Answer]], bytes]:
    """Make a function that encodes messages, notices and answers. It keeps a buffer, so threads cannot share it."""
    pack: Callable[[Any], bytes] = msgpack.Packer(default=lambda value: _WRITERS[type(value)](value)).pack
    return pack


def _decode[T](read: Callable[[Any], T], data: bytes) -> T:
    try:
        return read(msgpack.unpackb(data, use_list=False, strict_map_key=False))
    except (ValueError, TypeError) as error:  # msgpack raises TypeError for an unhashable key of a map.
        raise Malformed(str(error) or "invalid msgpack") from None


def decode_message(data: bytes) -> Message:
    """Decode one argument of ``_TXN``. Raises Malformed."""
    message: Message = _decode(_read_message, data)
    return message


def decode_notice(data: bytes) -> Notice:
    """Decode the data of a push. Raises Malformed."""
    notice: Notice = _decode(_read_notice, data)
    return notice


def decode_answers(data: bytes, kinds: Sequence[type]) -> list[Answer]:
    """Decode the answers to messages of these classes. Raises Malformed."""
    return _decode(lambda all: [_ANSWER_READERS[kind](each) for kind, each in zip(kinds, all, strict=True)], data)


def decode_as[T](kind: type[T], values: Any) -> T:
    """Build a dataclass from the values of its fields, and check their types. Raises Malformed."""
    read: Callable[[Any], T] = _COMPILER.record(kind)[0]
    return _decode(read, msgpack.packb(values))
