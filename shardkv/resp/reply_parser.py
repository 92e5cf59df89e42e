"""Turns an encoded reply back into the value that a command returned, as far as RESP tells."""

from typing import Any

from ..errors import ReplyError
from ..utf8 import to_text
from .replies import BigNumber, Named, SetReply, Simple, Verbatim


def parse_reply(data: bytes) -> Any:
    """The value of one complete reply in RESP2 or RESP3."""
    return _parse(data, 0)[0]


def _parse(data: bytes, at: int) -> tuple[Any, int]:
    end = data.index(b"\r\n", at)
    kind, text, at = data[at : at + 1], data[at + 1 : end], end + 2
    if kind == b":":
        return int(text), at
    if kind == b"_" or (text == b"-1" and kind in b"$*"):
        return None, at
    if kind in b"$=":
        end = at + int(text)
        return data[at:end] if kind == b"$" else Verbatim(data[at + 4 : end], data[at : at + 3]), end + 2
    if kind in b"+-":
        line = to_text(text)
        return Simple(line) if kind == b"+" else ReplyError(line), at
    if kind in b",#(":
        return float(text) if kind == b"," else text == b"t" if kind == b"#" else BigNumber(text), at
    items = []
    for _ in range(int(text) * (2 if kind in b"%|" else 1)):
        item, at = _parse(data, at)
        items.append(item)
    if kind == b"|":  # attributes precede the value
        return _parse(data, at)
    if kind == b"%":
        return Named(list(zip(items[::2], items[1::2], strict=True))), at
    return SetReply(items) if kind == b"~" else items, at
