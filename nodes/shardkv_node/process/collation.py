"""How SORT ALPHA compares texts: by the locale of ``locale-collate``, which is the environment's if it is empty."""

import locale
from collections.abc import Callable
from typing import Final

type Collation = Callable[[bytes], str]

#: Locales in which texts compare as their bytes do.
_BYTEWISE: Final = frozenset({"c", "posix", "c.utf8", "c.utf-8"})


def use(name: str) -> Collation | None:
    """Switch to a locale and return its sort key function, or None if it compares bytewise. An unknown locale raises
    ValueError and changes nothing."""
    try:
        found = locale.setlocale(locale.LC_COLLATE, name)
    except locale.Error as error:
        raise ValueError("Invalid locale name") from error
    return None if found.lower() in _BYTEWISE else _key


def _key(text: bytes) -> str:
    shown = text.partition(b"\0")[0].decode("utf-8", "backslashreplace")
    try:
        return locale.strxfrm(shown)
    except OSError:
        return shown  # the C library cannot collate this character
