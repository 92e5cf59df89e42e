"""Judges a write that has succeeded on another server, and fails when this node takes it from an AOF or a primary.

If the write conflicts with the data that it finds, it is skipped. Redis does the same, and sound files have such
writes, for example after a script has used ``redis.set_repl``. Any other error means that this node cannot store the
value. The load or the link must then stop, or the node would serve a part of the data as if it were all.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from ...config.redaction import redact
from ...errors import ReplyError

if TYPE_CHECKING:
    from ...config import Config
    from ...declaration.spec import Command

#: Patterns of the errors that depend on what a key holds.
_CONFLICTS: Final = (
    # The value has another type or form.
    "WRONGTYPE|^INVALIDOBJ|wrong Redis type|not a TSDB key|not an integer|not a (valid )?float|can't be converted",
    "mismatch|is not equal|existing set|should be of string type|not sparse",
    # Something exists already, or is missing.
    "^BUSY|^NOGROUP|already|item exists|n[o']t exist|key to exist|no such|not found|created at the root|static path",
    "could not decode requested zset member|Unknown index",
    # The value has no room for the change.
    "index out of|overflow|underflow|NaN|Infinity|not a number|is full|Maximum expansions",
    # A stream or a time series is further on.
    "specified in X|last possible ID|older than retention|existing timestamp|at upsert",
)
_STORE_LIBRARIES: Final = ("function|load", "function|restore")


def describe_loss(config: Config, command: Command, words: list[bytes], error: ReplyError) -> str | None:
    """A sentence that names what the node cannot store; None if the failed command may be skipped."""
    if not command.is_write or any(re.search(pattern, error.text, re.IGNORECASE) for pattern in _CONFLICTS):
        return None
    if command.name in _STORE_LIBRARIES:
        subject = "a function library"
    elif keys := [words[at] for at in command.key_positions(words) if at < len(words)]:
        subject = f"the key {redact(config, repr(keys[0][:64]))}"
    else:
        return None
    return f"'{command.name.upper()}' cannot store {subject} ({redact(config, error.text[:200])})"
