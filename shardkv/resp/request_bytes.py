"""Encodes requests for the AOF, replicas and peers."""

from collections.abc import Callable
from typing import Final, cast

from hiredis import pack_command

#: Encodes words as an array of bulk strings, in C. Its type stubs are narrower than what it accepts.
pack_request: Final = cast("Callable[[tuple[bytes, ...]], bytes]", pack_command)
